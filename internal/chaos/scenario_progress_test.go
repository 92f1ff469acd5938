package chaos

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// Without the new copy, a missing hold says nothing about the lock.
func TestProgress_NamesACopyThatCannotStartAfterAChange(t *testing.T) {
	testmain.NeedRedis(t)
	keyWithoutTTL := unchanged(nil, keyUntil("job", 0))

	for name, change := range map[string]func(context.Context, *scenarioPlay) error{
		"the old copies were ended": func(ctx context.Context, s *scenarioPlay) error {
			return s.endOldCopies(ctx, keyWithoutTTL, s.r.clients.current(0))
		},
		"the keys were deleted": func(ctx context.Context, s *scenarioPlay) error {
			return s.deleteOverdueKeys(ctx, keyWithoutTTL, 0)
		},
		"a newcomer is due": func(ctx context.Context, s *scenarioPlay) error {
			_, err := s.startNewcomer(ctx, turn{copies: []*process{s.r.clients.current(0)}})
			return err
		},
		"the copy of a turn has ended": func(ctx context.Context, s *scenarioPlay) error {
			ended := s.r.clients.current(0)
			s.r.clients.kill(ended)
			return s.awaitTurn(ctx, &turn{copies: []*process{ended}})
		},
	} {
		t.Run(name, func(t *testing.T) {
			// A script could still be needed by its shell when the test removes it, so the program is a link.
			program := filepath.Join(t.TempDir(), "sh")
			require.NoError(t, os.Symlink("/bin/sh", program))
			c := Config{Nodes: 1, Clients: 2, TTL: 300 * time.Millisecond, Program: []string{program, "-c", "sleep 600"}, scenario: new(scenario)}.withDefaults()

			_, err := withRun(t.Context(), c, c.testbedSpec(), func(ctx context.Context, r *run) (Result, error) {
				for client := range c.Clients {
					_, err := r.clients.start(client)
					require.NoError(t, err)
				}
				require.NoError(t, os.Remove(program))

				return Result{}, change(ctx, &scenarioPlay{attempt: attempt{ttl: c.TTL}, r: r})
			})

			require.ErrorContains(t, err, "client1#2 cannot be started")
			require.ErrorContains(t, err, program)
			require.True(t, isNothingShown(err), "another error would discard the play's evidence")
		})
	}
}
