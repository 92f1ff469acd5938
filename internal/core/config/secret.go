package config

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/core/usercode"
)

// This file reloads passwords and certificates whose files are replaced while the process runs. Nothing watches the
// files: each new connection reads them.

// secret is a value that is parsed from files, and reloaded when they change. It is safe for concurrent use.
type secret[T any] struct {
	paths      []string // nil if the files can be read only once
	parse      func(texts [][]byte) (T, error)
	isComplete func(text []byte) bool // false for a partly written file; not checked at the first read

	gate usercode.Gate // abandons a read that hangs, and keeps such reads few

	mu    sync.Mutex
	texts [][]byte // the file contents from which value was parsed
	value T
}

// newSecret reads and parses the files for the first time. Its errors omit the paths.
func newSecret[T any](parse func([][]byte) (T, error), isComplete func([]byte) bool, paths ...string) (*secret[T], error) {
	texts, err := readAll(paths)
	if err != nil {
		return nil, err
	}

	s := &secret[T]{parse: parse, isComplete: isComplete, texts: texts}
	s.value, err = parse(texts)
	if err != nil {
		return nil, err
	}

	// The files belong together, like a certificate and its key. If one cannot be read again, none is.
	for _, path := range paths {
		path = rereadablePath(path)
		if path == "" {
			s.paths = nil
			break
		}
		s.paths = append(s.paths, path)
	}
	return s, nil
}

// rereadTime is how long a connection waits for the files, which may be on a file system that hangs.
const rereadTime = 500 * time.Millisecond

// current rereads the files and returns their value. If a file is missing, partly written or cannot be read in time, or
// the files do not parse together, it returns the previous value. That usually still works, whereas a failed connection
// may cost leases.
func (s *secret[T]) current() T {
	ctx, cancel := context.WithTimeout(context.Background(), rereadTime)
	defer cancel()
	_ = s.gate.Run(ctx, "", s.reload) // after an error, s.value is still the previous value

	s.mu.Lock()
	defer s.mu.Unlock()
	return s.value
}

// reload reads the files, and stores their value if they have changed and are complete.
func (s *secret[T]) reload() error {
	// The files are read without the mutex, so that a read that hangs does not block current.
	texts, err := readAll(s.paths)
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil {
		return err
	}

	if s.paths == nil || slices.EqualFunc(texts, s.texts, bytes.Equal) {
		return nil
	}
	if slices.ContainsFunc(texts, func(text []byte) bool { return !s.isComplete(text) }) {
		return nil
	}

	value, err := s.parse(texts)
	if err == nil {
		s.texts = texts
		s.value = value
	}
	return err
}

func readAll(paths []string) (texts [][]byte, err error) {
	for _, path := range paths {
		text, err := readFile(path)
		if err != nil {
			return nil, err
		}
		texts = append(texts, text)
	}
	return texts, nil
}

// rereadablePath returns an absolute path under which the file can be read again. It returns "" for a file descriptor,
// and for anything but an existing regular file: a pipe would be empty or block on a second read. Symbolic links are
// not resolved, because Kubernetes updates secrets by swapping them.
func rereadablePath(path string) string {
	abs := path
	if !filepath.IsAbs(path) { // filepath.Abs would drop a symbolic link that precedes ".."
		dir, err := os.Getwd()
		if err != nil {
			return ""
		}
		abs = dir + string(filepath.Separator) + path
	}

	if clean := filepath.Clean(abs); clean == "/dev/stdin" || strings.HasPrefix(clean, "/dev/fd/") {
		return ""
	}
	if info, err := os.Stat(abs); err != nil || !info.Mode().IsRegular() {
		return ""
	}
	return abs
}
