package cli

import (
	"encoding/json"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
)

func TestInspectAndBreakAcceptEveryNameThatLsPrints(t *testing.T) {
	f := longFleet(t)
	succeed := func(args ...string) string {
		t.Helper()
		r := call(t, f.env, args...)
		require.Zero(t, r.code, r.err)
		requireHarmless(t, r.out, args[0])
		return r.out
	}

	for _, name := range append(locktest.NamesFromData(), `"a\x00"`) {
		for _, s := range f.servers {
			require.NoError(t, redistest.Admin(t, s).Set(t.Context(), "lock:"+name, "t", time.Minute).Err())
		}
		shown, _, _ := strings.Cut(strings.Split(succeed("ls"), "\n")[1], "  ")
		flag, field := "--quoted=false", ""
		if !diag.IsText(name) {
			flag, field = "--quoted", strconv.Quote(name)
		}

		var list locksJSON
		require.NoError(t, json.Unmarshal([]byte(succeed("ls", "--json")), &list))
		require.Equal(t, field, list.Held[0].Quoted)

		start := strconv.Quote(strings.TrimSuffix(name[:4], `\`) + "*")
		if strings.HasPrefix(name, "id:") {
			require.Contains(t, succeed("ls", "--quoted", start), shown)
			require.Contains(t, succeed("top", "--count=1", "--quoted", start), " held=1 ")
		}

		require.Contains(t, succeed("inspect", flag, shown), shown+": held by t")
		for _, args := range [][]string{{"inspect"}, {"break", "--token=t", "--yes"}} {
			var got statusJSON
			require.NoError(t, json.Unmarshal([]byte(succeed(append(args, "--json", flag, shown)...)), &got))
			require.Equal(t, field, got.Quoted)
		}
		require.Equal(t, "no lock is held\n", succeed("ls"))
	}
}

// The error for a name that is not UTF-8 shows how to write it with --quoted, and that for an unclosed quote says to keep the
// quotes.
func TestAdviceOnQuotedNames(t *testing.T) {
	require.Contains(t, call(t, nil, "inspect", "a\xff").err, `--quoted '"a\xff"'`)

	r := call(t, nil, "inspect", "--quoted", `"a\xff`)
	require.Equal(t, exitUsage, r.code)
	require.Contains(t, r.err, "keep the double quotes")
}

func TestARawControlCharacterIsRefusedUnlessALockHasIt(t *testing.T) {
	f := longFleet(t)
	for _, s := range f.servers {
		require.NoError(t, redistest.Admin(t, s).Set(t.Context(), "lock:a\tb", "t", time.Minute).Err())
	}

	for _, command := range []string{"inspect", "ls", "top --count=1", "break --yes --token=t"} {
		with := func(args ...string) said { return call(t, f.env, append(strings.Fields(command), args...)...) }

		r := with("backup\r")
		require.Equal(t, exitConfig, r.code, command)
		require.Contains(t, r.err, `stray '\r', or if it is meant, write --quoted '"backup\r"'`)
		require.Empty(t, r.out)

		require.Equal(t, with("backup").code, with("--quoted", `"backup\r"`).code, command)
		require.Zero(t, with("a\tb").code, command)
	}
	require.Equal(t, exitConfig, call(t, f.env, "history", "backup\r").code)
	require.Equal(t, exitConfig, call(t, f.env, "inspect", "\ufeffbackup").code)
	require.Equal(t, exitConfig, call(t, f.env, "ls", "--jobs", "backup\r").code)

	require.NoError(t, redistest.Admin(t, f.servers[0]).Set(t.Context(), "lock:left\r", "t", time.Minute).Err())
	require.Equal(t, exitFailed, call(t, f.env, "inspect", "left\r").code, "one node's key is shown")
}

// If a lock is not held and its name looks like escaped output, inspect and break show how to write it with --quoted. Other
// names get no hint.
func TestAPastedNameGetsAHint(t *testing.T) {
	f := longFleet(t)
	for _, command := range []string{"inspect ", "break --yes --token=t "} {
		for args, literal := range map[string]string{`"a\tb"`: `"a\tb"`, `a\xff`: `"a\xff"`, `--quoted a\tb`: `"a\tb"`} {
			r := call(t, f.env, strings.Fields(command+args)...)
			require.Equal(t, exitFailed, r.code)
			require.Contains(t, r.err, "write --quoted '"+literal+"'")
		}
		for _, args := range []string{`"a"`, `C:\temp`, `--quoted "a\tb"`} {
			require.Empty(t, call(t, f.env, strings.Fields(command+args)...).err)
		}
	}
}

// With --quoted, a name that is not in double quotes is taken as it is, and ls and top still work without a name.
func TestQuotedLeavesOtherArgumentsAlone(t *testing.T) {
	f := longFleet(t)
	require.Zero(t, call(t, f.env, "ls", "--quoted").code)
	require.Zero(t, call(t, f.env, "top", "--quoted", "--count=1").code)

	for _, name := range []string{"job", "'a'", "`a`"} {
		require.Contains(t, call(t, append(f.env, "REDLOCK_QUOTED=true"), "inspect", name).out, name+": free")
	}
}

func TestRunAndElectRefuseAStrayLineEnd(t *testing.T) {
	f := longFleet(t)
	for _, command := range []string{"run", "elect"} {
		r := call(t, f.env, command, "job\r", "--", "true")
		require.Equal(t, exitConfig, r.code)
		require.Contains(t, r.err, "control characters")
	}
}

func TestALongNameDoesNotInflateOtherRows(t *testing.T) {
	lines := columns([][]string{{"NAME", "1"}, {strings.Repeat("x", widestName), "2"}})
	require.Len(t, lines[0], widestCell+3)
	require.Len(t, lines[1], widestName+3)
}
