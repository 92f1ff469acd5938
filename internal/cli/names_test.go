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

func TestInspectAndBreakReachWhatLsShows(t *testing.T) {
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

func TestAdviceOnQuotedNames(t *testing.T) {
	require.Contains(t, call(t, nil, "inspect", "a\xff").err, `--quoted '"a\xff"'`)

	r := call(t, nil, "inspect", "--quoted", `a\xff`)
	require.Equal(t, exitUsage, r.code)
	require.Contains(t, r.err, "keep the double quotes")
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
