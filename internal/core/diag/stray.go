package diag

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// This file has the rule for a name, a pattern or a token under which nothing was found. "Free" would mislead a program
// that has read the name of a held lock from a file, together with its line end. Such an argument cannot be refused
// before the search, since package redsync and older releases store names with any bytes.

type verbatimKey struct{}

// Verbatim returns a context for a caller that means each byte of its arguments: [Stray] finds no fault under it.
func Verbatim(ctx context.Context) context.Context {
	return context.WithValue(ctx, verbatimKey{}, true)
}

// Stray returns the rule that an argument breaks under which nothing was found, or "" if it looks as if it is meant.
func Stray(ctx context.Context, arg string) (rule string) {
	const byteOrderMark = "\ufeff"
	if ctx.Value(verbatimKey{}) != nil {
		return ""
	}

	switch {
	case strings.HasPrefix(arg, byteOrderMark):
		return "matches nothing, and begins with a byte order mark; remove that"
	case !utf8.ValidString(arg):
		return "matches nothing, and is not valid UTF-8; convert it"
	}

	// Search from the end, where a stray line end would be.
	for _, r := range slices.Backward([]rune(arg)) {
		if unicode.IsControl(r) {
			return fmt.Sprintf("matches nothing, and has control characters; remove the stray %q", r)
		}
	}
	return ""
}
