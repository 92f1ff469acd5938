package docs

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// requireChaosTranscript compares what a command prints with its transcript on the page, apart from numbers, progress
// and what the page leaves out.
func requireChaosTranscript(t *testing.T, lines, exitCode string) {
	t.Helper()
	testmain.NeedRedis(t)
	needs(t, "python3-redis", "/usr/bin/python3 -c 'import redis'")

	command := strings.TrimSpace(strings.TrimPrefix(lines, "set -e\n"))
	_, shown, _ := strings.Cut(page(t, "docs/chaos-testing.md"), "$ "+command+"\n")
	shown, _, _ = strings.Cut(shown, "```")
	require.NotEmpty(t, shown)

	out := sh(t, withRedlock(t), "", command+" 2>/dev/null; echo exit $?", "TMPDIR="+t.TempDir())

	varying := regexp.MustCompile(`\w+…#\w+|…|[\d.]+| +`)
	for line := range strings.Lines(shown) {
		require.Contains(t, varying.ReplaceAllString(out, ""), varying.ReplaceAllString(line, ""), out)
	}
	require.True(t, strings.HasSuffix(out, "\nexit "+exitCode+"\n"), out)
}

const firstChaosRun = "A first run"

func TestChaosPage_FirstRunPassesAPlainLock(t *testing.T) {
	testmain.Long(t)
	requireChaosTranscript(t, blockUnder(t, "chaos-testing", firstChaosRun), "0")
}

func runChaosLimits(t *testing.T, lines string) {
	t.Helper()
	requireChaosTranscript(t, lines, "1")
}

// runShellUnderChaos gives the page's loop to redlock chaos.
func runShellUnderChaos(t *testing.T, lines string) {
	t.Helper()
	testmain.NeedRedis(t)
	require.Contains(t, page(t, "examples/chaostest/job.sh"), strings.TrimPrefix(lines, "set -e\n"))
	out := sh(t, withRedlock(t), "", "redlock chaos --self-hosted 3 --scenario pause,cut-off,crash -- examples/chaostest/job.sh", "TMPDIR="+t.TempDir())
	require.Equal(t, 3, strings.Count(out, "no overlap seen"), out)
}

func runJudge(t *testing.T, lines string) {
	t.Helper()
	dir := t.TempDir()
	write(t, dir+"/work.log", strings.Repeat("job web1.1 7\n", 3)+strings.Repeat("job web2.1 8\n", 3))
	require.Contains(t, sh(t, withRedlock(t), dir, lines), "no violation")
}

// The recipe's program is the page's Go program.
func TestChaosInGoTest(t *testing.T) {
	testmain.Long(t)
	testmain.NeedRedis(t)
	out := sh(t, withRedlock(t), "", offline+"go test -count=1 -v ./examples/chaostest", testmain.BuildFlags(), "TMPDIR="+t.TempDir())
	require.Contains(t, out, "--- PASS: TestChaos")
}

// Without a renewal, the examples stop before the TTL, and still work long enough for a verdict.
// Both acquires block here, so the second copy's grant comes late.
func TestChaosLoopWithoutRenewalPassesLongWork(t *testing.T) {
	testmain.Long(t)
	testmain.NeedRedis(t)
	const play = "redlock chaos --self-hosted 1 --scenario long-work --ttl 4s -- "

	t.Run("Go", func(t *testing.T) {
		dir := withRedlock(t)
		// The work does not get the lease's context, so only the loop can stop it in time.
		write(t, dir+"/worker.go", changed(t, page(t, "examples/chaostest/main.go"),
			"redlock.WithFencing()", "redlock.WithoutRenewal()", "= lease.Context(),", "= ctx,", "renew: ", "// renew: "))
		script := "go build -o " + dir + "/worker " + dir + "/worker.go\n" + play + dir + "/worker"
		require.Contains(t, sh(t, dir, "", offline+script, testmain.BuildFlags(), "TMPDIR="+t.TempDir()), "no overlap seen")
	})

	t.Run("Python", func(t *testing.T) {
		needs(t, "python3-redis", "/usr/bin/python3 -c 'import redis'")
		dir := withRedlock(t)
		write(t, dir+"/lock.py", changed(t, page(t, "examples/chaostest/lock.py"),
			"blocking=False", "blocking=True", "def release(", "renew = None\ndef release("))
		require.Contains(t, sh(t, dir, dir, play+"/usr/bin/python3 lock.py", "TMPDIR="+t.TempDir()), "no overlap seen")
	})
}

func TestChaosLoop_PassesBugsWithoutRenewal(t *testing.T) {
	testmain.Long(t)
	testmain.NeedRedis(t)
	needs(t, "python3-redis", "/usr/bin/python3 -c 'import redis'")
	dir := withRedlock(t)
	write(t, dir+"/lock.py", changed(t, page(t, "examples/chaostest/lock.py"), "def release(", "renew = None\ndef release("))

	out := sh(t, dir, dir, "redlock chaos --self-hosted 1 --scenario bugs -- /usr/bin/python3 lock.py", "TMPDIR="+t.TempDir())

	require.Regexp(t, `\nstall-renewal +not run`, out)
}

// plainLockMain is a main for the Go example, with a lock whose validity counts from the moment SINCE. Its client has no
// timeout, which would hide a late reply.
const plainLockMain = `func main() {
	client := redis.NewClient(&redis.Options{Addr: env("REDLOCK_NODES"), ReadTimeout: -1})
	loop(lock{
		acquire: func(ctx context.Context, h *hold) (bool, error) {
			ok, err := client.SetNX(ctx, h.key, h.id, h.ttl).Result()
			validUntil := SINCE.Add(h.ttl)
			h.asked = validUntil.Add(-h.ttl)
			return ok, err
		},
		release: func(ctx context.Context, h *hold) error {
			return client.Eval(ctx, "return redis.call('get',KEYS[1]) == ARGV[1] and redis.call('del',KEYS[1])", []string{h.key}, h.id).Err()
		},
	})
}

func exampleMain() {`

func TestChaosLoop_LetsLateGrantTestALibrarysValidity(t *testing.T) {
	testmain.Long(t)
	testmain.NeedRedis(t)
	needs(t, "python3-redis", "/usr/bin/python3 -c 'import redis'")

	inGo := func(since string) string {
		return changed(t, page(t, "examples/chaostest/main.go"), "func main() {", changed(t, plainLockMain, "SINCE", since),
			`"github.com/redlock-go/redlock"`, `"github.com/redlock-go/redlock"; "github.com/redis/go-redis/v9"`)
	}
	inPython := func(since string) string {
		return changed(t, page(t, "examples/chaostest/lock.py"), "socket_timeout=TTL / 10, **login)\n\n", "**login)\n\n",
			"return hold.lock.acquire(blocking=False)", "ok = hold.lock.acquire(blocking=False); hold.asked = "+since+"; return ok")
	}
	const play = "redlock chaos --self-hosted 1 --scenario late-grant --ttl 4s -- "
	const playGo = "go build -o $DIR/lock $DIR/lock.go\n" + play + "$DIR/lock"
	const playPython = play + "/usr/bin/python3 $DIR/lock.py"

	for name, c := range map[string]struct{ file, program, script, says string }{
		"Go, from the reply":       {"lock.go", inGo("time.Now()"), playGo, "VIOLATED in late-grant"},
		"Go, from the request":     {"lock.go", inGo("h.asked"), playGo, "no violation"},
		"Python, from the reply":   {"lock.py", inPython("time.monotonic()"), playPython, "VIOLATED in late-grant"},
		"Python, from the request": {"lock.py", inPython("hold.asked"), playPython, "no violation"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := withRedlock(t)
			write(t, dir+"/"+c.file, c.program)

			out := sh(t, dir, "", offline+c.script+" || true", testmain.BuildFlags(), "DIR="+dir, "TMPDIR="+t.TempDir())

			require.Contains(t, out, c.says)
		})
	}
}

// The reference has a row for each scenario, and the page names the versions of other libraries that test/interop uses.
func TestChaosPageIsWhole(t *testing.T) {
	text := page(t, "docs/chaos-testing.md")
	reference := page(t, "docs/chaos-reference.md")
	for _, name := range chaos.ScenarioNames() {
		require.Contains(t, reference, "\n| `"+name+"` |")
	}
	modules := page(t, "test/interop/go.mod")
	for _, m := range regexp.MustCompile(`(redsync|redislock|rueidis)(?:lock)? (v[\d.]*\d)`).FindAllStringSubmatch(text, -1) {
		require.Regexp(t, m[1]+`(/v\d)? `+m[2]+"\n", modules, "the table was measured with another version")
	}
}

// The client connects only at its first request, so this needs no server.
func TestPythonChaosLoopReadsAPassword(t *testing.T) {
	needs(t, "python3-redis", "/usr/bin/python3 -c 'import redis'")
	dir := t.TempDir()
	functions, _, _ := strings.Cut(page(t, "examples/chaostest/lock.py"), "steps = open(")
	write(t, dir+"/lock.py", functions+`
options = connect(sys.argv[1]).connection_pool.connection_kwargs
print(*(options.get(name) or "-" for name in ("host", "username", "password", "db")))`)

	for nodes, want := range map[string]string{
		"127.0.0.1:1,127.0.0.1:2":                            "127.0.0.1 - - -\n",
		"redis://u:a%2Fb@127.0.0.1:1/2,redis://127.0.0.1:2":  "127.0.0.1 u a/b 2\n",
		"redis+sentinel://:a@127.0.0.1:1,127.0.0.1:2/group1": "- - a -\n",
		"redis+sentinel://127.0.0.1:1/group1/2":              "- - - 2\n",
	} {
		require.Equal(t, want, sh(t, dir, dir, "/usr/bin/python3 lock.py "+nodes, "CHAOS_TTL=4", "CHAOS_HOLD=8", "REDLOCK_PREFIX="))
	}
}
