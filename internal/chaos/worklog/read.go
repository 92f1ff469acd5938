package worklog

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"time"
)

// Read reads a finished log. It has no times, so line N gets the time of N seconds. A last line without a newline is
// left out if it is malformed, since its writer may have been killed.
func Read(r io.Reader) (*Log, error) {
	l := new(Log)
	in := bufio.NewReaderSize(r, 2*MaxLine)
	for at := time.Second; ; at += time.Second {
		// A line that fills the buffer goes on to Add, which reports it as too long, with its number.
		line, err := in.ReadSlice('\n')
		ended := errors.Is(err, io.EOF)
		if err != nil && !ended && !errors.Is(err, bufio.ErrBufferFull) {
			return nil, err
		}

		// A malformed last line is forgiven only after a valid one. Otherwise the file is probably no log at all.
		malformed := l.Add(string(line), at)
		if ended && len(l.holds) > 0 {
			return l, nil
		}
		if ended || malformed != nil {
			return l, malformed
		}
	}
}

// Lines formats a span in the times of [Read].
func Lines(from, to time.Duration) string {
	return fmt.Sprintf("lines %d to %d", from/time.Second, to/time.Second)
}

// Seconds formats a span of real time.
func Seconds(from, to time.Duration) string {
	return fmt.Sprintf("%.2f to %.2f s", from.Seconds(), to.Seconds())
}
