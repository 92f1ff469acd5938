package cli

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

// This file sanitizes all output. Names, labels, tokens and errors come from servers and users, so no command prints
// them unescaped.

// longestLine is the maximum width of a line, in columns. It is enough for an error that names 15 nodes, and for a row
// of ls with any name.
const longestLine = widestName + 3*widestCell

// lineWriter wraps the standard output and the standard error of every command. Each Write is one line: lineWriter
// escapes characters that could control a terminal or forge another line, and shortens the line to longestLine. Print
// several lines with one Write each. Text with no outside input, such as a script, may go to app.out instead.
type lineWriter struct{ w io.Writer }

func (l lineWriter) Write(p []byte) (int, error) {
	text, ended := strings.CutSuffix(string(p), "\n")
	text = shorten(escape(text), longestLine)
	if ended {
		text += "\n"
	}

	if _, err := io.WriteString(l.w, text); err != nil {
		return 0, err
	}
	return len(p), nil // the caller expects the count of its own bytes, not of the escaped ones
}

// isControl reports whether r controls a terminal, ends a line, or changes the direction of text.
func isControl(r rune) bool {
	return unicode.In(r, unicode.Cc, unicode.Bidi_Control, unicode.Zl, unicode.Zp)
}

// escape replaces invalid UTF-8 and control characters with escapes that bash reads inside $'…'. From DEL upwards the
// escape is \uXXXX, which JSON reads too.
func escape(text string) string {
	var b strings.Builder
	for text != "" {
		r, size := utf8.DecodeRuneInString(text)
		isInvalid := r == utf8.RuneError && size == 1
		switch {
		case r < ' ' || isInvalid:
			b.WriteString(strings.Trim(strconv.Quote(text[:size]), `"`))
		case isControl(r):
			fmt.Fprintf(&b, `\u%04x`, r)
		default:
			b.WriteString(text[:size])
		}
		text = text[size:]
	}
	return b.String()
}

// printJSON prints one object on stdout.
func (a *app) printJSON(v any) error { return encodeJSON(a.out, v, "  ") }

// encodeJSON writes one object, on a single line if indent is "". w must not be a lineWriter, which would shorten values.
func encodeJSON(w io.Writer, v any, indent string) error {
	var plain, escaped bytes.Buffer
	enc := json.NewEncoder(&plain)
	enc.SetIndent("", indent)
	if err := enc.Encode(v); err != nil {
		return err
	}

	// Package json does not escape C1 and bidi controls. Going line by line keeps the newlines of the indentation.
	for line := range strings.Lines(plain.String()) {
		escaped.WriteString(escape(strings.TrimSuffix(line, "\n")) + "\n")
	}
	_, err := escaped.WriteTo(w)
	return err
}

// millis returns d in milliseconds, for the JSON fields that end in _ms. Like PTTL, it returns -1 for a key without
// expiry.
func millis(d time.Duration) *int64 {
	if d < 0 {
		return pointerTo(int64(-1))
	}
	return pointerTo(d.Round(time.Millisecond).Milliseconds())
}

// wide has the blocks of characters that take two columns: East Asian scripts and emoji.
var wide = &unicode.RangeTable{
	R16: []unicode.Range16{
		{Lo: 0x1100, Hi: 0x115f, Stride: 1}, {Lo: 0x2e80, Hi: 0xa4cf, Stride: 1}, {Lo: 0xac00, Hi: 0xd7a3, Stride: 1},
		{Lo: 0xf900, Hi: 0xfaff, Stride: 1}, {Lo: 0xfe30, Hi: 0xfe6f, Stride: 1}, {Lo: 0xff01, Hi: 0xff60, Stride: 1},
	},
	R32: []unicode.Range32{
		{Lo: 0x1f300, Hi: 0x1f64f, Stride: 1}, {Lo: 0x1f680, Hi: 0x1f6ff, Stride: 1}, {Lo: 0x1f900, Hi: 0x1faff, Stride: 1},
		{Lo: 0x20000, Hi: 0x3fffd, Stride: 1},
	},
}

// runeWidth returns the number of terminal columns that r takes.
func runeWidth(r rune) int {
	switch {
	case r < 0x300: // the combining marks begin here, and no earlier character is wide
		return 1
	case unicode.In(r, unicode.Mn, unicode.Me, unicode.Cf):
		return 0
	case unicode.Is(wide, r):
		return 2
	}
	return 1
}

// textWidth returns the number of terminal columns that an escaped text takes.
func textWidth(text string) (width int) {
	for _, r := range text {
		width += runeWidth(r)
	}
	return width
}

// shorten cuts the middle out of an escaped text that is wider than width. It keeps the end, which distinguishes
// invoice:41 from invoice:42, and holds the command of a label and the cause of an error.
func shorten(text string, width int) string {
	most := 4 * width // also limit the characters, since combining marks have no width
	if textWidth(text) <= width && utf8.RuneCountInString(text) <= most {
		return text
	}

	// One column is for the ellipsis. The head gets up to half of the others, and the tail gets what is left.
	runes := []rune(text)
	head := 0
	tail := len(runes)
	left := width - 1
	for ; head < most/2 && left-runeWidth(runes[head]) >= width/2; head++ {
		left -= runeWidth(runes[head])
	}
	for ; len(runes)-tail < most/2-1 && left >= runeWidth(runes[tail-1]); tail-- {
		left -= runeWidth(runes[tail-1])
	}

	return string(runes[:head]) + "…" + string(runes[tail:])
}

// pointerTo returns a pointer to a copy of value, for flags and JSON fields that may be absent.
func pointerTo[T any](value T) *T { return &value }
