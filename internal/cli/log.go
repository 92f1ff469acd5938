package cli

import (
	"io"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// This file prints the library's log in the style of the command's own warnings:
//
//	redlock: warning: a node does not vote: node=redis1:6379 error="…"

// logOutput returns where the lines of logTo go. With --json a program reads them, so they keep the format of slog.
func (a *app) logOutput() io.Writer {
	if a.flags.JSON {
		return a.stderr
	}
	return &warningWriter{w: a.stderr}
}

// warningWriter rewrites the lines of slog's text handler. The fields stay as that has quoted them, since they hold
// users' text, and the manual refers to them by name. Only one handler uses it, which writes one line at a time.
type warningWriter struct {
	w    io.Writer
	last nodeWarning // the last one whose error was printed
}

// nodeWarning is a warning about the error of a node.
type nodeWarning struct {
	node, err string // as the log has quoted them
	at        time.Time
}

// nodeFields matches a warning whose only fields are a node and its error.
var nodeFields = regexp.MustCompile(`^([^=]*: node=(\S+|"[^"]*") error=)(".*")\n$`)

// togetherWithin is how soon a warning must follow another to refer to it. A later reader would have to search for that.
const togetherWithin = 10 * time.Second

// abridge returns a warning without its error, if the last one has just printed that for another node.
func (w *warningWriter) abridge(text string) string {
	fields := nodeFields.FindStringSubmatch(text)
	if fields == nil {
		return text
	}

	lead := fields[1]
	this := nodeWarning{node: fields[2], err: fields[3], at: time.Now()}
	isRepeat := this.err == w.last.err && this.node != w.last.node && this.at.Sub(w.last.at) < togetherWithin
	if !isRepeat {
		w.last = this
		return text
	}
	return lead + `"as for ` + strings.Trim(w.last.node, `"`) + "\"\n"
}

func (w *warningWriter) Write(line []byte) (int, error) {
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

	if _, err := io.WriteString(w.w, "redlock: warning: "+w.abridge(text)); err != nil {
		return 0, err
	}
	return len(line), nil
}
