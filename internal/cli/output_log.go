package cli

import (
	"io"
	"strconv"
	"strings"
)

// This file prints the library's log in the style of the command's own warnings:
//
//	redlock: warning: a node does not vote: node=redis1:6379 error="…"

// logOutput returns where the lines of logTo go. With --json a program reads them, so they keep the format of slog.
func (a *app) logOutput() io.Writer {
	if a.flags.JSON {
		return a.stderr
	}
	return warningWriter{a.stderr}
}

// warningWriter rewrites the lines of slog's text handler. The fields stay as that has quoted them, since they hold
// users' text, and the manual refers to them by name.
type warningWriter struct{ w io.Writer }

func (w warningWriter) Write(line []byte) (int, error) {
	_, text, _ := strings.Cut(string(line), " msg=") // drops the time and the level

	// slog quotes a message that has spaces. Print it bare, with a colon before the fields, if there are any.
	if quoted, err := strconv.QuotedPrefix(text); err == nil {
		message, _ := strconv.Unquote(quoted)
		fields := text[len(quoted):]
		if fields != "\n" {
			message += ":"
		}
		text = strings.TrimPrefix(message, "redlock: ") + fields
	}

	if _, err := io.WriteString(w.w, "redlock: warning: "+text); err != nil {
		return 0, err
	}
	return len(line), nil
}
