package cli

import (
	"context"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/core/nodeset"
)

// This file shows how far a command is that reads all keys of the servers.

// Both follow a person's patience, and limit no request.
const (
	progressAfter = 500 * time.Millisecond // a shorter scan shows nothing
	progressEvery = 200 * time.Millisecond
)

// withProgress returns a context under which a long scan calls show with a short text now and then, and with "" at
// its end. One call runs at a time.
func withProgress(ctx context.Context, show func(text string)) context.Context {
	var mu sync.Mutex
	var next time.Time // zero between scans
	shown := false
	return nodeset.WithProgress(ctx, func(p nodeset.Progress) {
		mu.Lock()
		defer mu.Unlock()
		switch now := time.Now(); {
		case p.Done:
			if shown {
				show("")
			}
			next, shown = time.Time{}, false
		case next.IsZero():
			next = now.Add(progressAfter)
		case !now.Before(next):
			show(fmt.Sprintf("scanning: %dk keys so far", p.Keys/1000))
			next, shown = now.Add(progressEvery), true
		}
	})
}

// statusLine is a terminal whose last line may hold a text that is overwritten. It uses no escape sequences, so any
// terminal will do.
type statusLine struct {
	mu    sync.Mutex
	w     io.Writer
	width int // of the text that stands there
}

// show replaces the text; "" removes it.
func (s *statusLine) show(text string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.erase()
	if text != "" {
		s.width, _ = io.WriteString(s.w, "redlock: "+text)
	}
}

// Write removes the text, so that a line of the log does not begin behind it.
func (s *statusLine) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.erase()
	return s.w.Write(p)
}

func (s *statusLine) erase() {
	if s.width > 0 {
		fmt.Fprint(s.w, "\r"+strings.Repeat(" ", s.width)+"\r")
		s.width = 0
	}
}
