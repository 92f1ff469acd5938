package node

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestLedger(t *testing.T) {
	var g Ledger
	for i := range MaxOwed + 2 {
		g.Add(OwedDelete{Token: fmt.Sprint(i)})
		g.Add(OwedDelete{Token: fmt.Sprint(i), Key: "again"})
	}
	require.Equal(t, MaxOwed, g.Owed(), "the oldest make room")
	require.Nil(t, g.Of["1"])
	g.Strike("2")
	g.Strike("2")
	g.Add(OwedDelete{Token: "2", Key: "new"})
	require.Equal(t, MaxOwed, g.Owed())
	require.Equal(t, "3", g.Take().Token, "2 was struck, and is the newest now")
	var last *OwedDelete
	for d := g.Take(); d != nil; d = g.Take() {
		require.NotEqual(t, "again", d.Key, "a token owes once")
		last = d
	}
	require.Equal(t, "new", last.Key)
}
