package docs

import (
	"crypto/rand"
	"fmt"
	"net"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// localImage is what make image builds, so that nothing is pulled.
const localImage = "redlock/redis:local"

// bounded begins a script whose loops give up in the end.
const bounded = "sleep() { [ $((naps += 1)) -lt 600 ] || exit 1; command sleep 0.2; }\n"

// dockerName returns a name for what the test makes in Docker, so that it touches nothing else there.
func dockerName(t *testing.T) string {
	t.Helper()
	needs(t, "the Redis image", "docker image inspect "+localImage)
	return "redlock-docs-" + strings.ToLower(rand.Text()[:8])
}

// atEnd runs lines when the test is over, whether or not anything is left for them to remove.
func atEnd(t *testing.T, lines string) {
	t.Helper()
	t.Cleanup(func() { _ = exec.Command("sh", "-c", lines).Run() })
}

// runContainer builds the example on the local image in place of Debian's, and runs it in the
// background. Its three servers share a container, whose network leads nowhere else.
func runContainer(t *testing.T, lines string) {
	t.Helper()
	own := strings.NewReplacer("OWN", dockerName(t), "IMAGE", localImage)
	needs(t, "a container engine on amd64", `[ "$(docker version -f '{{.Server.Arch}}')" = amd64 ]`)

	dir := release(t, "make release ONLY=linux/amd64")
	require.NoError(t, os.CopyFS(dir+"/deploy/container", os.DirFS("deploy/container")))
	write(t, dir+"/deploy/container/Dockerfile", own.Replace(changed(t, page(t, "deploy/container/Dockerfile"), "FROM redlock:", "FROM OWN:",
		"debian:bookworm-slim", "IMAGE", "FROM $BASE", "FROM $BASE\nENV PATH=/usr/local/bin:$PATH")))
	atEnd(t, own.Replace("docker rm -fv OWN OWN-redis; docker rmi OWN:scheduler OWN:latest OWN:0.0.1"))

	const nodes = "127.0.0.1:7001,127.0.0.1:7002,127.0.0.1:7003"
	const before = `set -e
mkdir image
tar -C image -xf bin/release/*.image.tar
sed 's/"redlock:/"OWN:/g' image/manifest.json >manifest.json
mv manifest.json image
tar -C image -cf bin/release/*.image.tar $(ls image)
docker run -d --name OWN-redis --network none IMAGE sh -c 'for port in 7001 7002 7003; do redis-server --port $port & done; wait'
`
	const after = `until docker logs OWN | grep 'works, term'; do sleep; done
docker stop -t 60 OWN
docker logs OWN`

	lines = changed(t, lines, " scheduler", " OWN:scheduler", "redis1:6379,redis2:6379,redis3:6379", nodes,
		"docker run", "until docker run --rm --network container:OWN-redis -e REDLOCK_NODES="+nodes+" OWN init --force --node-timeout 2s; do sleep; done\n"+
			"docker run -d --name OWN --network container:OWN-redis")
	require.Contains(t, sh(t, dir, dir, own.Replace(bounded+before+lines+after)), "cleans up")
}

// movedPorts replaces the ports of the profile sentinels by free ones. These lie below those that
// the system gives away, since the containers take a while to bind them.
func movedPorts(t *testing.T) *strings.Replacer {
	t.Helper()
	var pairs []string
	for old, port := 7111, 21000+os.Getpid()%30*30; old <= 7138; port++ {
		require.Less(t, port, 22000, "no free ports")
		if l, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", port)); err == nil {
			require.NoError(t, l.Close())
			pairs = append(pairs, strconv.Itoa(old), strconv.Itoa(port))
			old++
		}
	}
	return strings.NewReplacer(pairs...)
}

// runCompose runs the block as a project of its own, on other ports. A master restarts right after init, which is what
// a late first replica or a failover on a busy machine look like.
func runCompose(t *testing.T, lines string) {
	t.Helper()
	own := "export REDLOCK_REDIS_IMAGE=" + localImage + " COMPOSE_FILE=docker-compose.yml COMPOSE_PROJECT_NAME=" + dockerName(t) + "\n"
	testmain.NeedProgram(t, "docker-compose")
	dir, moved := withRedlock(t), movedPorts(t)
	for _, file := range []string{"Makefile", "docker-compose.yml"} {
		write(t, dir+"/"+file, moved.Replace(page(t, file)))
	}
	atEnd(t, own+"cd "+dir+" && { [ -e finished ] || make down; }")
	listed := regexp.MustCompile(`(?m)^# sentinels: .*\n# +(\S+)$`).FindStringSubmatch(page(t, "docker-compose.yml"))
	require.NotNil(t, listed)
	lines = changed(t, lines, "…", moved.Replace(listed[1]), "--wait 5s", "--wait 2m",
		"are in sync\n", "are in sync\ndocker-compose --profile sentinels restart group1-redis1\n")
	require.Contains(t, sh(t, dir, dir, own+bounded+lines+"touch finished", "REDLOCK_MAX_TTL=4s", "REDLOCK_NODE_TIMEOUT=2s"), "the other two groups go on\n")
}
