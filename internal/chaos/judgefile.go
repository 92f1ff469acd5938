package chaos

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"regexp"
	"strings"

	"github.com/redlock-go/redlock/internal/chaos/fault"
	"github.com/redlock-go/redlock/internal/chaos/judge"
	"github.com/redlock-go/redlock/internal/chaos/worklog"
	"github.com/redlock-go/redlock/internal/core/config"
)

// This file is redlock chaos --judge. The user's file may come from any system, so its encoding and its line ends are
// normalised first.

// Judge judges what a user has recorded elsewhere: a work log, or a history as [Config.Dir] gets it.
func Judge(recorded io.Reader) (Result, error) {
	text, err := decodeRecorded(recorded)
	if err != nil {
		return Result{}, err
	}

	out := Result{Verdict: Clean, Profile: Assume, NodeNames: []string{}, Faults: []FaultRecord{}, FaultCounts: map[fault.Kind]int{}}
	in := bufio.NewReader(lineFeedReader{text})
	span := worklog.Seconds
	isSparse := false

	// A history has a JSON object on each line. Anything else is a work log, which has line numbers in place of times.
	if start, _ := in.Peek(2); bytes.Equal(start, []byte(`{"`)) {
		h, err := judge.Read(in)
		if err != nil && !errors.Is(err, io.ErrUnexpectedEOF) { // a process that is killed leaves a torn line
			return Result{}, err
		}
		out.History = h
		out.Judged = judge.Judge(h, judge.Options{})
	} else {
		log, err := worklog.Read(in)
		if err != nil {
			return Result{}, err
		}
		span = worklog.Lines
		isSparse = !log.CouldShowOverlap()
		out.History = log.History()
		out.Judged = log.Judge(span)
		out.FromLog = true
		out.Untimed = true
	}

	v := out.Judged
	out.Ops = v.Ops
	out.Unknowns = v.Unknowns
	out.Grants = v.Grants
	out.Names = v.Names
	out.Clients = v.Clients
	out.Fenced = countFenced(out.History)
	out.setViolations(v, span)

	switch {
	case !v.OK():
		out.Verdict = Violated
	case v.Grants == 0:
		out.showsNothing("the file has no hold of two lines or more")
	case !hasPassed(out.History):
		out.showsNothing("no lock passed from one client to another; the client is the part of HOLD before its last dot")
	case isSparse:
		out.showsNothing(sparseLog)
	}
	return out, nil
}

var errMixedEncodings = errors.New("it begins as UTF-16, but seems to have lines in another encoding; " +
	"let every writer use UTF-8, or convert each part of the file to UTF-8")

// utf8Line matches the last two words of a log's line, or the start of a history's. In UTF-16 a zero stands next to each
// blank and brace.
var utf8Line = regexp.MustCompile(`[^\x00\s][ \t]+[^\x00\s]+[ \t]*([\r\n]|$)|\{"\w+":`)

// misreadUnits is what UTF-16 makes of a mark, LF or CR in the other byte order or after an odd byte, and of CRLF in UTF-8.
const misreadUnits = "\ufffe\u0a00\u0d00\u0a0d"

// decodeRecorded returns a log or a history as UTF-8, without the byte order mark at its start.
func decodeRecorded(recorded io.Reader) (*bufio.Reader, error) {
	const mark = "\ufeff"

	in := bufio.NewReader(recorded)
	start, _ := in.Peek(len(mark)) // the next read meets the error again
	if !config.IsUTF16(start) {
		if string(start) == mark {
			_, _ = in.Discard(len(mark))
		}
		return in, nil
	}

	data, err := io.ReadAll(in)
	if err != nil {
		return nil, err
	}

	// Any bytes pass for UTF-16. Lines in another encoding would become a torn last line, or part of the next lock's
	// name, and their overlaps would be lost.
	text := config.Decode(data)
	if utf8Line.Match(data) || strings.ContainsAny(text, misreadUnits) {
		return nil, errMixedEncodings
	}
	return bufio.NewReader(strings.NewReader(text)), nil
}

// lineFeedReader replaces each CR that no LF follows with an LF. One before a blank stays: it ends a word that a
// writer has read from a file with CRLF, and not the line.
type lineFeedReader struct{ in *bufio.Reader }

func (r lineFeedReader) Read(p []byte) (int, error) {
	n, err := r.in.Read(p)
	for i, b := range p[:n] {
		if b != '\r' {
			continue
		}

		rest := p[i+1 : n]
		if len(rest) == 0 {
			rest, _ = r.in.Peek(1) // the next read meets the error again
		}
		if len(rest) == 0 || !bytes.ContainsAny(rest[:1], "\n \t") {
			p[i] = '\n'
		}
	}
	return n, err
}
