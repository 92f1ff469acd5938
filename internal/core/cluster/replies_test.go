package cluster

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/locate"
)

func TestANewClientTakesNoClusterFromALearnedAddress(t *testing.T) {
	c := &Cluster{Addrs: []string{"configured:1"}}
	r := &replies{cluster: c, search: new(locate.Home).NewSearch(c.Addrs)}

	require.ErrorIs(t, r.learn("learned:1", "aaa 10.0.0.1:1@2 myself,master - 0 0 3 connected 0-16383"), errOtherCluster)
	require.False(t, r.view().hasMajority())
}
