package cluster

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestClusterViewReadsWhatServersSay(t *testing.T) {
	v := &mergedView{}
	require.NoError(t, v.learn("10.0.0.1:7000", strings.Join([]string{
		"aaa :7000@17000 myself,master - 0 0 3 connected 0-8191 [93-<-bbb]",
		"bbb 10.0.0.2:7001@17001,host2 master - 0 0 5 connected 8192 8193-16383",
		"ccc 10.0.0.3:7002@17002 slave aaa 0 0 3 connected",
		"ddd :0@0 master,noaddr - 0 0 9 disconnected 0-16383",
		"eee 10.0.0.9:7003@17003 handshake - 0 0 0 connected",
		"nonsense",
	}, "\n")))
	require.Equal(t, BucketOwner{"aaa", "10.0.0.1:7000", 3}, v.Owners[0])
	require.Equal(t, BucketOwner{"bbb", "10.0.0.2:7001", 5}, v.Owners[32])
	require.Equal(t, BucketOwner{"bbb", "10.0.0.2:7001", 5}, v.Owners[63])
	require.False(t, v.hasMajority(), "one of two")
	require.NoError(t, v.learn("10.0.0.3:7002", "ccc 10.0.0.3:7002@17002 myself,master - 0 0 8 connected 0-8191\n"))
	require.Equal(t, "ccc", v.Owners[0].ID, "the higher epoch is right")
	require.Equal(t, []string{"10.0.0.3:7002", "10.0.0.2:7001"}, v.masterAddrs())
	require.False(t, v.hasMajority(), "aaa is no master of the two any more")
	require.NoError(t, v.learn("10.0.0.2:7001", "bbb 10.0.0.2:7001@17001 myself,master - 0 0 5 connected 8192-16383\n"))
	require.True(t, v.hasMajority())
	require.Error(t, v.learn("h:1", "what?"))

	named := &mergedView{useHostnames: true}
	require.NoError(t, named.learn("h:1", "bbb 10.0.0.2:7001@17001,host2 myself,master - 0 0 5 connected 0-16383\n"))
	require.Equal(t, "host2:7001", named.Owners[0].Addr)
}

func TestAMasterWithoutBucketsIsOneOfTheCluster(t *testing.T) {
	v := &mergedView{}
	for range 2 {
		require.NoError(t, v.learn("10.0.0.1:7000", strings.Join([]string{
			"aaa 10.0.0.1:7000@17000 myself,master - 0 0 3 connected 0 2-8191",
			"bbb 10.0.0.2:7000@17000 master - 0 0 4 connected 8192-16383",
			"ccc 10.0.0.3:7000@17000 master - 0 0 5 connected 1",
			"ddd 10.0.0.4:7000@17000 master - 0 0 6 connected",
			"eee 10.0.0.5:7000@17000 master - 0 0 7 connected [93-<-aaa]",
		}, "\n")))
	}
	require.Equal(t, []string{"10.0.0.1:7000", "10.0.0.2:7000", "10.0.0.3:7000"}, v.masterAddrs())
	require.False(t, v.hasMajority())
	require.NoError(t, v.learn("10.0.0.3:7000", "ccc 10.0.0.3:7000@17000 myself,master - 0 0 5 connected 1"))
	require.True(t, v.hasMajority())
}

func TestView_CountsAMasterWithoutAnAddressWhileItHasASlot(t *testing.T) {
	const sender = "aaa h:1@2 myself,master - 0 0 3 connected 0-16379\n"
	const forgotten = "bbb :0@0 master,noaddr - 0 0 5 disconnected "
	const other = "ccc h:3@4 master - 0 0 "
	for name, c := range map[string]struct {
		slots, secondReply string
		masters            int
	}{
		"its slot is no bucket's":       {"16383", "", 2},
		"it has no slot":                {"", "", 1},
		"it only imports a slot":        {"[93-<-aaa]", "", 1},
		"its range is out of bounds":    {"16383-99999999999", "", 2},
		"two replies show it":           {"16383", other + "4 connected\n" + forgotten + "16382", 2},
		"it was replaced":               {"16380-16383", other + "6 connected 16380-16383", 2},
		"two others have its slots":     {"16380-16383", other + "6 connected 16380\nddd h:5@6 master - 0 0 7 connected 16381-16383", 3},
		"its successor has no address":  {"16383", other + "4 connected\nddd :0@0 master,noaddr - 0 0 6 disconnected 16383", 3},
		"it has kept one slot":          {"16380-16383", other + "6 connected 16380 16382-16383", 3},
		"it has replaced the other one": {"16380-16383", other + "4 connected 16380-16383", 3},
	} {
		t.Run(name, func(t *testing.T) {
			var v mergedView
			require.NoError(t, v.learn("h:1", sender+forgotten+c.slots))
			if c.secondReply != "" {
				require.NoError(t, v.learn("h:3", c.secondReply))
			}

			masters, _ := v.countMasters()
			require.Equal(t, c.masters, masters)
			require.Equal(t, c.masters == 1, v.hasMajority())
		})
	}
}

// A look-up asks a bounded number of nodes, so a majority must not need more.
func TestView_CountsOnlyBucketOwnersInAHugeCluster(t *testing.T) {
	const masters = 512
	var text strings.Builder
	for i := range masters {
		fmt.Fprintf(&text, "id%d 10.0.0.1:%d@1 master - 0 0 1 connected %d-%d\n", i, 1+i, i*slotCount/masters, (i+1)*slotCount/masters-1)
	}
	v := &mergedView{}
	require.NoError(t, v.learn("10.0.0.1:1", text.String()))
	require.Equal(t, v.Owners[:], v.mastersWithSlots())
}

func TestOnlyTheOldOwnersReplyShowsThatItGaveUpABucket(t *testing.T) {
	text := func(me, owner string) string {
		line := func(id, slots string) string {
			flags := "master"
			if id == me {
				flags = "myself,master"
			}
			return id + " 10.0.0.1:6379@16379 " + flags + " - 0 0 3 connected" + slots + "\n"
		}
		slots := map[string]string{owner: " 0-16383"}
		return line("old", slots["old"]) + line("new", slots["new"])
	}
	for _, c := range []struct {
		me, owner string
		yields    bool
	}{{"old", "new", true}, {"old", "old", false}, {"new", "new", false}, {"old", "", false}} {
		var v mergedView
		require.NoError(t, v.learn("10.0.0.1:6379", text(c.me, c.owner)))
		require.Equal(t, c.yields, v.hasYielded(7, "old"), "%+v", c)
	}
}

func TestView_FillsAMissingPortFromTheQueriedNode(t *testing.T) {
	var v mergedView
	require.NoError(t, v.learn("h:6380", "aaa 10.0.0.1:0@16379 master - 0 0 3 connected 0-16383"))
	require.Equal(t, "10.0.0.1:6380", v.Owners[0].Addr)
}

func TestAFailedMemberYieldsItsAddress(t *testing.T) {
	failed := "aaa 10.0.0.1:1@2,a master,fail - 0 0 3 disconnected\n"
	successor := "bbb 10.0.0.1:1@2,b master - 0 0 4 connected 0-16383\n"
	for _, text := range []string{failed + successor, successor + failed} {
		var v mergedView
		require.NoError(t, v.learn("h:1", text))
		require.Equal(t, route{id: "bbb", addrs: [2]string{"10.0.0.1:1", "b:1"}}, v.routes["10.0.0.1:1"])
	}
}

func TestAReplicaThatOneReplyListsAsAMasterIsNotCounted(t *testing.T) {
	var v mergedView
	require.NoError(t, v.learn("h:1", "bbb h:2@3 slave aaa 0 0 3 connected\nccc h:3@4 slave aaa 0 0 3 connected"))
	require.Equal(t, 2, v.countReplicas("aaa"))
	require.NoError(t, v.learn("h:4", "bbb h:2@3 master - 0 0 4 connected\nccc h:3@4 slave aaa 0 0 5 connected"))
	require.Equal(t, 1, v.countReplicas("aaa"))
}
