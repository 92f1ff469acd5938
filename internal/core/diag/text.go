package diag

import (
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// This file keeps messages readable, although a lock of package redsync may have any bytes in its name.

// IsText reports whether s is valid UTF-8 without control characters.
func IsText(s string) bool {
	return utf8.ValidString(s) && !strings.ContainsFunc(s, unicode.IsControl)
}

// TextRule is the advice for a name that has to be text, and is not.
const TextRule = "must be valid UTF-8 without control characters; remove a stray line end, or encode the name"

// AsText returns a name or a key as it is if it is text, and otherwise as a Go string literal, which loses no byte.
func AsText(name string) string {
	if IsText(name) {
		return name
	}
	return strconv.Quote(name)
}

// Escape is [AsText] without the enclosing quotes, for a message that may contain a name.
func Escape(message string) string {
	if IsText(message) {
		return message
	}
	quoted := strconv.Quote(message)
	return quoted[1 : len(quoted)-1]
}
