package events

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/usercode"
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
	swept time.Time            // when the expired subjects were last removed from last

	overdue []<-chan struct{} // one for each write that was not waited for; closed when it has ended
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

// ClosedOf returns a channel that is closed together with the Locker whose lease ctx derives from, or nil if there is
// no such lease. Integrations use it to stop work that outlasts the lease.
func ClosedOf(ctx context.Context) <-chan struct{} {
	closed, _ := ctx.Value(ClosedKey{}).(chan struct{})
	return closed
}

// Warn writes a warning, unless one about the same subject was written in the last ten seconds.
func (g *Log) Warn(subject, text string, args ...any) {
	if g.tryBeginQuietTime(subject) {
		g.write(func() { g.out.Warn(text, withNameAsText(args)...) })
	}
}

// withNameAsText returns the keys and values of a warning with the lock's name as text. A handler would otherwise pass
// its bytes on, or drop those that JSON cannot hold.
func withNameAsText(args []any) []any {
	args = slices.Clone(args)
	for i := 1; i < len(args); i += 2 {
		if name, ok := args[i].(string); ok && args[i-1] == "name" {
			args[i] = diag.AsText(name)
		}
	}
	return args
}

// tryBeginQuietTime reports whether a warning about all of subjects may be written now. If so, it begins the quiet time
// of each.
func (g *Log) tryBeginQuietTime(subjects ...string) bool {
	now := g.clock.Now()
	g.mu.Lock()
	defer g.mu.Unlock()

	// Subjects include lock names, so the map would otherwise grow without limit.
	if now.Sub(g.swept) >= quietFor {
		g.swept = now
		maps.DeleteFunc(g.last, func(_ string, last time.Time) bool { return now.Sub(last) >= quietFor })
	}

	for _, subject := range subjects {
		if last, ok := g.last[subject]; ok && now.Sub(last) < quietFor {
			return false
		}
	}

	for _, subject := range subjects {
		g.last[subject] = now
	}
	return true
}

// maxOverdue limits the warnings that wait for a handler that hangs, as on a full pipe. Further ones are dropped.
const maxOverdue = 16

// write calls the user's log handler through f. Pipelines log too, so it waits only briefly, and not at all while
// an earlier write is overdue. A panic within that time is passed on to the caller.
func (g *Log) write(f func()) {
	overdue := len(g.collectOverdue())
	if overdue >= maxOverdue {
		return
	}

	// The handler runs in a goroutine of its own, so that it can be left behind if it hangs.
	var panicked any
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer func() { panicked = recover() }()
		f()
	}()

	if overdue == 0 && usercode.Await(done, usercode.Grace) {
		if panicked != nil {
			panic(panicked)
		}
		return
	}

	// The write is remembered for the limit above, and so that flush can wait for it.
	g.mu.Lock()
	defer g.mu.Unlock()
	g.overdue = append(g.overdue, done)
}

// collectOverdue forgets the writes that have ended, and returns the others.
func (g *Log) collectOverdue() []<-chan struct{} {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.overdue = slices.DeleteFunc(g.overdue, usercode.IsDone)
	return slices.Clone(g.overdue)
}

// flush waits for the overdue writes, for at most a second. It runs as the Locker closes, since the process may exit
// next.
func (g *Log) flush() {
	deadline := time.Now().Add(time.Second)
	for _, done := range g.collectOverdue() {
		if !usercode.Await(done, time.Until(deadline)) {
			return
		}
	}
}
