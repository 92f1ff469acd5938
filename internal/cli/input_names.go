package cli

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/diag"
)

// This file reads and prints the names that are not text, which package redsync can lock. An argument cannot hold a
// NUL, and JSON holds only UTF-8, so such names travel as Go string literals.

// widestName is the maximum width of a printed name, in columns: an escape for each byte, and the quotes.
const widestName = backend.MaxName*len(`\xff`) + len(`""`)

// quoting adds --quoted to inspect, break, ls and top, which must accept every name. Unquoting needs a flag, since
// quotes and backslashes are ordinary characters of a name.
type quoting struct {
	Quoted bool `help:"An argument in double quotes has escapes, as ls shows a name with control characters or invalid UTF-8. Put single quotes around it for the shell."`
}

// unquote replaces arg with the bytes that it stands for, if the flag is set and arg begins with a double quote.
func (q quoting) unquote(arg *string) error {
	if !q.Quoted || !strings.HasPrefix(*arg, `"`) {
		return nil
	}

	name, err := strconv.Unquote(*arg)
	if err != nil {
		return &usageError{fmt.Sprintf(`--quoted cannot read %s; keep the double quotes and the escapes that ls shows, as in --quoted '"a\x00b"'`, printed(*arg))}
	}
	*arg = name
	return nil
}

// refuseControlCharacters is called for an argument under which nothing was found. It returns an error if arg has a raw
// control character, since "free" would mislead a script that has read the name of a held lock together with its line
// end.
func (q quoting) refuseControlCharacters(what, arg string) error {
	if q.Quoted {
		return nil
	}

	// Search from the end, where a stray line end would be.
	for _, r := range slices.Backward([]rune(arg)) {
		if unicode.IsControl(r) {
			literal := strconv.Quote(arg)
			return diag.Wrong(what, literal, fmt.Sprintf("matches nothing, and has control characters; remove the stray %q, "+
				"or if it is meant, write --quoted %s", r, shellWord(literal)))
		}
	}
	return nil
}

// hintAtQuoting is for a name under which nothing was found. It prints a notice if name looks like what ls shows for
// another name.
func (q quoting) hintAtQuoting(a *app, name string) {
	// A shell removes the double quotes of a pasted name. A mere backslash, as in C:\temp, is no sign of that.
	literal := name
	suggestsEscapes := q.Quoted || strings.Contains(name, `\x`)
	if suggestsEscapes && !strings.HasPrefix(name, `"`) {
		literal = `"` + name + `"`
	}

	if meant, err := strconv.Unquote(literal); err == nil && quotedName(meant) == literal {
		fmt.Fprintln(a.stderr, "redlock: notice: quotes and backslashes were taken as part of the name; if you copied it from ls, write --quoted", shellWord(literal))
	}
}

// isUnused reports whether a quorum has answered, and no node has a key or a waiter of the lock.
func isUnused(s redlock.Status) bool {
	hasKey := slices.ContainsFunc(s.Nodes, func(n redlock.NodeStatus) bool { return n.Err == nil && n.Type != "none" })
	return s.Known && !hasKey && len(s.Waiting) == 0
}

// quotedName returns the JSON field name_quoted, which is "" for a name that is text.
func quotedName(name string) string {
	if diag.IsText(name) {
		return ""
	}
	return diag.AsText(name)
}
