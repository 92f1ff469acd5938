package pods

import (
	"net"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/testing/testmain"
)

func TestAPodReturnsWithItsDataBehindAStaleName(t *testing.T) {
	testmain.Long(t)
	Isolate(t, func() {
		n := NewNetwork(t)
		n.UseTLS()
		d := n.StartPrimary("app")
		primary, oldIP := d.Pods[0], d.Pods[0].IP
		requireNameLeadsTo := func(ip string) {
			found, err := net.DefaultResolver.LookupHost(t.Context(), primary.Name)
			require.NoError(t, err)
			require.Equal(t, []string{ip}, found)
		}
		require.False(t, net.ParseIP(oldIP).IsLoopback())
		primary.Tell("set", "orders", 1)

		n.FreezeNames(primary.Name)
		primary.Stop()
		primary.StartAt(n.NewIP())
		d.Settle() // the replica has followed the name
		requireNameLeadsTo(oldIP)

		n.RefreshNames()
		requireNameLeadsTo(primary.IP)
		require.Equal(t, "1", primary.Server.Get(t.Context(), "orders").Val())
	})
}
