package cluster

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCandidates_IncludeTheConfiguredHostsOnlyIfThePortTellsTheMemberApart(t *testing.T) {
	const member = "10.0.0.1:7001"
	alone := []string{member}
	balanced := []string{member, "front:7001"}
	for name, c := range map[string]struct {
		others      []string // the address and the flags of each
		given, want []string
	}{
		"each has its port":          {[]string{"10.0.0.2:7002 master"}, []string{"front:7002"}, balanced},
		"all ports are listed":       {[]string{"10.0.0.2:7002 master"}, []string{"front:7001", "front:7002"}, balanced},
		"a tunnel on loopback":       {[]string{"10.0.0.2:7002 master"}, []string{"localhost:7002"}, []string{member, "localhost:7001"}},
		"a failed one had the port":  {[]string{"10.0.0.2:7002 master", "10.0.0.3:7001 master,fail"}, []string{"front:7002"}, balanced},
		"the others seem to be down": {[]string{"10.0.0.2:7002 master,fail?"}, []string{"front:7002"}, balanced},
		"all have one port":          {[]string{"10.0.0.2:7001 master"}, []string{"front:7001"}, alone},
		"one port, and a failure":    {[]string{"10.0.0.2:7001 master,fail"}, []string{"front:7001"}, alone},
		"each host has two ports":    {[]string{"10.0.0.1:7002 slave", "10.0.0.2:7001 master", "10.0.0.2:7002 slave"}, []string{"front:7001"}, alone},
		"all are on the given host":  {[]string{"10.0.0.1:7002 master"}, []string{"10.0.0.1:7002"}, alone},
		"there is no other member":   {nil, []string{"front:7001"}, alone},
	} {
		t.Run(name, func(t *testing.T) {
			lines := []string{"aaa " + member + " master - 0 0 1 connected 0-16383"}
			for i, other := range c.others {
				lines = append(lines, fmt.Sprintf("id%d %s - 0 0 1 connected", i, other))
			}
			var v mergedView
			require.NoError(t, v.learn(c.given[0], strings.Join(lines, "\n")))

			var r routes
			r.learn(&v)
			require.Equal(t, candidates{id: "aaa", addrs: c.want}, r.candidates(member, c.given))
		})
	}
}
