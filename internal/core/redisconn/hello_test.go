package redisconn

import (
	"net"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/testing/redistest"
)

// longestSilence returns the largest lag in INFO, and leaves out replicas that still receive or load their data.
func TestSilenceOfReplicas(t *testing.T) {
	for name, c := range map[string]struct {
		info string
		want time.Duration
	}{
		"none":           {"role:master\r\nconnected_slaves:0\r\n", 0},
		"in sync":        {"slave0:ip=10.0.0.2,port=6379,state=online,offset=170,lag=1\r\nrepl_backlog_first_byte_offset:99\r\n", time.Second},
		"one of two":     {"slave0:ip=a,port=1,state=online,offset=170,lag=0\r\nslave1:ip=b,port=1,state=online,offset=170,lag=9,type=replica\r\n", 9 * time.Second},
		"loads its data": {"slave0:ip=a,port=1,state=online,offset=0,lag=44\r\nrepl_backlog_first_byte_offset:99\r\n", 0},
		"is sent it":     {"slave0:ip=a,port=1,state=send_bulk,offset=0,lag=44\r\nrepl_backlog_first_byte_offset:1\r\n", 0},
		"the first ever": {"slave0:ip=a,port=1,state=online,offset=0,lag=44\r\nrepl_backlog_first_byte_offset:1\r\n", 44 * time.Second},
		"no number":      {"slave0:ip=a,state=online,offset=5,lag=-1\r\nslave1:nonsense\r\n", 0},
	} {
		require.Equal(t, c.want, longestSilence(infoText(c.info)), name)
	}
}

// What servers say in INFO server, of versions that are not at hand. The mode decides
// whether a server may vote at all: Valkey has another name for it.
func TestHelloReadsTheServersMode_OnEachVersion(t *testing.T) {
	const rest = "os:Linux 6.1.0 x86_64\nrun_id:4ed6032a97b67e844ed6032a97b67e844ed6032a\nuptime_in_seconds:42\n"
	for name, c := range map[string]struct{ info, version, kind, mode string }{
		"5.0":             {"# Server\nredis_version:5.0.14\nredis_mode:standalone\n", "5.0.14", "", "standalone"},
		"6.0":             {"# Server\nredis_version:6.0.16\nredis_mode:standalone\n", "6.0.16", "", "standalone"},
		"6.2":             {"# Server\nredis_version:6.2.14\nredis_mode:standalone\n", "6.2.14", "", "standalone"},
		"7.2":             {"# Server\nredis_version:7.2.5\nredis_mode:cluster\n", "7.2.5", "", "cluster"},
		"8.0":             {"# Server\nredis_version:8.0.2\nredis_mode:sentinel\n", "8.0.2", "", "sentinel"},
		"Valkey":          {"# Server\nredis_version:7.2.4\nserver_name:valkey\nvalkey_version:8.0.1\nserver_mode:standalone\n", "7.2.4", "valkey 8.0.1", "standalone"},
		"Valkey, member":  {"# Server\nredis_version:7.2.4\nserver_name:valkey\nvalkey_version:8.1.0\nserver_mode:cluster\n", "7.2.4", "valkey 8.1.0", "cluster"},
		"Valkey, guard":   {"# Server\nredis_version:7.2.4\nserver_name:valkey\nvalkey_version:8.1.0\nserver_mode:sentinel\n", "7.2.4", "valkey 8.1.0", "sentinel"},
		"Valkey, compat":  {"# Server\nredis_version:7.2.4\nserver_name:valkey\nvalkey_version:9.0.0\nredis_mode:cluster\n", "7.2.4", "valkey 9.0.0", "cluster"},
		"Valkey alone":    {"# Server\nserver_name:valkey\nvalkey_version:9.0.0\nserver_mode:cluster\n", "9.0.0", "valkey 9.0.0", "cluster"},
		"says little":     {"# Server\n", "", "", ""},
		"another old one": {"# Server\nredis_version:5.0.0\nserver_name:other\nother_version:1.2\n", "5.0.0", "other 1.2", ""},
	} {
		f := &backend.Facts{}
		readServer(infoText(strings.ReplaceAll(c.info+rest, "\n", "\r\n")), f)
		require.Equal(t, c.version, f.Version, name)
		require.Equal(t, c.kind, f.Kind, name)
		require.Equal(t, c.mode, f.Mode, name)
		require.Equal(t, int64(42), f.UptimeSecond, name)
	}
}

// The connection that a Cluster's buckets share has no seal, and its user may have no right to any key but theirs.
func TestAHelloWithoutASealKeyTouchesNoKey(t *testing.T) {
	s := redistest.Start(t, 1, redisproc.Options{})[0]
	admin := redistest.Admin(t, s)
	for rule, want := range map[string]backend.Code{"+eval": backend.OK, "-eval": backend.Error, "-evalsha": backend.Error} {
		require.NoError(t, admin.Do(t.Context(), "acl", "setuser", "app", "reset", "on", ">hunter2", "+@all", rule).Err())
		conn, err := New(&redis.Options{Addr: s.Addr(), Username: "app", Password: "hunter2"}).Dial(t.Context(), 5*time.Second)
		require.NoError(t, err)
		r := redistest.Do(t, conn, backend.Call{Op: backend.Hello}, backend.Call{Op: backend.Identify})
		conn.Close()
		require.Equal(t, []backend.Code{want, backend.OK}, redistest.Codes(r), "%s: %v", rule, r[0].Err)
		if want == backend.OK {
			require.True(t, r[0].Master)
			require.Equal(t, r[1].Facts.RunID, r[0].Facts.RunID)
			require.Empty(t, r[0].Seal)
		}
	}
}

// A master that had a backlog shows a former id when it is back from its snapshot, as a promoted replica does.
func TestARestartIsNoPromotion(t *testing.T) {
	for bytesRead, promoted := range map[string]bool{"total_net_repl_input_bytes:0\r\n": false, "total_net_repl_input_bytes:204\r\n": true, "": true} {
		var said [helloReplies]value
		said[6].text = []byte("role:master\r\nmaster_replid2:4ed6032a\r\n")
		said[7].text = []byte(bytesRead)
		var r backend.Reply
		readGreeting(said, false, &r)
		require.Equal(t, promoted, r.Facts.Promoted, bytesRead)
	}
}

func TestALostReplicaShowsInINFO(t *testing.T) {
	const one = "connected_slaves:1\nslave0:state=online,offset=9,lag="
	for info, lost := range map[string]bool{
		"":                                   true,
		"sync_full:0":                        false,
		"sync_full:1":                        true,
		"sync_full:0\nrepl_backlog_active:1": true,
		one + "1\nsync_full:1":               false,
		one + "1\nsync_full:0\nsync_partial_ok:1": false,
		one + "1\nsync_full:1\nsync_partial_ok:1": true,
		one + "1\nsync_full:2":                    true,
		one + "5\nsync_full:1":                    true,
	} {
		require.Equal(t, lost, hasLostReplica(infoText(info), infoText(info)), info)
	}
}

func TestLostReplica_AllowsForASecondChannel(t *testing.T) {
	const (
		valkey = "connected_slaves:1\nslave0:state=online,offset=9,lag=0,type=replica\n"
		redis8 = "connected_slaves:1\nslave0:state=online,offset=9,lag=0\n"

		loading = "connected_slaves:2\nslave0:state=send_bulk,type=rdb-channel\nslave1:state=bg_transfer,type=main-channel\n"
		waiting = "connected_slaves:1\nslave0:state=wait_bgsave,offset=0,lag=0\n"
	)
	for name, c := range map[string]struct {
		info string
		lost bool
	}{
		"one synchronization on two channels":    {valkey + "sync_full:1\nsync_partial_ok:1", false},
		"one synchronization on one channel":     {valkey + "sync_full:1\nsync_partial_ok:0", false},
		"a second full synchronization":          {valkey + "sync_full:2\nsync_partial_ok:1", true},
		"a replica that began with a snapshot":   {valkey + "sync_full:1\nsync_partial_ok:2", true},
		"the first link may have been partial":   {valkey + "sync_full:1\nsync_partial_ok:1\nmaster_replid2:4ed6032a", true},
		"Redis counts no synchronization twice":  {redis8 + "sync_full:1\nsync_partial_ok:1", true},
		"a returning replica has two links":      {loading + "sync_full:2\nsync_partial_ok:2", true},
		"a returning replica is not counted yet": {waiting + "sync_full:1\nsync_partial_ok:0", true},
	} {
		t.Run(name, func(t *testing.T) {
			require.Equal(t, c.lost, hasLostReplica(infoText(c.info), infoText(c.info)))
		})
	}
}

func TestLostReplica_ShowsOnlyAfterAPromotion_OnEachVersion(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 2, redisproc.Options{Args: []string{"--repl-diskless-sync", "yes", "--repl-diskless-sync-delay", "0"}})
	master := redistest.Admin(t, servers[0])
	replica := redistest.Admin(t, servers[1])
	for _, admin := range []*redis.Client{master, replica} {
		_ = admin.ConfigSet(t.Context(), "dual-channel-replication-enabled", "yes") // only Valkey has it; Redis 8 uses two by default
	}

	conn, err := New(&redis.Options{Addr: servers[0].Addr()}).Dial(t.Context(), 5*time.Second)
	require.NoError(t, err)
	defer conn.Close()
	hasLost := func() bool { return redistest.Do(t, conn, backend.Call{Op: backend.Hello})[0].Facts.LostReplica }

	follow := func() {
		host, port, _ := net.SplitHostPort(servers[0].Addr())
		require.NoError(t, replica.Do(t.Context(), "replicaof", host, port).Err())
		require.Eventually(t, func() bool {
			isUp := redistest.Info(replica.Info(t.Context(), "replication").Val(), "master_link_status") == "up"
			links := master.Info(t.Context(), "replication").Val()
			return isUp && redistest.Info(links, "connected_slaves") == "1" && strings.Contains(links, "state=online")
		}, redisproc.Patience, 10*time.Millisecond)
	}

	follow()
	require.False(t, hasLost())

	require.NoError(t, replica.Do(t.Context(), "replicaof", "no", "one").Err())
	follow()
	require.True(t, hasLost())
}
