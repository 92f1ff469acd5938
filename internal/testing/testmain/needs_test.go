package testmain

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestNeedSkipsButFailsInCI(t *testing.T) {
	for ci, want := range map[string]string{"": "skipped", "true": "failed"} {
		t.Setenv("CI", ci)
		for name, need := range map[string]func(testing.TB){
			"error":   func(tb testing.TB) { Need(tb, errors.New("no server")) },
			"program": func(tb testing.TB) { NeedProgram(tb, "no-such-program") },
			"command": func(tb testing.TB) { NeedCommand(tb, "a tool", "false") },
			"commit":  func(tb testing.TB) { NeedCommit(tb, "no-such-commit") },
		} {
			r := &recorder{TB: t}
			need(r)
			require.Equal(t, want, r.ended, name)
		}
		r := &recorder{TB: t}
		NeedCommand(r, "a tool", NeedProgram(r, "true"))
		require.Empty(t, r.ended)
	}
}
