package worklog

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"
)

// MaxLine is the length of the longest line, in bytes.
const MaxLine = 2 * maxPart

// maxPart is the length of the longest name of a lock, and of the longest rest of its line.
const maxPart = 4096

// Hold is the lines of one acquisition. Its times are those that were given to [Log.Add].
type Hold struct {
	Lock, ID, Client string
	Fence            uint64 // 0 if the lines have none
	Lines            int
	First, Last      time.Duration
	Proven           time.Duration // of the last line but one
}

// Counts reports whether the hold has a line that is not its last.
func (h Hold) Counts() bool { return h.Lines > 1 }

// Spans reports whether the hold has two lines that count, so that the line of another hold could lie between them.
func (h Hold) Spans() bool { return h.Lines > 2 }

// Log is the holds of one file. The zero Log is empty.
type Log struct {
	// Clients are the names of which a HOLD must begin with one, and a dot. If there are none, any HOLD is accepted, and
	// its client is the part before its last dot.
	Clients []string

	lines int
	holds []Hold
	index map[holdKey]int
}

type holdKey struct{ lock, id string }

// LineError is a line that breaks the format.
type LineError struct {
	Number int
	Line   string
	Err    error
}

func (e *LineError) Error() string {
	return fmt.Sprintf("line %d of the log, %.120q, %v", e.Number, strings.TrimRight(e.Line, "\r\n"), e.Err)
}

func (e *LineError) Unwrap() error { return e.Err }

// Add adds the next line. at must rise from line to line by at least two nanoseconds. An error is a *[LineError], and
// leaves the holds as they were.
func (l *Log) Add(line string, at time.Duration) error {
	l.lines++
	line = strings.TrimLeft(line, "\ufeff") // each writer of the log may begin with a byte order mark

	if err := l.add(line, at); err != nil {
		return &LineError{l.lines, line, err}
	}
	return nil
}

func (l *Log) add(line string, at time.Duration) error {
	words := strings.Fields(line)
	nameSize := 0
	if len(words) > 0 {
		nameSize = len(words[0])
	}

	switch {
	case max(nameSize, len(line)-nameSize) > maxPart:
		return fmt.Errorf("is longer than %d bytes in LOCK or after it; end each line with a newline", maxPart)
	case len(words) == 0:
		return nil
	case !utf8.ValidString(line) || strings.ContainsRune(line, 0):
		return errors.New("is not UTF-8 text; let every writer use UTF-8, or convert the file to it")
	case len(words) < 2 || len(words) > 3:
		return errors.New("is not LOCK HOLD [FENCING-TOKEN]; write two or three words, and each line with one unbuffered write")
	}

	var fence uint64
	if len(words) == 3 {
		var err error
		fence, err = strconv.ParseUint(words[2], 10, 64)
		if err != nil {
			return errors.New("is not LOCK HOLD [FENCING-TOKEN]: the third word must be a whole number from 0 to 2^64-1; " +
				"write nothing before LOCK, such as a time, and each line with one unbuffered write")
		}
	}

	key := holdKey{words[0], words[1]}
	i, known := l.index[key]
	if !known {
		return l.begin(key, fence, at)
	}

	h := &l.holds[i]
	if h.Fence != fence {
		return fmt.Errorf("has another fencing token than the earlier lines of its hold, %d; give each acquisition a new HOLD", h.Fence)
	}

	// The new line proves that the program passed another check after the previous one, which now counts.
	h.Lines++
	h.Proven = h.Last
	h.Last = at
	return nil
}

// begin adds the first line of a hold.
func (l *Log) begin(key holdKey, fence uint64, at time.Duration) error {
	client, err := l.clientOf(key.id)
	if err != nil {
		return err
	}

	if l.index == nil {
		l.index = make(map[holdKey]int)
	}
	l.index[key] = len(l.holds)
	l.holds = append(l.holds, Hold{Lock: key.lock, ID: key.id, Client: client, Fence: fence, Lines: 1, First: at, Last: at})
	return nil
}

// clientOf returns the client that a HOLD names, as described at Log.Clients.
func (l *Log) clientOf(id string) (string, error) {
	if len(l.Clients) == 0 {
		if dot := strings.LastIndexByte(id, '.'); dot > 0 {
			return id[:dot], nil
		}
		return id, nil
	}

	client, rest, _ := strings.Cut(id, ".")
	if rest == "" || !slices.Contains(l.Clients, client) {
		return "", errors.New("is not LOCK HOLD [FENCING-TOKEN]: HOLD must be $CHAOS_CLIENT, a dot, and a word that is new for each acquisition")
	}
	return client, nil
}

// Holds returns the holds in the order of their first lines.
func (l *Log) Holds() []Hold { return slices.Clone(l.holds) }
