package cli

import (
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// A terminal is as it was after top, however that ends.
func TestTopLeavesTheTerminalAsItWas(t *testing.T) {
	testmain.Long(t)
	f := longFleet(t)
	defer f.hold(t, "backup")()
	c := newShell(t, f)

	size := &unix.Winsize{Row: 6, Col: 40}
	raw, err := c.keys.SyscallConn()
	require.NoError(t, err)
	require.NoError(t, raw.Control(func(fd uintptr) { err = unix.IoctlSetWinsize(int(fd), unix.TIOCSWINSZ, size) }))
	require.NoError(t, err)
	c.types("before=$(stty -g); export TERM=xterm\n")

	// After q and after Ctrl-C, the screen and the terminal's modes are restored.
	for _, end := range []string{"q", ctrlC} {
		c.types("$redlock top --every 100ms; echo status $?\n")
		c.sees(enterScreen)
		require.Contains(t, c.sees("backup"), "redlock top")
		c.types(end)
		c.sees(leaveScreen)
		c.sees("status 0")
		c.types("[ $(stty -g) = $before ] && echo as\"\"before\n")
		c.sees("asbefore")
	}

	// TERM restores the screen too.
	c.types("sh -c 'echo \"pid=\"$$\";\"; exec \"$0\" top --every 100ms' $redlock; echo status $?\n")
	shown := c.sees(enterScreen) // a signal before this would find nothing to undo
	pid, err := strconv.Atoi(regexp.MustCompile(`pid=(\d+);`).FindStringSubmatch(shown)[1])
	require.NoError(t, err)
	require.NoError(t, unix.Kill(pid, unix.SIGTERM))
	c.sees(leaveScreen)
	c.sees("status 143")

	// A dumb terminal gets plain lines.
	c.types("TERM=dumb $redlock top --count 1\n")
	c.sees("voting=3/3 held=1")
}

// In full-screen mode Ctrl-C is a key, and no signal.
func TestTopQuitsWhileItWaitsForAFile(t *testing.T) {
	testmain.Long(t)
	c := newShell(t, &fleet{env: []string{"REDLOCK_PASSWORD_FILE=" + namedPipe(t), "TERM=xterm"}})
	c.types("$redlock top; echo status $?\n")
	c.sees(enterScreen)
	c.types(ctrlC)
	c.sees(leaveScreen)
	c.sees("status 0")
}

// A terminal shows the progress of a scan, and top shows it in its title.
func TestProgressOnATerminal(t *testing.T) {
	testmain.Long(t)
	_, addr := usedServer(t, 20_000, 50*time.Millisecond)
	c := newShell(t, &fleet{env: []string{"REDLOCK_NODES=" + addr, "REDLOCK_NODE_TIMEOUT=2s", "TERM=xterm"}})
	c.types("$redlock init --force && $redlock ls; echo status $?\n")
	c.sees("redlock: scanning: ")
	c.sees("status 0")
	c.types("$redlock ls --json; echo status $?\n")
	require.NotContains(t, c.sees("status 0"), "scanning")
	c.types("$redlock top --count 1; echo status $?\n")
	c.sees("(q quits)  scanning: ")
	c.sees("status 0")
}
