package config

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
)

// This file is about secrets that are replaced in their files under a running process.

// secret is a value that is read from files, and follows them. It is safe for concurrent use.
type secret[T any] struct {
	paths      []string // nil if they can be read only once
	parse      func(texts [][]byte) (T, error)
	isComplete func(text []byte) bool // false for what a writer has not finished

	mu    sync.Mutex
	texts [][]byte // what value was made of
	value T
}

// newSecret reads the files for the first time. Its errors name no path.
func newSecret[T any](parse func([][]byte) (T, error), isComplete func([]byte) bool, paths ...string) (*secret[T], error) {
	texts, err := readAll(paths)
	if err != nil {
		return nil, err
	}
	s := &secret[T]{parse: parse, isComplete: isComplete, texts: texts}
	if s.value, err = parse(texts); err != nil {
		return nil, err
	}
	for _, path := range paths {
		if path = rereadablePath(path); path == "" {
			s.paths = nil
			break
		}
		s.paths = append(s.paths, path)
	}
	return s, nil
}

// current returns what the files say now. While one is missing or half written, or they do not fit together, it
// returns what they said last: that mostly works still, and a failed connection may cost leases.
func (s *secret[T]) current() T {
	s.mu.Lock()
	defer s.mu.Unlock()
	texts, err := readAll(s.paths)
	if err != nil || s.paths == nil || slices.EqualFunc(texts, s.texts, bytes.Equal) ||
		slices.ContainsFunc(texts, func(text []byte) bool { return !s.isComplete(text) }) {
		return s.value
	}
	if value, err := s.parse(texts); err == nil {
		s.texts, s.value = texts, value
	}
	return s.value
}

func readAll(paths []string) (texts [][]byte, err error) {
	for _, path := range paths {
		text, err := os.ReadFile(path) // #nosec G304 -- the user names the file
		if err != nil {
			return nil, fmt.Errorf("cannot be read: %w", withoutPath(err))
		}
		texts = append(texts, text)
	}
	return texts, nil
}

// rereadablePath returns a path under which a file can be read again, from any working directory. It returns "" for a pipe,
// which would be empty or block then, and for a file descriptor. Links stay unresolved: Kubernetes swaps them.
func rereadablePath(path string) string {
	abs := path
	if !filepath.IsAbs(path) { // filepath.Abs would drop a link that stands before a ".."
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
