package redsync

import (
	"fmt"
	"log/slog"
	"sync"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/errtype"
	"github.com/redlock-go/redlock/internal/core/events"
)

// logRefusal warns of an error that no retry cures. Many programs take every error of Lock for another holder.
func logRefusal(name string, err error) {
	refusal, ok := errtype.As[*redlock.ConfigError](err)
	if !ok || isTransient(err) {
		return
	}

	name = fmt.Sprintf("%.128s", name)
	if refusal.What == "name" { // other names may lock
		warnings.log().Warn(refusal.What, "redsync: this name is refused", "name", name, "error", err)
		return
	}
	warnings.log().Warn(refusal.What, "redsync: this setup can never lock", "name", name, "error", err)
}

// defaultLog limits the warnings of the whole process, since a program may create a Redsync for each request.
type defaultLog struct {
	mu      sync.Mutex
	out     *slog.Logger
	limited *events.Log
}

var warnings defaultLog

// log returns a Log that writes to the current default logger.
func (d *defaultLog) log() *events.Log {
	d.mu.Lock()
	defer d.mu.Unlock()
	if out := slog.Default(); out != d.out {
		d.out = out
		d.limited = events.NewLog(out, clock.System())
	}
	return d.limited
}
