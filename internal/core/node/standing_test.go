package node

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/trust"
)

func TestIsDenial_ExcludesFailoversAndMigrations(t *testing.T) {
	for text, want := range map[string]bool{"ERR quota": true, "READONLY replica": false, "TRYAGAIN later": false} {
		err := diag.ClusterRefusal(errors.New(text))
		require.Equal(t, want, isDenial(&Answer{Code: backend.Error, Err: err, Reply: &backend.Reply{Err: err}}), text)
	}
}

func TestShowsVote_IgnoresRenewalsOfASlowPipeline(t *testing.T) {
	p := coldRig(t, trust.Address).p
	for _, p.slow = range []bool{false, true} {
		require.Equal(t, !p.slow, p.showsVote(&Call{Op: backend.Extend}, &Answer{Code: backend.Mine}))
	}
}

// Close waits for the queue, so on a slow link further tests could keep it from returning.
func TestPipeline_QueuesNoWriteTestWhileClosing(t *testing.T) {
	for closing, want := range map[bool]int{false: 1, true: 0} {
		p := coldRig(t, trust.Address).p
		p.refusal.isOn = true
		p.isVoterClosing = closing

		p.queueWriteTest(clock.Moment{})
		require.Len(t, p.queue, want)
	}
}
