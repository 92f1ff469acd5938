package cli

import (
	"bytes"
	"encoding/json"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// This file takes each command that redlock acl grants away from a server, and plays the lock's uses on it.

// The ways in which a server comes to lack a command.
const (
	byRename     = "rename-command"
	byACL        = "ACL"
	byACLInCache = "ACL in cache mode"
)

// hardened is a server that lacks one command.
type hardened struct {
	command string // as an ACL names it: "del", "client|kill"
	admin   *redis.Client
	env     []string
	failed  bool // an exclusive lock has failed
}

// Each use does its work or fails with the command's name, and check fails exactly if an exclusive lock has.
func TestMissingCommand_IsNeverSilent(t *testing.T) {
	testmain.Long(t)
	testmain.NeedRedis(t)

	// A cell mostly waits for a renewal, so more of them run at once than t.Parallel would allow.
	places := make(chan struct{}, 8)
	var cells sync.WaitGroup
	play := func(command, way string) {
		places <- struct{}{}
		cells.Go(func() {
			defer func() { <-places }()
			t.Run(command+" by "+way, func(t *testing.T) { harden(t, command, way).play(t) })
		})
	}

	var renamed []string
	for rule := range strings.FieldsSeq(diag.CommandRules) {
		command := strings.TrimPrefix(rule, "+")
		play(command, byACL)

		// Only a whole command can be renamed.
		if whole, _, _ := strings.Cut(command, "|"); !slices.Contains(renamed, whole) {
			renamed = append(renamed, whole)
			play(whole, byRename)
		}
		// The ledger is a sorted set, and cache mode has a release of its own.
		if strings.HasPrefix(command, "z") || command == "del" {
			play(command, byACLInCache)
		}
	}
	cells.Wait()
}

// harden starts a server without a command, and lets it vote if it can.
func harden(t *testing.T, command, way string) *hardened {
	t.Helper()
	var settings []string
	if way == byRename {
		settings = []string{"--rename-command", command, ""}
	}
	addr := startBareServer(t, settings)

	h := &hardened{command: command, admin: redis.NewClient(&redis.Options{Addr: addr, Protocol: 2, DisableIdentity: true})}
	t.Cleanup(func() { _ = h.admin.Close() })
	h.env = []string{"REDLOCK_NODES=" + addr, "REDLOCK_TTL=9s", "REDLOCK_MAX_TTL=9s", "REDLOCK_NODE_TIMEOUT=2s"}
	if way == byACLInCache {
		h.env = append(h.env, "REDLOCK_CACHE_MODE=true")
	}

	// If init fails, the first job waits for a quarantine.
	if r := call(t, h.env, "init", "--force"); r.code != exitOK {
		h.requireNamed(t, r.err)
	}

	if way != byRename {
		require.NoError(t, h.admin.Do(t.Context(), "acl", "setuser", "app", "on", ">secret", "~*", "&*", "+@all", "-"+command).Err())
		h.env[0] = "REDLOCK_NODES=redis://app:secret@" + addr
	}
	return h
}

// startBareServer starts a server and returns its address. Unlike package redisproc, it needs neither PING nor INFO.
func startBareServer(t *testing.T, settings []string) string {
	t.Helper()
	port := redistest.ReservePort(t)
	args := append([]string{"--port", port, "--bind", "127.0.0.1", "--dir", t.TempDir(), "--save", ""}, settings...)
	server := exec.CommandContext(t.Context(), "redis-server", args...)
	require.NoError(t, server.Start())
	t.Cleanup(func() { _ = server.Wait() })

	addr := "127.0.0.1:" + port
	require.Eventually(t, func() bool {
		conn, err := net.Dial("tcp", addr)
		return err == nil && conn.Close() == nil
	}, time.Minute, tick)
	return addr
}

// play uses the lock in each way. Most runs follow a release of their lock, so that a key that has stayed would cause a skip.
func (h *hardened) play(t *testing.T) {
	t.Helper()
	h.requireJob(t, "job", "--wait", "1m")
	h.requireJob(t, "job", "-n")
	h.playLongJobAndWaiter(t)
	h.requireJob(t, "job", "-n")

	for name, flag := range map[string]string{"scheduled": "--schedule=0 0 1 1 *", "periodic": "--once-per=1h"} {
		if hasRun := h.requireJob(t, name, "-n", flag); !hasRun {
			continue
		}
		second := run(t, h.env, "run", name, "-n", flag, "--exit-done", "3", "--", "echo", "ran")
		require.Empty(t, second.out, "a second host")
		if second.code != 3 {
			h.requireNamed(t, second.err)
		}
	}

	// Read locks need more commands, and check only warns of those.
	h.requireOutcome(t, run(t, h.env, "run", "read", "-n", "--shared", "--exit-held", "0", "--", "echo", "ran"))
	h.requireJob(t, "read", "-n")

	h.requireCheck(t)
}

// requireJob runs a job under an exclusive lock that nobody holds, and reports whether it has run.
func (h *hardened) requireJob(t *testing.T, name string, flags ...string) (hasRun bool) {
	t.Helper()
	args := slices.Concat([]string{"run", name, "--exit-held", "0"}, flags, []string{"--", "echo", "ran"})
	r := run(t, h.env, args...)

	hasSucceeded := h.requireOutcome(t, r)
	h.failed = h.failed || !hasSucceeded
	return r.out != ""
}

// requireOutcome requires that a job has printed "ran" and released its lock, or that its error names the command.
func (h *hardened) requireOutcome(t *testing.T, r said) (hasSucceeded bool) {
	t.Helper()
	require.NotEqual(t, exitHeld, r.code, r.err)
	if r.code == exitOK {
		require.Equal(t, "ran\n", r.out, "it was skipped: %s", r.err)
	}

	if r.code == exitOK && !strings.Contains(r.err, "could not be released") {
		return true
	}
	h.requireNamed(t, lastLine(r.err))
	return false
}

// requireNamed requires that a message names the command, and not only in its advice, which may list them all.
func (h *hardened) requireNamed(t *testing.T, message string) {
	t.Helper()
	whole, _, _ := strings.Cut(h.command, "|")
	quoted := "['`]" + whole + "['`|]" // Redis 6 has backticks
	require.Regexp(t, quoted+`|\b`+strings.ToUpper(whole)+`\b`, strings.ReplaceAll(message, "ACL SETUSER", ""))
}

// playLongJobAndWaiter runs a job until its lease has been renewed, while another waits for its lock.
func (h *hardened) playLongJobAndWaiter(t *testing.T) {
	t.Helper()
	dir := t.TempDir()
	started, mayEnd := filepath.Join(dir, "started"), filepath.Join(dir, "may-end")
	long, _ := h.startJob(t, "sh", "-c", `touch "$0"; until [ -e "$1" ]; do sleep 0.2; done; echo ran`, started, mayEnd)
	require.Eventually(t, func() bool {
		_, err := os.Stat(started)
		return err == nil || len(long) > 0
	}, time.Minute, tick)

	waiter, waiterErrs := h.startJob(t, "echo", "ran")
	left := time.Hour
	require.Eventually(t, func() bool {
		before := left
		left = h.admin.PTTL(t.Context(), "lock:job").Val()
		return left > before || len(long) > 0
	}, time.Minute, 100*time.Millisecond)

	// Only a caller that has waited needs EXISTS, and one that starts slowly would miss the hold. Without some other
	// commands, a waiter cannot read the lock for its notice.
	if h.command == "exists" {
		require.Eventually(t, func() bool { return strings.Contains(waiterErrs(), `waiting for "job"`) }, time.Minute, tick)
	}
	require.NoError(t, os.WriteFile(mayEnd, nil, 0o600))

	holderSucceeded := h.requireOutcome(t, <-long)
	waiterSucceeded := h.requireOutcome(t, <-waiter)
	h.failed = h.failed || !holderSucceeded || !waiterSucceeded
}

// startJob runs a command under the lock "job" in the background. The channel has a buffer, so len shows whether it has ended.
// errs returns its error output so far.
func (h *hardened) startJob(t *testing.T, command ...string) (end <-chan said, errs func() string) {
	t.Helper()
	errFile, err := os.Create(filepath.Join(t.TempDir(), "stderr"))
	require.NoError(t, err)
	t.Cleanup(func() { _ = errFile.Close() })
	errs = func() string {
		text, _ := os.ReadFile(errFile.Name()) // it is gone only after the test
		return string(text)
	}

	cmd := process(t, h.env, append([]string{"run", "job", "--wait", "1m", "--"}, command...)...)
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, errFile
	require.NoError(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Process.Kill() })

	ended := make(chan said, 1)
	go func() {
		_ = cmd.Wait() // the exit code says the same
		ended <- said{cmd.ProcessState.ExitCode(), out.String(), errs()}
	}()
	return ended, errs
}

// requireCheck requires that check agrees with what the jobs have met.
func (h *hardened) requireCheck(t *testing.T) {
	t.Helper()
	r := call(t, h.env, "check", "--json")
	var report struct{ Verdict verdictJSON }
	require.NoError(t, json.Unmarshal([]byte(r.out), &report), r.err)
	require.NotContains(t, r.out, "grants no locks")

	if h.failed {
		require.Equal(t, exitFailed, r.code, r.out)
		h.requireNamed(t, r.out)
		return
	}
	require.Equal(t, exitOK, r.code, r.out)
	require.True(t, report.Verdict.Granted, r.out)

	// A connection works without its name.
	if h.command != "client|setname" {
		h.requireNamed(t, r.out)
	}
}
