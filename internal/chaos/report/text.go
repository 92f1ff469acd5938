package report

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

// clean makes an arbitrary text, such as a lock's name, fit to be shown. It escapes characters that have no glyph or
// would reverse the text around them, and keeps at most so many runes.
func clean(s string, runes int) string {
	if strings.IndexFunc(s, func(r rune) bool { return !unicode.IsPrint(r) || r == utf8.RuneError }) >= 0 {
		s = s[:min(len(s), 4*runes+utf8.UTFMax)] // bounds the work of Quote, and leaves more runes than are kept
		s = strconv.Quote(s)
		s = s[1 : len(s)-1]
	}

	n := 0
	for i := range s {
		n++
		if n > runes {
			return s[:i] + "…"
		}
	}
	return s
}

// command cleans a shell command line by line, so that its line breaks remain.
func command(s string) string {
	s = strings.Trim(s, "\n")
	if len(s) > 8192 {
		s = s[:8192] + "…"
	}

	lines := strings.Split(s, "\n")
	for i, l := range lines {
		lines[i] = clean(strings.ReplaceAll(l, "\t", "    "), 4096)
	}
	return strings.Join(lines, "\n")
}

// bounded returns the beginning of a list, and how many elements it leaves out.
func bounded[T any](all []T, most int) (shown []T, more int) {
	n := min(len(all), most)
	return all[:n], len(all) - n
}

// bothEnds returns a list without its middle, and how many elements it leaves out. most is even.
func bothEnds[T any](all []T, most int) (shown []T, more int) {
	if len(all) <= most {
		return all, 0
	}
	return slices.Concat(all[:most/2], all[len(all)-most/2:]), len(all) - most
}

func orDash(s string) string {
	if s == "" {
		return "–"
	}
	return s
}

// number groups the digits: 12,345.
func number(n int) string {
	s := strconv.Itoa(n)
	for i := len(s) - 3; i > 0 && s[i-1] != '-'; i -= 3 {
		s = s[:i] + "," + s[i:]
	}
	return s
}

// count formats a number with the singular or the plural of a noun.
func count(n int, one, more string) string {
	if n == 1 {
		return "1 " + one
	}
	return number(n) + " " + more
}

// exact formats a moment to the microsecond, which is enough to find it in a log.
func exact(d time.Duration) string { return tidy(d.Round(time.Microsecond)) }

// short formats a duration to three significant digits.
func short(d time.Duration) string {
	unit := time.Duration(1)
	for n := d.Abs(); n >= 1000; n /= 10 {
		unit *= 10
	}
	return tidy(d.Round(min(unit, time.Second))) // of an hour three digits would be too coarse
}

// tidy drops the zeros that Duration writes behind minutes and hours.
func tidy(d time.Duration) string {
	s := d.String()
	if strings.HasSuffix(s, "m0s") {
		s = strings.TrimSuffix(s, "0s")
	}
	if strings.HasSuffix(s, "h0m") {
		s = strings.TrimSuffix(s, "0m")
	}
	return s
}

// compareNatural orders c2 before c10.
func compareNatural(a, b string) int {
	for a != "" && b != "" {
		x, y := digits(a), digits(b)
		if x == 0 || y == 0 {
			if a[0] != b[0] {
				return cmp.Compare(a[0], b[0])
			}
			a, b = a[1:], b[1:]
			continue
		}

		// Numbers are compared as text, so that none can overflow: without leading zeros, the longer one is greater.
		m, n := strings.TrimLeft(a[:x], "0"), strings.TrimLeft(b[:y], "0")
		if c := cmp.Or(cmp.Compare(len(m), len(n)), cmp.Compare(m, n), cmp.Compare(x, y)); c != 0 {
			return c
		}
		a, b = a[x:], b[y:]
	}
	return cmp.Compare(len(a), len(b))
}

// digits returns the number of digits at the start of s.
func digits(s string) int {
	n := 0
	for n < len(s) && '0' <= s[n] && s[n] <= '9' {
		n++
	}
	return n
}
