package events

import (
	"context"
	"log/slog"
	"maps"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
)

// quietFor is the minimum time between two warnings about the same subject. It only keeps the log readable, and limits
// no request.
const quietFor = 10 * time.Second

// Log writes at most one warning in ten seconds for each subject.
type Log struct {
	out   *slog.Logger
	clock clock.Source
	mu    sync.Mutex
	last  map[string]time.Time // by subject
	swept time.Time
}

// NewLog returns a Log that writes to out.
func NewLog(out *slog.Logger, c clock.Source) *Log {
	return &Log{out: out, clock: c, last: make(map[string]time.Time)}
}

// LogKey is the context key under which a lease's context holds the Log of its Locker.
type LogKey struct{}

// LogOf returns the Log of the Locker whose lease ctx derives from, or nil. Integrations use it to write their warnings
// to the same logger as the Locker.
func LogOf(ctx context.Context) *Log {
	log, _ := ctx.Value(LogKey{}).(*Log)
	return log
}

// ClosedKey is the context key under which a lease's context holds the channel that [ClosedOf] returns.
type ClosedKey struct{}

// ClosedOf returns a channel that is closed together with the Locker whose lease ctx derives from. Integrations use it
// to stop work that outlasts the lease.
func ClosedOf(ctx context.Context) <-chan struct{} {
	closed, _ := ctx.Value(ClosedKey{}).(chan struct{})
	return closed
}

// Warn writes a warning, unless one about the same subject was written in the last ten seconds.
func (g *Log) Warn(subject, text string, args ...any) {
	now := g.clock.Now()
	g.mu.Lock()
	if now.Sub(g.swept) >= quietFor { // subjects include lock names, so the map would grow without limit
		g.swept = now
		maps.DeleteFunc(g.last, func(_ string, last time.Time) bool { return now.Sub(last) >= quietFor })
	}
	last, ok := g.last[subject]
	quiet := ok && now.Sub(last) < quietFor
	if !quiet {
		g.last[subject] = now
	}
	g.mu.Unlock()
	if !quiet {
		g.out.Warn(text, args...)
	}
}
