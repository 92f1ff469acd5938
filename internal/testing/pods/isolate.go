package pods

import (
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// isolatedVariable is set for the process in the namespaces.
const isolatedVariable = "TEST_ISOLATED"

// namespaces are the options of unshare. The PID namespace ends every server with the test, even after a panic.
const namespaces = "--net --mount --propagation private --pid --fork --kill-child --mount-proc"

// enter prepares the namespaces with the files in the folder $0, and runs its arguments there.
const enter = `busybox ip link set lo up
busybox ip address add ` + podNetwork + ` dev lo
mount --bind "$0/resolv.conf" /etc/resolv.conf
mount --bind "$0/nsswitch.conf" /etc/nsswitch.conf
"$@"`

// Isolate runs body in a second process, which has only a loopback network. That process runs the test from its
// beginning, so a test calls Isolate once, and does all its work in body.
func Isolate(t *testing.T, body func()) {
	t.Helper()
	if isIsolated() {
		body()
		return
	}
	testmain.NeedRedis(t)
	testmain.NeedProgram(t, "busybox")
	testmain.NeedCommand(t, "unshare, with the right to make namespaces", "unshare "+namespaces+" true")

	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "resolv.conf"), []byte("nameserver 127.0.0.1\n"), 0o600))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "nsswitch.conf"), []byte("hosts: files dns\n"), 0o600))
	self, err := os.Executable()
	require.NoError(t, err)

	only := "^" + strings.ReplaceAll(regexp.QuoteMeta(t.Name()), "/", "$/^") + "$"
	timeout := flag.Lookup("test.timeout").Value.String()
	args := append(strings.Fields(namespaces), "sh", "-ec", enter, dir, self, "-test.v", "-test.run", only, "-test.timeout", timeout)
	cmd := exec.CommandContext(t.Context(), "unshare", args...)
	cmd.Env = append(os.Environ(), isolatedVariable+"=1")
	out, err := cmd.CombinedOutput()

	// The prefix keeps readers of the output from counting the test twice.
	t.Log("in the namespaces:" + strings.ReplaceAll("\n"+strings.TrimSpace(string(out)), "\n", "\n| "))
	require.NoError(t, err)
	require.Contains(t, string(out), "--- PASS: "+t.Name()+" ", "a test skips before Isolate, or not at all")
}

func isIsolated() bool { return os.Getenv(isolatedVariable) != "" }
