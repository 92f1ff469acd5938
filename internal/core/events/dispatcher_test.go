package events

import (
	"log/slog"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/clock"
)

func TestDispatcher_ReportsDroppedEventsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := NewDispatcher(NewLog(slog.New(slog.DiscardHandler), &clock.Machine{}))
		slow := make(chan struct{})
		d.Post(func() { <-slow })
		synctest.Wait()
		for range maxEvents + 3 {
			d.Post(func() {})
		}
		close(slow)
		synctest.Wait()

		d.Post(func() {}) // such as NodeDown, whose event has no field for the count
		var reported []int
		for range 2 {
			d.PostWithDrops(func(dropped int) func() {
				return func() { reported = append(reported, dropped) }
			})
		}
		d.Close()
		require.Equal(t, []int{3, 0}, reported)
	})
}
