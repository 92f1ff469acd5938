package chaos_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"sync"
	"testing"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/client"
	"github.com/testcontainers/testcontainers-go"
	tcnetwork "github.com/testcontainers/testcontainers-go/network"
	"github.com/testcontainers/testcontainers-go/wait"

	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// This file runs Redis servers in containers, and injects faults through the container engine.

const (
	publicImage = "redis:7-alpine"
	localImage  = "redlock/redis:local" // what image.sh builds
	redisPort   = "6379/tcp"
	// pullTimeout bounds a pull, which may hang for ever where packets to the registry are dropped.
	pullTimeout = 90 * time.Second
)

// engine returns a client of the container engine. Without an engine the test is skipped, or fails in CI.
func engine(t *testing.T) *testcontainers.DockerClient {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 15*time.Second)
	defer cancel()

	cli, err := dial(ctx)
	if err != nil {
		testmain.Need(t, fmt.Errorf("no container engine answers, so nothing was tested in containers: %w", err))
	}
	t.Cleanup(func() { _ = cli.Close() })
	return cli
}

// dial connects to the engine. Testcontainers panics if it finds none, and dial returns that as an error.
func dial(ctx context.Context) (cli *testcontainers.DockerClient, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%v", p)
		}
	}()
	return testcontainers.NewDockerClientWithOpts(ctx)
}

// configureTestcontainers sets the environment variables of testcontainers, unless the user has. TestMain calls it,
// since parallel tests cannot call t.Setenv.
func configureTestcontainers() error {
	// Ryuk, which removes leftover containers, needs an image that may be missing. The tests clean up themselves.
	err := setDefault("TESTCONTAINERS_RYUK_DISABLED", "true")

	// Inside a container, testcontainers takes the gateway for the engine's address, but the ports are published on
	// loopback.
	if _, outside := os.Stat("/.dockerenv"); outside != nil {
		return err
	}
	return errors.Join(err, setDefault("TESTCONTAINERS_HOST_OVERRIDE", "127.0.0.1"))
}

func setDefault(key, value string) error {
	if os.Getenv(key) != "" {
		return nil
	}
	return os.Setenv(key, value)
}

// imageMu keeps two tests from pulling or building the same image at once.
var imageMu sync.Mutex

// redisImage returns an image that the engine has: the one in REDLOCK_REDIS_IMAGE, the public one, or one built from
// this machine's packages.
func redisImage(t *testing.T, cli *testcontainers.DockerClient) string {
	t.Helper()
	imageMu.Lock()
	defer imageMu.Unlock()

	named := os.Getenv("REDLOCK_REDIS_IMAGE")
	if named == "" {
		if hasImage(t, cli, publicImage) {
			return publicImage
		}
		if pulled := pullImage(t, cli, publicImage); pulled {
			return publicImage
		}
		named = localImage
	}

	if hasImage(t, cli, named) {
		return named
	}
	if named != localImage {
		if pulled := pullImage(t, cli, named); pulled {
			return named
		}
	}

	ctx, cancel := context.WithTimeout(t.Context(), pullTimeout)
	defer cancel()
	if out, err := exec.CommandContext(ctx, "./image.sh", named).CombinedOutput(); err != nil {
		testmain.Need(t, fmt.Errorf("no image %s, and it cannot be built: %w\n%s", named, err, out))
	}
	return named
}

func hasImage(t *testing.T, cli *testcontainers.DockerClient, image string) bool {
	t.Helper()
	_, err := cli.ImageInspect(t.Context(), image)
	return err == nil
}

func pullImage(t *testing.T, cli *testcontainers.DockerClient, image string) bool {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), pullTimeout)
	defer cancel()

	progress, err := cli.ImagePull(ctx, image, client.ImagePullOptions{})
	if err == nil {
		err = progress.Wait(ctx)
		_ = progress.Close()
	}
	if err != nil {
		t.Logf("cannot pull %s: %v", image, err)
	}
	return err == nil
}

// node is a Redis server in a container. Its port on the host is fixed, since a port that the engine chooses changes
// with every start.
type node struct {
	t     *testing.T
	cli   *testcontainers.DockerClient
	net   *testcontainers.DockerNetwork
	image string
	c     *testcontainers.DockerContainer
	addr  string
}

// startNodes starts n nodes that sync every write to disk.
func startNodes(t *testing.T, n int) (all []*node, addrs []string) {
	t.Helper()
	cli := engine(t)
	image := redisImage(t, cli)
	t.Logf("image %s", image)

	// The test needs its own network: on the engine's default one, a reconnected container does not get its published
	// port back.
	nw, err := tcnetwork.New(t.Context())
	testcontainers.CleanupNetwork(t, nw)
	if err != nil {
		t.Fatalf("making a network: %v", err)
	}

	for range n {
		nd := &node{t: t, cli: cli, net: nw, image: image}
		nd.run()
		all = append(all, nd)
		addrs = append(addrs, nd.addr)
	}
	return all, addrs
}

// run starts the container at a port that is free.
func (n *node) run() {
	n.t.Helper()
	var err error
	for range 3 { // a port that is free now may be taken when the engine binds it
		n.addr = freeAddr(n.t)
		err = n.create()
		if err == nil {
			break
		}
	}
	if err != nil {
		n.t.Fatalf("starting a container of %s: %v", n.image, err)
	}

	awaitRedis(n.t, n.addr)
}

// create makes and starts a new container at the node's port.
func (n *node) create() error {
	_, port, _ := net.SplitHostPort(n.addr)
	var err error
	n.c, err = testcontainers.Run(n.t.Context(), n.image,
		testcontainers.WithCmd("redis-server", "--bind", "0.0.0.0", "--protected-mode", "no", "--save", "",
			"--appendonly", "yes", "--appendfsync", "always"),
		testcontainers.WithExposedPorts(redisPort),
		tcnetwork.WithNetwork(nil, n.net),
		testcontainers.WithHostConfigModifier(func(h *container.HostConfig) {
			h.PortBindings = network.PortMap{
				network.MustParsePort(redisPort): {{HostIP: netip.MustParseAddr("127.0.0.1"), HostPort: port}},
			}
		}),
		testcontainers.WithWaitStrategyAndDeadline(time.Minute,
			wait.ForLog("Ready to accept connections").WithPollInterval(10*time.Millisecond)),
	)

	testcontainers.CleanupContainer(n.t, n.c)
	return err
}

// must fails the test if an action of the engine on the node has failed.
func (n *node) must(what string, err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatalf("%s the container at %s: %v", what, n.addr, err)
	}
}

// kill kills the server with SIGKILL.
func (n *node) kill() {
	n.t.Helper()
	_, err := n.cli.ContainerKill(n.t.Context(), n.c.GetContainerID(), client.ContainerKillOptions{Signal: "KILL"})
	n.must("killing", err)
}

// start restarts the container, with its data and its port.
func (n *node) start() {
	n.t.Helper()
	_, err := n.cli.ContainerStart(n.t.Context(), n.c.GetContainerID(), client.ContainerStartOptions{})
	n.must("starting", err)
	awaitRedis(n.t, n.addr)
}

// stop shuts the server down with SIGTERM, and waits until it has exited.
func (n *node) stop() {
	n.t.Helper()
	_, err := n.cli.ContainerStop(n.t.Context(), n.c.GetContainerID(), client.ContainerStopOptions{})
	n.must("stopping", err)
}

// replace removes the dead container, and starts an empty one at the same port.
func (n *node) replace() {
	n.t.Helper()
	n.must("removing", testcontainers.TerminateContainer(n.c, testcontainers.StopTimeout(0)))
	n.must("replacing", n.create())
	awaitRedis(n.t, n.addr)
}

// pause freezes all processes of the container. Its port still accepts requests, but none is answered.
func (n *node) pause() {
	n.t.Helper()
	_, err := n.cli.ContainerPause(n.t.Context(), n.c.GetContainerID(), client.ContainerPauseOptions{})
	n.must("pausing", err)
}

// unpause resumes a paused container.
func (n *node) unpause() {
	n.t.Helper()
	_, err := n.cli.ContainerUnpause(n.t.Context(), n.c.GetContainerID(), client.ContainerUnpauseOptions{})
	n.must("unpausing", err)
	awaitRedis(n.t, n.addr)
}

// disconnect takes the container off its network. The server keeps running, but connections to its port are refused.
func (n *node) disconnect() {
	n.t.Helper()
	_, err := n.cli.NetworkDisconnect(n.t.Context(), n.net.ID, client.NetworkDisconnectOptions{Container: n.c.GetContainerID()})
	n.must("disconnecting", err)
}

// connect gives the network back, and with it the published port.
func (n *node) connect() {
	n.t.Helper()
	_, err := n.cli.NetworkConnect(n.t.Context(), n.net.ID, client.NetworkConnectOptions{Container: n.c.GetContainerID()})
	n.must("connecting", err)
	awaitRedis(n.t, n.addr)
}

// freeAddr returns a loopback address whose port is free at the moment.
func freeAddr(t *testing.T) string {
	t.Helper()
	ln, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	return ln.Addr().String()
}

// awaitRedis waits until a server answers PING.
func awaitRedis(t *testing.T, addr string) {
	t.Helper()
	eventually(t, 10*time.Second, "an answer of "+addr, func() bool {
		// Each try gets a new client, since a pool remembers that its dial failed.
		c := admin(t, addr)
		defer c.Close()

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		return c.Ping(ctx).Err() == nil
	})
}
