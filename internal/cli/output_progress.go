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

// This file shows the progress of commands that scan all keys of the servers.

// These times are chosen for a human reader, and limit no request.
const (
	progressAfter = 500 * time.Millisecond // a shorter scan shows nothing
	progressEvery = 200 * time.Millisecond
)

// withProgress returns a context under which a long scan periodically calls show with a short text, and with "" when it
// ends. Calls of show do not overlap.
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
			next = time.Time{}
			shown = false
		case next.IsZero(): // the first report of a scan
			next = now.Add(progressAfter)
		case !now.Before(next):
			show(fmt.Sprintf("scanning: %dk keys so far", p.Keys/1000))
			next = now.Add(progressEvery)
			shown = true
		}
	})
}

// statusLine writes to a terminal whose last line may hold a temporary text. It uses no escape sequences, so it works on
// any terminal.
type statusLine struct {
	mu    sync.Mutex
	w     io.Writer
	width int // the width of the text that is shown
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

// Write erases the temporary text before writing p, so that a log line starts in the first column.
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
