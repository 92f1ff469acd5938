package config_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/config"
)

func TestSplitNodes(t *testing.T) {
	for in, want := range map[string][]string{
		"a:1":                           {"a:1"},
		"a:1,b:2,[::1]:3":               {"a:1", "b:2", "[::1]:3"},
		"a:1, b:2":                      {"a:1", "b:2"},
		"a, b,c:1,::1":                  {"a", "b", "c:1", "::1"},
		"u:p,w@h:1":                     {"u:p,w@h:1"},
		"a:1,b:2,":                      {"a:1", "b:2"},
		"redis://u:p,w@h:1,h2:2":        {"redis://u:p,w@h:1", "h2:2"},
		"redis://h:1/2,rediss://g:2":    {"redis://h:1/2", "rediss://g:2"},
		"redis+sentinel://a:1,b:2/name": {"redis+sentinel://a:1,b:2/name"},
		"redis+sentinel://a:1,b:2/n,redis+cluster://c:1,d:2?votes=3,redis://e:1": {"redis+sentinel://a:1,b:2/n", "redis+cluster://c:1,d:2?votes=3", "redis://e:1"},
		"unix:///a,b.sock,c:1":                         {"unix:///a,b.sock", "c:1"},
		"redis1,redis2, redis3/1":                      {"redis1", "redis2", "redis3/1"},
		"redis1,redis2:1,redis://:p,w@h,g":             {"redis1", "redis2:1", "redis://:p,w@h", "g"},
		"redis://:p,w,x@h:1,h2":                        {"redis://:p,w,x@h:1", "h2"},
		"redis+sentinel://a:1,b:2/n,c:1,d":             {"redis+sentinel://a:1,b:2/n", "c:1", "d"},
		"sentinel://a:1,b:2,c:3/n":                     {"sentinel://a:1,b:2,c:3/n"},
		"valkey+cluster://a:1,b:2,c:3":                 {"valkey+cluster://a:1,b:2,c:3"},
		"redis+cluster://a:1,b?votes=1,c:3":            {"redis+cluster://a:1,b?votes=1", "c:3"},
		"redis+sentinel://a,b/n?sentinel_password=p,w": {"redis+sentinel://a,b/n?sentinel_password=p,w"},
	} {
		require.Equal(t, want, config.Split(in), in)
	}
}

func FuzzSplit(f *testing.F) {
	for _, s := range []string{"a:1,b:2", "redis://u:p,w@h:1,h2:2", "redis+sentinel://a:1,b:2/n,c:1", ",,", ""} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		nodes := config.Split(s)
		for i := range nodes {
			nodes[i] = strings.TrimSpace(nodes[i])
		}
		// Nothing is lost and nothing invented: only commas and outer space go.
		squeeze := func(s string) string { return strings.Join(strings.Fields(strings.ReplaceAll(s, ",", " ")), "") }
		if squeeze(strings.Join(nodes, ",")) != squeeze(s) {
			t.Fatalf("%q became %q", s, nodes)
		}
	})
}

func TestPasswordsReachAddresses(t *testing.T) {
	p := config.Passwords{Node: "p/w +@1", Sentinel: "s&=w"}
	for node, want := range map[string]string{
		"h:1":                                   "redis://:p%2Fw%20+%401@h:1",
		"h":                                     "redis://:p%2Fw%20+%401@h",
		"::1":                                   "redis://:p%2Fw%20+%401@[::1]",
		"[::1]:7":                               "redis://:p%2Fw%20+%401@[::1]:7",
		"u@h:1":                                 "redis://u:p%2Fw%20+%401@h:1",
		"u:mine@h:1":                            "u:mine@h:1",
		"redis://u:mine@h:1":                    "redis://u:mine@h:1",
		"redis://u@h:1/2":                       "redis://u:p%2Fw%20+%401@h:1/2",
		"rediss://h:1?server_name=x":            "rediss://:p%2Fw%20+%401@h:1?server_name=x",
		"unix:///run/r.sock?db=1":               "unix://:p%2Fw%20+%401@/run/r.sock?db=1",
		"unix:/run/r.sock":                      "unix://:p%2Fw%20+%401@/run/r.sock",
		"redis+cluster://h:1,g:2?votes=1":       "redis+cluster://:p%2Fw%20+%401@h:1,g:2?votes=1",
		"redis+sentinel://h:1,g:2/n":            "redis+sentinel://:p%2Fw%20+%401@h:1,g:2/n?sentinel_password=s%26%3Dw",
		"redis+sentinel://u@h,g/n?db=1":         "redis+sentinel://u:p%2Fw%20+%401@h,g/n?db=1&sentinel_password=s%26%3Dw",
		"sentinel://:a@h/n?sentinel_password=b": "sentinel://:a@h/n?sentinel_password=b",
	} {
		got := p.Apply(node)
		require.Equal(t, want, got)
		if strings.Contains(node, "://") || node == "h:1" {
			_, err := redlock.ParseNodes(got)
			require.NoError(t, err, node)
		}
		require.Equal(t, node, config.Passwords{}.Apply(node))
	}
	nodes, err := redlock.ParseNodes(p.Apply("unix:/run/r.sock"), p.Apply("u@h:1"))
	require.NoError(t, err)
	for i, user := range []string{"", "u"} {
		opt, _ := nodes[i].Options()
		require.Equal(t, user, opt.Username)
		require.Equal(t, p.Node, opt.Password)
	}
}

func TestPasswordsComeFromVariablesAndFiles(t *testing.T) {
	file := filepath.Join(t.TempDir(), "password")
	require.NoError(t, os.WriteFile(file, []byte("from file\n"), 0o600))
	got, err := config.Variables{
		"REDLOCK_PASSWORD_FILE": file, "REDLOCK_PASSWORD": "x", "REDLOCK_SENTINEL_PASSWORD": "y",
	}.Passwords()
	require.NoError(t, err)
	require.Equal(t, config.Passwords{Node: "from file", NodeFile: file, Sentinel: "y"}, got)
	got, err = config.Variables{"REDLOCK_SENTINEL_PASSWORD_FILE": file}.Passwords()
	require.NoError(t, err)
	require.Equal(t, config.Passwords{Sentinel: "from file", SentinelFile: file}, got)
}

// A password's file is as editors and shells save it, also on Windows.
func TestAPasswordFileIsReadAsItIsSaved(t *testing.T) {
	file := filepath.Join(t.TempDir(), "password")
	for name, text := range map[string]string{
		"plain": "pässword", "line end": "pässword\n", "Windows": "pässword\r\n", "blank line": "pässword\n\n", "spaces": "pässword  \n",
		"mark": "\xef\xbb\xbfpässword\r\n", "UTF-16": "\xff\xfep\x00\xe4\x00s\x00s\x00w\x00o\x00r\x00d\x00\r\x00\n\x00", "UTF-16, big end first": "\xfe\xff\x00p\x00\xe4\x00s\x00s\x00w\x00o\x00r\x00d",
	} {
		require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
		got, err := config.Of([]string{config.NodePassword + config.InFile + "=" + file}).Password(config.NodePassword)
		require.NoError(t, err, name)
		require.Equal(t, "pässword", got, name)
	}
	for _, text := range []string{"p\x00w\x00", "\xff\xfep"} {
		require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
		_, err := config.Of([]string{config.NodePassword + config.InFile + "=" + file}).Password(config.NodePassword)
		require.ErrorContains(t, err, "is no text")
	}
}

func TestHasPassword(t *testing.T) {
	for _, text := range []string{
		"redis://u:p@h:1", "redis://:p@h", "u:p@h:1", ":p@h", "redis://u:p/w@h", "redis+sentinel://h/n?sentinel_password=p",
		"redis+sentinel://h/n?db=1&sentinel_password=p", "--nodes=redis://u:p@h",
	} {
		require.True(t, config.HasPassword(text), text)
	}
	for _, text := range []string{"redis://u@h:1", "h:1", "u@h:1", "[::1]:6379", "redis://[::1]:1", "unix:///a.sock", "redis+sentinel://h/n?sentinel_password="} {
		require.False(t, config.HasPassword(text), text)
	}
}
