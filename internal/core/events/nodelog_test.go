package events

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
)

func TestTheVotesOfAClusterLogOneCauseOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		log := NewLog(slog.New(slog.NewTextHandler(&out, nil)), &clock.Machine{})
		isLogged := func(node string, why error) bool {
			out.Reset()
			log.ForNode(node).ReportNoVote(node, why)
			return out.Len() > 0
		}
		reset := func(port int) error { return fmt.Errorf("read tcp 10.0.0.9:%d->10.0.0.1:6379: reset", port) }

		require.True(t, isLogged("cluster#1", reset(40001)))
		require.False(t, isLogged("cluster#2", reset(40002)))
		require.True(t, isLogged("cluster#2", errors.New("OOM")), "a line that was left out begins no quiet time")
		require.True(t, isLogged("another cluster#1", reset(40003)))
		require.False(t, isLogged("cluster#3", fmt.Errorf("dial: %w", diag.ErrClosed)))

		time.Sleep(quietFor)
		require.True(t, isLogged("cluster#3", reset(40004)))
	})
}
