package deploy

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/faultproxy"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/pods"
	"github.com/redlock-go/redlock/internal/testing/posix"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// This file runs kubernetes/prestop.sh on groups with host names.

// hookLimit leaves the server some of a pod's default grace period of 30 s.
const hookLimit = 27 * time.Second

// container is what the hook finds in a small image: BusyBox, one client, and the ConfigMap.
type container struct {
	t         *testing.T
	bin, hook string
}

func newContainer(t *testing.T, client string) *container {
	t.Helper()
	bin, configMap := t.TempDir(), t.TempDir()
	require.NoError(t, exec.CommandContext(t.Context(), testmain.NeedProgram(t, "busybox"), "--install", "-s", bin).Run())
	require.NoError(t, os.Symlink(testmain.NeedProgram(t, "redis-cli"), filepath.Join(bin, client)))
	for _, file := range []string{"kubernetes/prestop.sh", "sentinel/planned-failover.sh"} {
		require.NoError(t, os.WriteFile(filepath.Join(configMap, filepath.Base(file)), []byte(read(t, file)), 0o400))
	}
	return &container{t, bin, filepath.Join(configMap, "prestop.sh")}
}

// runHook requires that the hook ends in time and with this exit code, and returns its output.
func (c *container) runHook(code int, args []string, env ...string) string {
	c.t.Helper()
	cmd := exec.CommandContext(c.t.Context(), filepath.Join(c.bin, "sh"), append([]string{c.hook}, args...)...)
	cmd.Env = append([]string{"PATH=" + c.bin}, env...)
	began := time.Now()
	out, _ := cmd.CombinedOutput()

	require.Equal(c.t, code, cmd.ProcessState.ExitCode(), "%s", out)
	require.Less(c.t, time.Since(began), hookLimit, "%s", out)
	c.t.Log("the hook took", time.Since(began))
	return string(out)
}

// in returns the hook's arguments in this pod.
func in(pod *pods.Pod) []string {
	return []string{pod.IP, pods.ServerPort, pods.SentinelPort, pods.GroupName}
}

// chart is a group of pods that have the hook.
type chart struct {
	*pods.Group
	*container
}

func withChart(t *testing.T, body func(*chart)) {
	t.Helper()
	pods.Isolate(t, func() {
		group := pods.Start(t, "min-replicas-to-write 1")
		body(&chart{group, newContainer(t, "redis-cli")})
	})
}

// terminate stops a pod as the kubelet does: the sentinel at once, and the server after its hook.
func (c *chart) terminate(pod *pods.Pod, env ...string) {
	c.t.Helper()
	pod.Sentinel.Stop()
	c.runHook(0, in(pod), env...)
	pod.Server.Stop()
}

func (c *chart) startLoad() *lockLoad {
	group := redlock.Sentinel(c.Options())
	require.NoError(c.t, locktest.OverRealGroup(c.t, []redlock.Node{group}, locktest.NoLog).InitForce(c.t.Context()))
	return startLoad(c.t, group)
}

// startWriter writes to the master until its first error. The result requires that another master has every acknowledged
// write, and returns the time of that error.
func (c *chart) startWriter() (requireKept func() time.Time) {
	t, old := c.t, c.Master()
	app := redis.NewClient(&redis.Options{Addr: old.Server.Options().Addr, Protocol: 2, MaxRetries: -1, ReadTimeout: time.Minute})
	acknowledged, err := app.Incr(t.Context(), "orders").Result()
	require.NoError(t, err)

	refusedAt := make(chan time.Time, 1)
	go func() {
		defer app.Close()
		for app.Incr(t.Context(), "orders").Err() == nil {
			acknowledged++
			time.Sleep(time.Millisecond)
		}
		refusedAt <- time.Now()
	}()

	return func() time.Time {
		require.NotEqual(t, old.Name, c.Master().Name)
		at := <-refusedAt
		require.Equal(t, fmt.Sprint(acknowledged), c.Master().Server.Get(t.Context(), "orders").Val())
		return at
	}
}

// requireMaster requires that the sentinels name this pod, and that its server is not paused.
func (c *chart) requireMaster(pod *pods.Pod) {
	c.t.Helper()
	require.Equal(c.t, pod.IP, c.Master().IP)
	require.NoError(c.t, pod.Server.WithTimeout(time.Second).Incr(c.t.Context(), "orders").Err())
}

func TestHookKeepsLeasesAndWritesWithoutItsOwnSentinel(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	withChart(t, func(c *chart) {
		c.container = newContainer(t, "valkey-cli")
		require.Empty(t, c.runHook(0, in(c.Pods[1])), "the hook does nothing on a replica")
		c.requireMaster(c.Pods[0])

		load := c.startLoad()
		requireKept := c.startWriter()
		c.terminate(c.Pods[0])

		steppedDownAt := requireKept()
		require.Greater(t, time.Since(steppedDownAt), 5*time.Second, "the time that clients had to ask the old master")
		t.Log("the longest time without a grant:", load.finish(t))
	})
}

func TestHookWaitsForALaggingReplica(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	withChart(t, func(c *chart) {
		proxy, err := faultproxy.New(c.Pods[0].Server.Options().Addr)
		require.NoError(t, err)
		t.Cleanup(proxy.Close)
		host, port, err := net.SplitHostPort(proxy.Addr())
		require.NoError(t, err)

		// Both replicas lag, so the sentinel's choice does not matter.
		for _, pod := range c.Pods[1:] {
			require.NoError(t, pod.Server.Do(t.Context(), "replicaof", host, port).Err())
		}
		c.Settle()
		proxy.Set(faultproxy.Fault{DelayDown: 1500 * time.Millisecond})

		requireKept := c.startWriter()
		c.terminate(c.Pods[0])
		requireKept()
	})
}

func TestHookGoesOnToTheNextSentinel(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	withChart(t, func(c *chart) {
		old := c.Pods[0]
		first := old.Server.InfoMap(t.Context(), "replication").Item("Replication", "slave0")
		hanging := slices.IndexFunc(c.Pods[:], func(p *pods.Pod) bool { return strings.Contains(first, p.Name) })
		require.NoError(t, posix.Kill(c.Pods[hanging].Sentinel.PID(), posix.SIGSTOP))

		requireKept := c.startWriter()
		c.runHook(0, in(old))
		requireKept()
	})
}

func TestHookTriesAgainWhileAReplicaSyncs(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	withChart(t, func(c *chart) {
		require.NoError(t, c.Pods[0].Server.ConfigSet(t.Context(), "repl-diskless-sync-delay", "5").Err()) // Redis' default
		c.terminate(c.Pods[1])
		c.Replace(1)

		requireKept := c.startWriter()
		c.terminate(c.Pods[0])
		requireKept()
	})
}

func TestHookSaysThatItRefuses(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	withChart(t, func(c *chart) {
		require.Contains(t, c.runHook(notOrdered, nil), "usage")
		require.NoError(t, posix.Kill(c.Pods[2].Server.PID(), posix.SIGSTOP))
		require.Contains(t, c.runHook(notOrdered, in(c.Pods[2])), "cannot use this pod's server")

		out := c.runHook(notOrdered, in(c.Pods[0]))
		require.Contains(t, out, "cannot use the replica "+c.Pods[2].Name)
		require.Contains(t, out, "the pod stops as the master")
		c.requireMaster(c.Pods[0])
	})
}

func TestHookLeavesThePodThatHasTakenItsNameAlone(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	withChart(t, func(c *chart) {
		old := c.Pods[0]
		successor := c.Replace(0) // the replicas and the other sentinels stay connected to the old pod

		require.Contains(t, c.runHook(notOrdered, in(old)), "not this pod's server")
		require.Equal(t, successor.IP, c.Master().IP)
	})
}

func TestHookSucceedsIfSomebodyElseDemotesItsServer(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	withChart(t, func(c *chart) {
		c.runHook(0, in(c.Pods[0]), before(t, " role", toSameServer+"replicaof "+c.Pods[1].Name+" "+pods.ServerPort))
	})
}

func TestHookFailsIfWritesAreLost(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	withChart(t, func(c *chart) {
		require.Contains(t, c.runHook(unfinished, in(c.Pods[0]), before(t, " replicaof ", lostWrite)), "writes may be lost")
	})
}

func TestHookEndsInTimeIfTheSentinelsHangAfterItsOrder(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	withChart(t, func(c *chart) {
		hang := fmt.Sprint("kill -STOP ", c.Pods[1].Sentinel.PID(), c.Pods[2].Sentinel.PID())
		require.Contains(t, c.runHook(unfinished, in(c.Pods[0]), before(t, " replicaof ", hang)), "has not finished in 20 s")
	})
}

// The hook turns the master into a replica over TLS, with different passwords for server and sentinel, each read from a
// file.
func TestHookWithPasswordsAndTLS(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	testmain.NeedRedis(t)
	c, dir := newContainer(t, "redis-cli"), t.TempDir()
	write := func(name, text string) string {
		path := filepath.Join(dir, name)
		require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
		return path
	}
	certificate, ports := write("tls.pem", selfSigned(t)), reservePorts(t, 3)
	cli := fmt.Sprintf("redis-cli --tls --cacert %[1]s --cert %[1]s --key %[1]s", certificate)
	tls := fmt.Sprintf("tls-cert-file %[1]s\ntls-key-file %[1]s\ntls-ca-cert-file %[1]s\ntls-replication yes\ntls-port ", certificate)

	const server = "\nrequirepass secret\nmasterauth secret\nrepl-diskless-sync-delay 0\n"
	startFromFile(t, write("master.conf", tls+ports[0]+server))
	startFromFile(t, write("replica.conf", tls+ports[1]+server+"replicaof 127.0.0.1 "+ports[0]))
	sentinel := "\nrequirepass another\nsentinel monitor main 127.0.0.1 " + ports[0] + " 1\nsentinel auth-pass main secret\n"
	startFromFile(t, write("sentinel.conf", tls+ports[2]+sentinel), "--sentinel")
	require.Eventually(t, func() bool {
		isInSync := "REDISCLI_AUTH=another " + cli + " -p " + ports[2] + " sentinel replicas main | grep -qx ok"
		return exec.CommandContext(t.Context(), "sh", "-c", isInSync).Run() == nil
	}, redisproc.Patience, 100*time.Millisecond)

	c.runHook(0, []string{"127.0.0.1", ports[0], ports[2], "main"}, "REDIS_CLI="+cli, "SENTINEL_CLI="+cli,
		"REDIS_PASSWORD_FILE="+write("password", "secret"), "SENTINEL_PASSWORD_FILE="+write("sentinel-password", "another"))
	require.Contains(t, read(t, filepath.Join(dir, "master.conf")), "replicaof 127.0.0.1 "+ports[1])
}

// A StatefulSet replaces its pods from the last to the first. With -v the test prints the figures of docs/design/planned-failovers.md.
func TestRollingUpdateOfPods(t *testing.T) {
	testmain.Long(t)
	withChart(t, func(c *chart) {
		load := c.startLoad()
		for range 2 { // the second update meets the master before its last pod
			for i, pod := range slices.Backward(c.Pods[:]) {
				c.terminate(pod)
				c.Replace(i)
				c.Settle()
			}
		}

		longest := load.finish(t)
		t.Log("the longest time without a grant:", longest)
		require.LessOrEqual(t, longest, 5*time.Second)
	})
}

// The hook of a usual chart stops the master as soon as it has a successor. With -v the test prints what that costs.
func TestUsualHookCostsALongQuarantine(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	withChart(t, func(c *chart) {
		load, old := c.startLoad(), c.Pods[0]
		require.NoError(t, old.Server.Do(t.Context(), "client", "pause", 22000, "write").Err())
		require.NoError(t, old.Sentinel.Do(t.Context(), "sentinel", "failover", pods.GroupName).Err())
		require.Eventually(t, func() bool {
			return !strings.Contains(c.Pods[1].Sentinel.Do(t.Context(), "sentinel", "get-master-addr-by-name", pods.GroupName).String(), old.Name)
		}, redisproc.Patience, time.Second)
		old.Stop()
		c.Replace(0)

		longest := load.awaitGrant(t)
		lost := slices.DeleteFunc(slices.Clone(load.held), func(l *redlock.Lease) bool { return l.Err() == nil })
		t.Logf("the longest time without a grant: %v; %d of %d leases were lost", longest, len(lost), len(load.held))
		require.Greater(t, longest, 20*time.Second)
	})
}
