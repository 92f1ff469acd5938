package cli

import (
	"fmt"
	"strconv"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/diag"
)

// This file reads and prints the names that are not text, which package redsync can lock. An argument cannot hold a
// NUL, and JSON holds only UTF-8, so such names travel as Go string literals.

// widestName is the maximum width of a printed name, in columns: an escape for each byte, and the quotes.
const widestName = backend.MaxName*len(`\xff`) + len(`""`)

// quoting is the flag of the commands that reach every name. It takes a flag, since quotes and backslashes are
// ordinary characters of a name.
type quoting struct {
	Quoted bool `help:"The argument is in double quotes and has escapes, as ls shows a name with control characters or invalid UTF-8. Put single quotes around it for the shell."`
}

// unquote replaces arg with the bytes that it stands for, if the flag is set.
func (q quoting) unquote(arg *string) error {
	if !q.Quoted {
		return nil
	}

	name, err := strconv.Unquote(*arg)
	if err != nil {
		return &usageError{fmt.Sprintf(`--quoted cannot read %s; keep the double quotes and the escapes that ls shows, as in --quoted '"a\x00b"'`, printed(*arg))}
	}
	*arg = name
	return nil
}

// quotedName returns the JSON field name_quoted, which is "" for a name that is text.
func quotedName(name string) string {
	if diag.IsText(name) {
		return ""
	}
	return diag.AsText(name)
}
