package events

import (
	"context"
	"log/slog"
	"maps"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
)

// quietFor is the least time between two warnings about the same subject. It spares the log's reader, and
// bounds no request.
const quietFor = 10 * time.Second

// Log warns at most once per subject and ten seconds.
type Log struct {
	out   *slog.Logger
	clock clock.Source
	mu    sync.Mutex
	last  map[string]time.Time // by subject
	swept time.Time
}

// NewLog makes a Log that writes to out.
func NewLog(out *slog.Logger, c clock.Source) *Log {
	return &Log{out: out, clock: c, last: make(map[string]time.Time)}
}

// LogKey is the key under which the context of a lease has the Log of its Locker.
type LogKey struct{}

// LogOf returns the Log of the Locker whose lease ctx derives from, so that integrations warn where the Locker does.
func LogOf(ctx context.Context) *Log {
	log, _ := ctx.Value(LogKey{}).(*Log)
	return log
}

// ClosedKey is the key under which the context of a lease has the channel of [ClosedOf].
type ClosedKey struct{}

// ClosedOf returns a channel that is closed with the Locker whose lease ctx derives from. It ends work of an
// integration that outlasts the lease.
func ClosedOf(ctx context.Context) <-chan struct{} {
	closed, _ := ctx.Value(ClosedKey{}).(chan struct{})
	return closed
}

// Warn writes a warning, unless one about the subject was written lately.
func (g *Log) Warn(subject, text string, args ...any) {
	now := g.clock.Now()
	g.mu.Lock()
	if now.Sub(g.swept) >= quietFor { // a subject may be a lock's name, and of those there is no end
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
