package diag

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestGroupByCause(t *testing.T) {
	const cluster, other = "redis+cluster://a:1,b:1?votes=3", "redis+cluster://c:1?votes=3"
	for name, c := range map[string]struct {
		reports []Report
		want    []string
	}{
		"other causes": {
			[]Report{{"a", "OOM"}, {"b", "LOADING"}, {"c", "OOM"}},
			[]string{"a, c: OOM", "b: LOADING"},
		},
		"two connections to one server": {
			[]Report{{"a", "read tcp 10.0.0.9:40824->10.0.0.1:6379: read: reset"}, {"b", "read tcp 10.0.0.9:40826->10.0.0.1:6379: read: reset"}},
			[]string{"a, b: read tcp 10.0.0.1:6379: read: reset"},
		},
		"two servers": {
			[]Report{{"a", "dial tcp [::1]:1: connect: refused"}, {"b", "dial tcp 10.0.0.2:1: connect: refused"}, {"c", "dial tcp [::1]:1: connect: refused"}},
			[]string{"a, b, c: dial tcp: connect: refused"},
		},
		"two sockets": {
			[]Report{{"a", "read unix @->/run/a: reset"}, {"b", "read unix ->/run/b: reset"}},
			[]string{"a, b: read unix: reset"},
		},
		"two names": {
			[]Report{{"a", "dial tcp: lookup a on 10.0.0.53:53: no such host"}, {"b", "dial tcp: lookup b on 10.0.0.53:53: no such host"}},
			[]string{"a, b: dial tcp: lookup on 10.0.0.53:53: no such host"},
		},
		"the votes of two Clusters": {
			[]Report{{cluster + "#1", "down"}, {cluster + "#2 bucket 36", "down"}, {other + "#3", "down"}},
			[]string{cluster + "#1, #2 bucket 36, " + other + "#3: down"},
		},
		"one node twice": {
			[]Report{{"a", "down"}, {"a", "down"}},
			[]string{"a: down"},
		},
	} {
		var got []string
		for _, g := range GroupByCause(c.reports) {
			got = append(got, g.Names()+": "+g.Text)
		}

		require.Equal(t, c.want, got, name)
	}
}
