package events

import (
	"context"
	"log/slog"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/usercode"
)

func TestLogForgetsOnlyOldSubjects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		log := NewLog(slog.New(slog.NewTextHandler(&out, nil)), &clock.Machine{})
		for name := range 1000 {
			log.Warn(strconv.Itoa(name), "old")
		}
		time.Sleep(quietFor / 2)
		log.Warn("node", "recent")
		time.Sleep(quietFor / 2)
		log.Warn("node", "recent")
		require.Len(t, log.last, 1)
		require.Equal(t, 1, strings.Count(out.String(), "recent"))
	})
}

// stuckHandler counts its records, and returns when until is closed.
type stuckHandler struct {
	slog.Handler
	until   <-chan struct{}
	records atomic.Int32
}

func (*stuckHandler) Enabled(context.Context, slog.Level) bool { return true }

func (h *stuckHandler) Handle(context.Context, slog.Record) error {
	h.records.Add(1)
	<-h.until
	return nil
}

func TestALogHandlerThatHangsBlocksNoCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		resume := make(chan struct{})
		h := &stuckHandler{until: resume}
		began := time.Now()
		log := NewLog(slog.New(h), &clock.Machine{})
		for subject := range 1000 {
			log.Warn(strconv.Itoa(subject), "text")
		}
		require.Equal(t, usercode.Grace, time.Since(began))
		NewDispatcher(log).Close()
		require.Equal(t, usercode.Grace+time.Second, time.Since(began))
		require.EqualValues(t, maxOverdue, h.records.Load())
		close(resume)
		synctest.Wait()
		log.Warn("later", "text")
		require.EqualValues(t, maxOverdue+1, h.records.Load())
	})
}
