package config_test

import (
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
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
		"a:1\nb:2\r\n\r\n  c,\n":                               {"a:1", "b:2", "c"},
		",redis://a,\n,redis://b , c:1 ,d":                     {"", "redis://a", "", "redis://b", "c:1", "d"},
		"redis://a,b:1\nu:p@c,\nu:p@d":                         {"redis://a", "b:1", "u:p@c", "u:p@d"},
		"REDIS://a,Rediss://:p,w@b":                            {"REDIS://a", "Rediss://:p,w@b"},
		"sentinel://a,\n  b/n\nsentinel://c,d/n":               {"sentinel://a,\n  b/n", "sentinel://c,d/n"},
		"cluster://a,b\nc:1":                                   {"cluster://a,b", "c:1"},
		"redis://u:123\n@h":                                    {"redis://u:123\n@h"},
		"sentinel://a/n?sentinel_password=p\n&db=1":            {"sentinel://a/n?sentinel_password=p\n&db=1"},
		"redis://a:1\nb\nredis://[::1]:2\nc\nredis://d:1/2\ne": {"redis://a:1", "b", "redis://[::1]:2", "c", "redis://d:1/2", "e"},
		" \n":                                          nil,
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

func TestNodeList_AnEmptyEntryIsRefused(t *testing.T) {
	for _, lists := range [][]string{
		{"a:1,,"}, {",a:1"}, {"a:1, ,b:1"}, {"a:1,\n,\nb:1"}, {","}, {"a:1", ""},
		{"redis://a:1,,"}, {"redis://a/1,,b:1"}, {"unix:///a.sock,,unix:///b.sock"}, {"sentinel://a/m,,sentinel://b/m"}, {"cluster://a,,"},
	} {
		for _, passwords := range []config.Passwords{{}, {Node: "p"}, {Node: "p", NodeFile: os.DevNull}} {
			_, err := redlock.ParseNodes(passwords.URLs(lists...)...)
			require.ErrorContains(t, err, "has no host", "%q", lists)
		}
	}
}

func FuzzSplit(f *testing.F) {
	for _, s := range []string{"a:1,b:2", "redis://u:p,w@h:1,h2:2", "redis+sentinel://a:1,b:2/n,c:1", ",,", "", "a\r\n b,\n", "REDIS://:p\n@a,REDIS://b", "cluster://a,\nb\n,c",
		"redis+sentinel://a,b/n/1,c", "redis:///run/a.sock/1,b:2"} {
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

// FuzzListLayout writes addresses into a list in any layout: they come out as they went in, each with its password.
func FuzzListLayout(f *testing.F) {
	addresses := []string{
		"redis://h:1", "REDIS://:p,w@h/1", "Rediss://u:p@h?server_name=x", "VALKEY://h", "VALKEYS://h", "UNIX:///a,b.sock", "REDIS+ENDPOINT://h",
		"REDIS+SENTINEL://a,b:2/n", "Sentinel://a,\r\n\tb/n?SENTINEL_USERNAME=u", "rediss+sentinel://a/n?sentinel_password=p,w",
		"REDIS+CLUSTER://:p@a:1,b:2", "cluster://a,\n  b?votes=1",
		"h", "h:1/2", "[::1]:7", "u:p,w@h:1", "UNIX:/a.sock", // without a scheme
	}
	separators := []string{"\n", "\r\n", "\r", "\n\n  ", " \t\r\n\t", ",", ", ", ",\n", " ,\r\n\r\n  ", "\n, "}
	const lineEnds = 5 // the separators without a comma come first

	seeded := rand.NewChaCha8([32]byte{})
	for i := range 300 {
		choices := make([]byte, 2+i%12)
		_, _ = seeded.Read(choices)
		f.Add(choices)
	}

	f.Fuzz(func(t *testing.T, choices []byte) {
		var want []string
		list := ""
		for ; len(choices) > 1; choices = choices[2:] {
			address := addresses[int(choices[0])%len(addresses)]
			separator := int(choices[1]) % len(separators)
			if !strings.Contains(address, "://") {
				separator %= lineEnds // behind a comma it may be one more host, or a piece of a password
			}
			if list != "" {
				list += separators[separator]
			}
			want = append(want, address)
			list += address
		}

		if list == "" {
			return
		}
		for _, end := range separators {
			require.Equal(t, want, config.Split(list+end), "%q", list+end)
		}
		if slices.ContainsFunc(want, config.HasPassword) {
			require.True(t, config.HasPassword(list), "%q", list)
		}
	})
}

// A URL whose scheme is in capitals is split, given its passwords and parsed like one in lower case.
func TestSchemesInCapitals(t *testing.T) {
	vars := config.Variables{config.NodePassword: "p", config.SentinelPassword: "s"}
	urls, err := vars.URLs("REDIS+SENTINEL://a,b/n,REDIS+CLUSTER://a,b\nUNIX:/a.sock")
	require.NoError(t, err)

	var got [3]config.Address
	for i := range got {
		got[i], err = config.Parse(urls[i])
		require.NoError(t, err)
	}
	require.Equal(t, []string{"p", "s", "p", "p"}, []string{got[0].Group.Password, got[0].Group.SentinelPassword, got[1].Cluster.Password, got[2].Server.Password})

	socket, err := config.Parse("UNIX:/a.sock")
	require.NoError(t, err)
	require.Equal(t, "/a.sock", socket.Server.Addr)
}

func TestALineBreakInAnAddressIsNamed(t *testing.T) {
	for _, list := range []string{
		"redis://u:54321\n@h", "cluster://:54321\r\n@a,b", "sentinel://a/n?sentinel_password=54321\n&db=1",
		"redis://u:1a\n54321+\nb@h", "redis://:1\r\n54321+\r\nb@h:1\nredis://g",
	} {
		_, err := redlock.ParseNodes(config.Split(list)...)
		require.ErrorContains(t, err, "has a line break")
		require.NotContains(t, err.Error(), "54321")
	}
}

func TestValuesLoseQuotesAndLineBreaks(t *testing.T) {
	t.Chdir(t.TempDir())
	save(t, "file", []byte("p"))
	vars := config.Variables{"REDLOCK_NODES": "\ufeffa\r\nb\r\n", "REDLOCK_PASSWORD_FILE": "\"file\"\r", config.SentinelPassword: "\"s\"\n"}
	list, err := vars.Value("nodes")
	require.NoError(t, err)
	require.Equal(t, "a\r\nb", list)

	got, err := vars.Passwords()
	require.NoError(t, err)
	require.Equal(t, "p", got.Node)
	require.Equal(t, "file", filepath.Base(got.NodeFile))
	require.Equal(t, "\"s\"\n", got.Sentinel, "a password may have such characters")
}

// Apply puts the passwords, escaped, into each form of address that lacks them, and keeps those that an address has.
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
		require.ErrorContains(t, err, "is not text")
	}

	require.NoError(t, os.WriteFile(file, []byte("p\ufffdw"), 0o600))
	got, err := config.Of([]string{config.NodePassword + config.InFile + "=" + file}).Password(config.NodePassword)
	require.NoError(t, err)
	require.Equal(t, "p\ufffdw", got, "in UTF-8 it is a character like any other")
}

func TestHasPassword(t *testing.T) {
	for _, text := range []string{
		"redis://u:p@h:1", "redis://:p@h", "u:p@h:1", ":p@h", "redis://u:p/w@h", "redis+sentinel://h/n?sentinel_password=p",
		"redis+sentinel://h/n?db=1&sentinel_password=p", "--nodes=redis://u:p@h", "u:p@h\nREDIS://g", "redis://u:p,h:1,w@h",
	} {
		require.True(t, config.HasPassword(text), text)
	}
	for _, text := range []string{"redis://u@h:1", "h:1", "u@h:1", "[::1]:6379", "redis://[::1]:1", "unix:///a.sock", "redis+sentinel://h/n?sentinel_password="} {
		require.False(t, config.HasPassword(text), text)
	}
}
