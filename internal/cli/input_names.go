package cli

import (
	"context"
	"fmt"
	"strconv"
	"strings"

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

// verbatim returns the context for the calls that take the argument. With the flag, the Locker takes its bytes as meant,
// also if it finds nothing under them.
func (q quoting) verbatim(ctx context.Context) context.Context {
	if q.Quoted {
		return diag.Verbatim(ctx)
	}
	return ctx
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

// quotedName returns the JSON field name_quoted, which is "" for a name that is text.
func quotedName(name string) string {
	if diag.IsText(name) {
		return ""
	}
	return diag.AsText(name)
}
