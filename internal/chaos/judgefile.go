package chaos

import (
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
	text, err := readRecorded(recorded)
	if err != nil {
		return Result{}, err
	}

	out := Result{Verdict: Clean, Profile: Assume, NodeNames: []string{}, Faults: []FaultRecord{}, FaultCounts: map[fault.Kind]int{}}
	in := strings.NewReader(text)
	span := worklog.Seconds
	isSparse := false

	// A history has a JSON object on each line. Anything else is a work log, which has line numbers in place of times.
	if strings.HasPrefix(text, `{"`) {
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

// lineEnds turns each line end into an LF. A CR before a blank ends no line, but a word that a writer has read from a
// file with CRLF.
var lineEnds = strings.NewReplacer("\r\n", "\n", "\r ", " ", "\r\t", "\t", "\r", "\n")

// readRecorded returns a log or a history as UTF-8 with LF.
func readRecorded(recorded io.Reader) (string, error) {
	data, err := io.ReadAll(recorded)
	if err != nil {
		return "", err
	}
	text := config.Decode(data)

	// Any bytes pass for UTF-16. Lines in another encoding would become a torn last line, or part of the next lock's
	// name, and their overlaps would be lost.
	if wasConverted := !bytes.HasSuffix(data, text); wasConverted {
		if utf8Line.Match(data) || bytes.ContainsAny(text, misreadUnits) {
			return "", errMixedEncodings
		}
	}
	return lineEnds.Replace(string(text)), nil
}
