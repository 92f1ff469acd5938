package redsync_test

import (
	"log"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/redlocktest"
	"github.com/redlock-go/redlock/redsync"
)

func TestASetupThatCanNeverLockIsLoggedOnce(t *testing.T) {
	for name, open := range map[string]func(t *testing.T, nodes *redlocktest.Nodes) *redsync.Redsync{
		"a bad pool": func(t *testing.T, _ *redlocktest.Nodes) *redsync.Redsync { return over(t, nil) },
		"other servers": func(t *testing.T, nodes *redlocktest.Nodes) *redsync.Redsync {
			l, err := redlock.New(nodes.Nodes()[:1], redlock.WithKeyPrefix(""))
			require.NoError(t, err)
			t.Cleanup(func() { _ = l.Close() })
			return redsync.Over(l)
		},
	} {
		t.Run(name, func(t *testing.T) {
			var text strings.Builder
			defer log.SetOutput(log.Writer())
			defer slog.SetDefault(slog.Default())
			slog.SetDefault(slog.New(slog.NewTextHandler(&text, nil)))

			synctest.Test(t, func(t *testing.T) {
				// A lock that is held is no reason to warn, and each refusal comes from a new Redsync.
				a, b, nodes := two(t)
				locked(t, a, "held")
				require.ErrorIs(t, b.NewMutex("held").TryLock(), redlock.ErrHeld)
				for range 3 {
					require.ErrorIs(t, open(t, nodes).NewMutex("job").Lock(), redlock.ErrConfig)
				}
			})

			require.Equal(t, 1, strings.Count(text.String(), "can never lock"), text.String())
		})
	}
}

func TestARefusedNameIsNotBlamedOnTheSetup(t *testing.T) {
	var text strings.Builder
	defer log.SetOutput(log.Writer())
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(slog.New(slog.NewTextHandler(&text, nil)))

	synctest.Test(t, func(t *testing.T) {
		l, _ := redlocktest.NewLocker(t, 1, redlock.WithCacheMode())
		for _, name := range []string{"a\nb", "c\nd"} {
			require.ErrorIs(t, redsync.Over(l).NewMutex(name).Lock(), redlock.ErrConfig)
		}
		require.ErrorIs(t, over(t, nil).NewMutex("job").Lock(), redlock.ErrConfig)
	})

	require.Equal(t, 1, strings.Count(text.String(), "this name is refused"), text.String())
	require.Equal(t, 1, strings.Count(text.String(), "can never lock"), text.String())
}
