package supervise

import (
	"fmt"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"unicode"

	"github.com/stretchr/testify/require"
)

func TestAProcessThatReusesAPIDGetsNoSignal(t *testing.T) {
	cmd := exec.Command("sleep", "100")
	require.NoError(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Process.Kill() })
	p, ok := processOf(cmd.Process.Pid)
	require.True(t, ok)
	p.parent = 0 // as for a grandchild, whose number is free as soon as another has reaped it

	earlier := p
	earlier.began--
	hidden := p
	hidden.began = 0
	require.ErrorIs(t, earlier.signal(syscall.SIGKILL), syscall.ESRCH)
	require.ErrorIs(t, hidden.signal(syscall.SIGKILL), syscall.EPERM)
	require.NoError(t, p.signal(syscall.SIGTERM))
	require.EqualError(t, cmd.Wait(), "signal: terminated")
}

// A process chooses its name, and no name changes another field.
func FuzzParseStat(f *testing.F) {
	for _, name := range []string{"sleep", "", "a) Z 1 1 (", "\x1b[2J\n", "\xff)"} {
		f.Add(name)
	}
	const stat = "7 (%s) T 5 6 6 0 -1 4194304 97 0 0 0 0 0 0 0 20 0 1 0 4711 2990080 230 18446744073709551615 1 1 1 0 0 0 0 2 0 1 0 0 17 1\n"
	f.Fuzz(func(t *testing.T, name string) {
		parseStat(7, []byte(name)) // a file that is cut short, or none of /proc at all
		p, ok := parseStat(7, fmt.Appendf(nil, stat, name))
		require.True(t, ok)
		require.Equal(t, process{pid: 7, parent: 5, group: 6, name: p.name, began: 4711, ignored: 2, stopped: true}, p)
		require.False(t, strings.ContainsFunc(p.name, unicode.IsControl), "%q", p.name)
	})
}
