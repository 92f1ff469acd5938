package cli

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"iter"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/rivo/uniseg"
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

// textWidth returns the number of terminal columns that an escaped text takes.
func textWidth(text string) int { return uniseg.StringWidth(text) }

// characters yields what a terminal shows as one character, such as a letter with its accents or an emoji of several parts.
func characters(text string) iter.Seq[string] {
	return func(yield func(string) bool) {
		g := uniseg.NewGraphemes(text)
		for g.Next() {
			if !yield(g.Str()) {
				return
			}
		}
	}
}

// fitting returns the size in bytes of as many of the first characters as fit into width columns.
func fitting(chars iter.Seq[string], width int) (size int) {
	for char := range chars {
		width -= textWidth(char)
		if width < 0 {
			break
		}
		size += len(char)
	}
	return size
}

// shorten cuts the middle out of an escaped text that is wider than width. It keeps the end, which distinguishes
// invoice:41 from invoice:42, and holds the command of a label and the cause of an error.
func shorten(text string, width int) string {
	most := 4 * width // also limit the code points, since combining marks have no width
	if utf8.RuneCountInString(text) <= most && textWidth(text) <= width {
		return text
	}

	// One column is for the ellipsis. The head gets up to half of the others, and the tail gets what is left.
	runes := []rune(text)
	head := string(runes[:min(len(runes), most/2)])
	head = head[:fitting(characters(head), width-1-width/2)]

	tail := string(runes[max(utf8.RuneCountInString(head), len(runes)-max(0, most/2-1)):])
	backwards := slices.Collect(characters(tail))
	slices.Reverse(backwards)
	tail = tail[len(tail)-fitting(slices.Values(backwards), width-1-textWidth(head)):]

	return head + "…" + tail
}

// pointerTo returns a pointer to a copy of value, for flags and JSON fields that may be absent.
func pointerTo[T any](value T) *T { return &value }
