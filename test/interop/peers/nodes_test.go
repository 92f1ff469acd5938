package main

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// A list gives one node for each server, endpoint, Cluster or Sentinel group. The addresses of a Cluster or a group stay
// together.
func TestParseNodes(t *testing.T) {
	for list, want := range map[string][]node{
		"a:1,b:2":                         {{addrs: []string{"a:1"}}, {addrs: []string{"b:2"}}},
		"redis+endpoint://a:1":            {{addrs: []string{"a:1"}}},
		"redis+cluster://a:1,b:2?votes=3": {{addrs: []string{"a:1", "b:2"}, cluster: true}},
		"redis+sentinel://a:1,b:2/one,redis+sentinel://c:3/two": {
			{addrs: []string{"a:1", "b:2"}, group: "one"}, {addrs: []string{"c:3"}, group: "two"},
		},
	} {
		got, err := parseNodes(list)
		require.NoError(t, err, list)
		require.Equal(t, want, got, list)
	}
}

func TestParseNodesRejectsBadInput(t *testing.T) {
	for _, list := range []string{"", "redis+other://a:1"} {
		_, err := parseNodes(list)
		require.Error(t, err, list)
	}
}
