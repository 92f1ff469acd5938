package cli

import (
	"encoding/json"
	"runtime"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestVersionOfEveryKindOfBuild(t *testing.T) {
	setting := func(pairs ...string) (s []debug.BuildSetting) {
		for i := 0; i < len(pairs); i += 2 {
			s = append(s, debug.BuildSetting{Key: pairs[i], Value: pairs[i+1]})
		}
		return s
	}
	info := func(version string, s []debug.BuildSetting) *debug.BuildInfo {
		return &debug.BuildInfo{Main: debug.Module{Version: version}, Settings: s}
	}
	checkout := setting("vcs.revision", "abc", "vcs.time", "2026-12-23T01:02:03Z", "vcs.modified", "true")

	for what, c := range map[string]struct {
		info              *debug.BuildInfo
		release, revision string
		want              build
		text              string
	}{
		"go install …@v1.2.3":        {info("v1.2.3", nil), "", "", build{Version: "v1.2.3"}, "redlock v1.2.3\n"},
		"a checkout with changes":    {info("v1.2.4-0.2026", checkout), "", "", build{Version: "v1.2.4-0.2026", Commit: "abc", Time: "2026-12-23T01:02:03Z", Modified: true}, "redlock v1.2.4-0.2026\ncommit abc of 2026-12-23T01:02:03Z, with uncommitted changes\n"},
		"without its repository":     {info("(devel)", nil), "", "", build{Version: "devel"}, "redlock devel\n"},
		"a release":                  {info("(devel)", nil), "v1.2.3", "def", build{Version: "v1.2.3", Commit: "def"}, "redlock v1.2.3\ncommit def\n"},
		"without what Go says of it": {nil, "", "", build{Version: "devel"}, "redlock devel\n"},
	} {
		t.Run(what, func(t *testing.T) {
			c.want.Go, c.want.Platform = runtime.Version(), runtime.GOOS+"/"+runtime.GOARCH
			got := buildOf(c.info, c.release, c.revision)
			require.Equal(t, c.want, got)

			var b strings.Builder
			got.print(&b)
			require.Equal(t, c.text+runtime.Version()+" "+c.want.Platform+"\n", b.String())
		})
	}
}

func TestVersionIsPrinted(t *testing.T) {
	env := []string{"REDLOCK_VERSION=1.2"} // which an image may set for its own use
	for _, args := range [][]string{{"version"}, {"--version"}, {"--version", "run", "job"}} {
		r := call(t, env, args...)
		require.Equal(t, 0, r.code, r.err)
		require.Regexp(t, `^redlock \S+\n(commit .*\n)?go\S+ \w+/\w+\n$`, r.out, args)
		require.Empty(t, r.err)
	}
	for _, args := range [][]string{{"version", "--json"}, {"--json", "--version"}} {
		var b build
		require.NoError(t, json.Unmarshal([]byte(call(t, env, args...).out), &b), args)
		require.Equal(t, runtime.Version(), b.Go)
	}
	require.Contains(t, call(t, env, "acl").out, "ACL SETUSER", "the variable is no order")
}
