package nodes_test

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/redistest"
)

// This file has the servers of client_options_test.go, and asks them where a connection has arrived.

type topology string

const (
	serverTopology  topology = "server"
	groupTopology   topology = "group"
	clusterTopology topology = "Cluster"
)

// The users that every server has besides default, which is on, so that a lock without a login goes unnoticed but for
// the comparison.
const (
	appUser       = "app"
	appPassword   = "secret"
	otherUser     = "other"
	otherPassword = "different"
	openUser      = "open" // has nopass
)

// clientTarget is a server, a Sentinel group or a Cluster.
type clientTarget struct {
	name  string
	addrs []string // that a client is given
}

// targetPair is the deployment that a client is given, and a twin to which an option may lead it.
type targetPair struct{ given, twin clientTarget }

// place is what a server shows of a connection.
type place struct{ Deployment, DB, User string }

// sighting is the connection on which a master first got a lock's name.
type sighting struct {
	master *redis.Client
	addr   string
}

type clientStage struct {
	pairs        map[topology]targetPair
	deploymentOf map[string]string // by the address of a server
	sightings    sync.Map          // by the name of a lock
	locks        atomic.Int64
	compared     atomic.Int64 // locks whose place was compared
}

func newClientStage(t *testing.T) *clientStage {
	s := &clientStage{pairs: make(map[topology]targetPair), deploymentOf: make(map[string]string)}
	for _, on := range []topology{serverTopology, groupTopology, clusterTopology} {
		s.pairs[on] = targetPair{s.start(t, on, "the given "), s.start(t, on, "the twin ")}
	}
	return s
}

// start starts a deployment, which an operator prepares in every database that a case may select.
func (s *clientStage) start(t *testing.T, on topology, which string) clientTarget {
	target := clientTarget{name: which + string(on)}
	var servers, sentinels []*redisproc.Server // the master is the first of servers
	var urls []string
	switch on {
	case serverTopology:
		servers = redistest.Start(t, 1, redisproc.Options{})
		target.addrs = []string{servers[0].Addr()}
		urls = []string{"redis://%s/0", "redis://%s/2"}
	case groupTopology:
		g := locktest.StartGroup(t)
		require.NoError(t, g.Calm(t.Context()))
		servers, sentinels = g.Servers(), g.Sentinels
		target.addrs = g.Addrs()
		urls = []string{"redis+sentinel://%s/main?db=0", "redis+sentinel://%s/main?db=2"}
	case clusterTopology:
		c := locktest.StartCluster(t, 1, 1)
		require.NoError(t, c.Calm(t.Context()))
		servers = c.Servers()
		target.addrs = []string{c.Masters[0].Addr()}
		urls = []string{"redis+cluster://%s?votes=1", "redis+cluster://%s?votes=3"}
	}

	// go-redis runs OnConnect on the sentinels too.
	for user, password := range map[string]string{appUser: ">" + appPassword, otherUser: ">" + otherPassword, openUser: "nopass"} {
		addUser(t, user, password, slices.Concat(servers, sentinels)...)
	}
	for _, url := range urls {
		nodes, err := redlock.ParseNodes(fmt.Sprintf(url, strings.Join(target.addrs, ",")))
		require.NoError(t, err)
		require.NoError(t, locktest.OverRealGroup(t, nodes, silently, redlock.WithKeyPrefix(prefixFor(nodes))).InitForce(t.Context()))
	}

	for _, server := range servers {
		s.deploymentOf[server.Addr()] = target.name
	}
	s.monitor(t, servers[0])
	return target
}

// addUser adds a user with all rights. password is a rule of ACL SETUSER.
func addUser(t *testing.T, user, password string, servers ...*redisproc.Server) {
	for _, s := range servers {
		require.NoError(t, redistest.Admin(t, s).Do(t.Context(), "acl", "setuser", user, "on", password, "~*", "&*", "+@all").Err())
	}
}

// prefixFor returns a key prefix for each number of votes, since a seal has that number.
func prefixFor(nodes []redlock.Node) string { return fmt.Sprintf("votes%d:", len(nodes)) }

func (s *clientStage) newLockName() string { return fmt.Sprint("job-", s.locks.Add(1)) }

// monitoredLock matches a line of MONITOR with a client's address and the name of a lock.
var monitoredLock = regexp.MustCompile(`^\S+ \[\d+ ([\d.:]+)\] .*:(job-\d+)"`)

// monitor records the sightings on a master.
func (s *clientStage) monitor(t *testing.T, master *redisproc.Server) {
	conn, err := net.Dial("tcp", master.Addr())
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	fmt.Fprint(conn, "MONITOR\r\n")
	lines := bufio.NewReader(conn)
	reply, _ := lines.ReadString('\n')
	require.Equal(t, "+OK\r\n", reply)

	admin := redistest.Admin(t, master)
	go func() {
		for {
			line, err := lines.ReadString('\n')
			if err != nil {
				return
			}
			if strings.Contains(line, ":job-") { // spares the pattern most lines
				if m := monitoredLock.FindStringSubmatch(line); m != nil {
					s.sightings.LoadOrStore(m[2], sighting{admin, m[1]})
				}
			}
		}
	}()
}

// placeOfClient returns the place of the application's connection.
func (s *clientStage) placeOfClient(ctx context.Context, client redis.UniversalClient) (place, error) {
	info, err := client.Do(ctx, "client", "info").Text()
	return s.parsePlace(info), err
}

// placeOfLock returns the place of the connection that has acquired the lock.
func (s *clientStage) placeOfLock(t *testing.T, name string) place {
	var seen sighting
	require.Eventually(t, func() bool {
		found, ok := s.sightings.Load(name)
		seen, _ = found.(sighting)
		return ok
	}, redisproc.Patience, 5*time.Millisecond, "no master has seen the lock")

	list, err := seen.master.ClientList(t.Context()).Result()
	require.NoError(t, err)
	_, rest, found := strings.Cut(list, " addr="+seen.addr+" ")
	require.True(t, found, "the lock's connection has ended")
	line, _, _ := strings.Cut(rest, "\n")
	return s.parsePlace(line)
}

// parsePlace reads a line of CLIENT LIST.
func (s *clientStage) parsePlace(line string) place {
	fields := make(map[string]string)
	for word := range strings.FieldsSeq(line) {
		name, value, _ := strings.Cut(word, "=")
		fields[name] = value
	}
	return place{s.deploymentOf[fields["laddr"]], fields["db"], fields["user"]}
}
