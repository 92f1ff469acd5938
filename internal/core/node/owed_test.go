package node

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOwedDeletesAreBoundedAndOnePerToken(t *testing.T) {
	var g owedDeletes
	for i := range maxOwed + 2 {
		g.add(owedDelete{Token: fmt.Sprint(i)})
		g.add(owedDelete{Token: fmt.Sprint(i), Key: "again"})
	}
	require.Len(t, g.of, maxOwed, "the oldest make room")
	require.Nil(t, g.of["1"])
	g.cancel("2")
	g.cancel("2")
	g.add(owedDelete{Token: "2", Key: "new"})
	require.Len(t, g.of, maxOwed)
	require.Equal(t, "3", g.take().Token, "2 was struck, and is the newest now")
	var last *owedDelete
	for d := g.take(); d != nil; d = g.take() {
		require.NotEqual(t, "again", d.Key, "a token owes once")
		last = d
	}
	require.Equal(t, "new", last.Key)
}
