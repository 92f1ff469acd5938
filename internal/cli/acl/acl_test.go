package acl

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// Rules fits the channels and commands to the server's version and the client's needs, quotes the prefix, and allows no whole
// category. It refuses a version that is malformed or has no ACLs.
func TestRules(t *testing.T) {
	for version, want := range map[string]struct{ channels, hello bool }{
		"":       {true, false},
		"6.0.16": {false, true},
		"6.2":    {true, true},
		"7.0.15": {true, false},
		"8":      {true, false},

		"valkey 9.0":   {true, false},
		"valkey-9.1.2": {true, false},
	} {
		rules, err := Rules(Need{Version: version, Prefix: "lock:"})
		require.NoError(t, err, version)
		require.Equal(t, want.channels, strings.Contains(rules, "resetchannels &redlock:wake:*"), version)
		require.Equal(t, want.hello, strings.Contains(rules, " +hello"), version)
		require.Contains(t, rules, "resetkeys ~lock:* ~redlock:?:lock:* ~redlock:seal:lock: ~redlock:quarantine:lock: ")
		require.Contains(t, rules, " -@all +time")
		require.NotContains(t, rules, "+@")
		require.NotContains(t, rules, "+select")
	}

	rules, err := Rules(Need{Prefix: `a*"b `, DB: 2, Cluster: true})
	require.NoError(t, err)
	require.Contains(t, rules, `"~{b*}a\\*\"b[^!-~]*"`, "quoted, and the star is no pattern")
	require.Contains(t, rules, "+select")
	require.Contains(t, rules, "+cluster|nodes")
	require.Contains(t, rules, ` "~a\\*\"b[^!-~]*" +asking`, "the plain key of a mutex")

	const tooOld, noVersion = "has no ACLs", "is not a Redis version"
	for version, want := range map[string]string{
		"5.0.7": tooOld, "seven": noVersion, "7.x": noVersion, "valkey x": noVersion, "0.9": noVersion,
		"-1": tooOld, // the dash is skipped, as in valkey-9.1.2
	} {
		_, err := Rules(Need{Version: version})
		require.ErrorContains(t, err, want, version)
	}
}
