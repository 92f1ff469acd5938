package deploy

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// This file gives passwords to the hook and to the script of a planned failover.

// Every password in this file contains secretWord, and no output may.
const (
	secretWord    = "hunter2"
	rightPassword = "$" + secretWord + "*"
	otherPassword = secretWord + "-other"
)

func tempFile(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// inherited returns the variables of both clients.
func inherited(password string) []string {
	return []string{"REDISCLI_AUTH=" + password, "VALKEYCLI_AUTH=" + password}
}

// startLoneReplica returns the hook's arguments for a replica, on which the hook only logs in.
func startLoneReplica(t *testing.T, password string) []string {
	t.Helper()
	server := redistest.Start(t, 1, redisproc.Options{})[0]
	host, port, err := net.SplitHostPort(server.Addr())
	require.NoError(t, err)

	admin := redistest.Admin(t, server)
	if admin.Do(t.Context(), "client", "unpause").Err() != nil {
		t.Skip("the hook needs Redis 6.2")
	}
	require.NoError(t, admin.Do(t.Context(), "replicaof", host, port).Err())
	require.NoError(t, admin.Do(t.Context(), "acl", "setuser", "open", "on", "nopass", "+@all").Err())
	require.NoError(t, admin.ConfigSet(t.Context(), "requirepass", password).Err())
	return []string{host, port, port, "main"}
}

func TestHookChoosesAPassword_OnEachVersion(t *testing.T) {
	t.Parallel()
	closed, open := startLoneReplica(t, rightPassword), startLoneReplica(t, "")
	file := func(text string) string { return "REDIS_PASSWORD_FILE=" + tempFile(t, text) }
	// These let either client behave like valkey-cli, and like a wrapper that knows the password.
	valkey := before(t, "", `export REDISCLI_AUTH="${VALKEYCLI_AUTH-$REDISCLI_AUTH}"`)
	wrapper := before(t, "", `own='`+rightPassword+`'; export REDISCLI_AUTH="${REDISCLI_AUTH-$own}"`)
	image := newContainer(t, "redis-cli")

	for name, tc := range map[string]struct {
		args, env []string
		refusal   string
	}{
		"the variable":                 {closed, []string{"REDISCLI_AUTH=" + rightPassword}, ""},
		"Valkey's variable":            {closed, []string{"VALKEYCLI_AUTH=" + rightPassword, valkey}, ""},
		"an empty name of a file":      {closed, append(inherited(rightPassword), "REDIS_PASSWORD_FILE="), ""},
		"a file wins":                  {closed, append(inherited(otherPassword), file(rightPassword+"\n"), valkey), ""},
		"an empty file wins":           {closed, append(inherited(rightPassword), file("")), "refuses the user or the password"},
		"a missing file wins":          {closed, append(inherited(rightPassword), file("")+".missing"), "file.missing"},
		"an empty file for a user":     {closed, []string{"REDIS_CLI=redis-cli --user open", file("")}, ""},
		"the option wins":              {closed, []string{"REDIS_CLI=redis-cli -a " + rightPassword, file(otherPassword)}, ""},
		"a wrapper's own password":     {closed, append(inherited(otherPassword), wrapper), ""},
		"a needless variable":          {open, inherited(otherPassword), ""},
		"a wrong variable":             {closed, inherited(otherPassword), "refuses the user or the password"},
		"no password":                  {closed, nil, "give it in REDISCLI_AUTH"},
		"a variable before the client": {closed, []string{"REDIS_CLI=REDISCLI_AUTH=" + rightPassword + " redis-cli"}, "must begin with a program"},
	} {
		t.Run(name, func(t *testing.T) {
			c := &container{t, image.bin, image.hook}
			if tc.refusal == "" {
				require.Empty(t, c.runHook(0, tc.args, tc.env...))
				return
			}

			out := c.runHook(notOrdered, tc.args, tc.env...)
			require.Contains(t, out, tc.refusal)
			require.NotContains(t, out, secretWord)
		})
	}
}

// tlsGroup is a master, a replica and a sentinel that require a client's certificate.
type tlsGroup struct {
	t          *testing.T
	cli        string
	ports      []string // of the master, the replica and the sentinel
	masterConf string
}

// startTLSGroup takes "" for no password.
func startTLSGroup(t *testing.T, password, sentinelPassword string) *tlsGroup {
	t.Helper()
	testmain.NeedRedis(t)
	certificate, ports := tempFile(t, selfSigned(t)), reservePorts(t, 3)
	cli := fmt.Sprintf("redis-cli --tls --cacert %[1]s --cert %[1]s --key %[1]s", certificate)
	tls := fmt.Sprintf("tls-cert-file %[1]s\ntls-key-file %[1]s\ntls-ca-cert-file %[1]s\ntls-replication yes\ntls-port ", certificate)

	server := fmt.Sprintf("\nrequirepass %[1]q\nmasterauth %[1]q\nrepl-diskless-sync-delay 0\n", password)
	masterConf := tempFile(t, tls+ports[0]+server)
	startFromFile(t, masterConf)
	startFromFile(t, tempFile(t, tls+ports[1]+server+"replicaof 127.0.0.1 "+ports[0]))
	sentinel := fmt.Sprintf("\nrequirepass %q\nsentinel monitor main 127.0.0.1 %s 1\nsentinel auth-pass main %q\n", sentinelPassword, ports[0], password)
	startFromFile(t, tempFile(t, tls+ports[2]+sentinel), "--sentinel")

	isInSync := cli + " -p " + ports[2] + " sentinel replicas main | grep -qx ok"
	if sentinelPassword != "" {
		isInSync = "REDISCLI_AUTH=" + sentinelPassword + " " + isInSync
	}
	require.Eventually(t, func() bool {
		return exec.CommandContext(t.Context(), "sh", "-c", isInSync).Run() == nil
	}, redisproc.Patience, 100*time.Millisecond)
	return &tlsGroup{t, cli, ports, masterConf}
}

// requireFailover runs the hook on the master.
func (g *tlsGroup) requireFailover(env ...string) {
	g.t.Helper()
	env = append([]string{"REDIS_CLI=" + g.cli, "SENTINEL_CLI=" + g.cli}, env...)
	out := newContainer(g.t, "redis-cli").runHook(0, []string{"127.0.0.1", g.ports[0], g.ports[2], "main"}, env...)

	require.NotContains(g.t, out, secretWord)
	require.Contains(g.t, read(g.t, g.masterConf), "replicaof 127.0.0.1 "+g.ports[1])
}

// A sentinel without a password refuses any, which would spoil its replies.
func TestHookKeepsAnInheritedPasswordFromSentinels(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	const password = "a " + rightPassword
	startTLSGroup(t, password, "").requireFailover(inherited(password)...)
}

// The hook fails over when the passwords are -a options in REDIS_CLI and SENTINEL_CLI, and prints neither password.
func TestHookWithPasswordsAsOptions(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	g := startTLSGroup(t, rightPassword, otherPassword)
	g.requireFailover("REDIS_CLI="+g.cli+" -a "+rightPassword, "SENTINEL_CLI="+g.cli+" -a "+otherPassword)
}

// The manual's command sets an empty variable if the chart has no password.
func TestHookIgnoresAnEmptyPassword(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	startTLSGroup(t, "", "").requireFailover(inherited("")...)
}

func TestPlannedFailoverIgnoresANeedlessPassword(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	g := startPlannedGroup(t, 0)
	g.allowLongPause()

	code, out := g.failOver(inherited(otherPassword)...)
	require.Zero(t, code, out)
	require.NotContains(t, out, secretWord)
}
