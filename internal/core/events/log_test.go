package events

import (
	"log/slog"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/clock"
)

func TestLogForgetsOldSubjectsAlone(t *testing.T) {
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
