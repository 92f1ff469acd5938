//go:build unix

package supervise

import (
	"encoding/binary"
	"errors"
	"os"
	"syscall"
)

// slate is a little memory that the supervisor and its watchdog share. A pipe would be full one
// day if the watchdog stood still, and who writes to it would stand still, too.
type slate struct{ f *os.File }

// The words of a slate. Each is followed by its complement, by which a reader knows that it
// has read the whole of it.
const (
	wordEnd   = iota * 16 // of the validity, on the clock of now
	wordGrace             // how long before it the watchdog tells the command to end
	wordTold              // 1 once one of them has done that because of the lease
	wordFound             // what still ran when the first of them did that; 0 before
	wordGroup             // the command's process group; 0 before it has begun
	wordAsked             // how often the watchdog was asked what it heard
	wordHeard             // how often it heard signal 0; those of the others follow
	words     = wordHeard/16 + 65
)

func (s slate) write(word int, v int64) {
	var b [16]byte
	binary.NativeEndian.PutUint64(b[:8], uint64(v))
	binary.NativeEndian.PutUint64(b[8:], ^uint64(v))
	_, _ = s.f.WriteAt(b[:], int64(word)) // it has its size from the start
}

func (s slate) read(word int) int64 {
	var b [16]byte
	for range 1000 { // a writer that was stopped in the middle of a word has it finished by nobody
		if _, err := s.f.ReadAt(b[:], int64(word)); err != nil {
			return 0
		}
		if v := binary.NativeEndian.Uint64(b[:8]); v == ^binary.NativeEndian.Uint64(b[8:]) {
			return int64(v)
		}
	}
	return 0
}

func newSlate() (slate, error) {
	f, err := sharedFile()
	if err != nil {
		return slate{}, err
	}
	s := slate{f}
	for i := range words {
		s.write(i*16, 0)
	}
	return s, nil
}

func (s slate) heard(sig syscall.Signal) int { return wordHeard + 16*int(sig) }

// What still ran of a command when it was told to end because of its lease.
const (
	foundCommand = iota + 1 // the command itself
	foundRest               // only processes that it had started
	foundNothing
)

// noteFound records what still runs of a command that is about to be told to end. Only the first note counts: a later one
// would see the signal's effect.
func (s slate) noteFound(pid int, rest []process) {
	found := int64(foundNothing)
	switch {
	case s.read(wordFound) != 0:
		return
	case !zombie(pid) && !errors.Is(syscall.Kill(pid, 0), syscall.ESRCH):
		found = foundCommand
	case len(rest) > 0:
		found = foundRest
	}
	s.write(wordFound, found)
}
