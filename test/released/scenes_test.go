package released_test

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// scene is a series of shell lines on servers of its own. README.md has the syntax.
type scene struct {
	options []string
	setup   string
	store   []string
	steps   []step
}

type step struct {
	id, line string
	want     []string
}

var (
	stepLine     = regexp.MustCompile(`^([\w-]+) +\$ (.+)$`)
	sceneOptions = []string{"three", "sentinel", "cluster"}
)

// parseScenes returns scenes by name. A scene may have several names.
func parseScenes(text []string) (map[string]*scene, error) {
	all := make(map[string]*scene)
	var s *scene
	for _, line := range text {
		mark, rest, _ := strings.Cut(line, " ")
		words, m := strings.Fields(rest), stepLine.FindStringSubmatch(line)
		switch {
		case mark == "==" && len(words) > 0 && len(without(words[1:], sceneOptions)) == 0:
			s = &scene{options: words[1:]}
			for name := range strings.SplitSeq(words[0], ",") {
				if all[name] != nil {
					return nil, fmt.Errorf("two scenes are named %s", name)
				}
				all[name] = s
			}
		case s == nil:
			return nil, fmt.Errorf("expected == NAME and some of %v: %s", sceneOptions, line)
		case mark == "+":
			s.setup += rest + "\n"
		case mark == "<":
			s.store = append(s.store, rest)
		case m != nil:
			s.steps = append(s.steps, step{id: m[1], line: m[2]})
		case mark == "" && len(s.steps) > 0:
			s.steps[len(s.steps)-1].want = append(s.steps[len(s.steps)-1].want, words...)
		default:
			return nil, fmt.Errorf("not a line of a scene: %s", line)
		}
	}
	return all, nil
}

func (a archive) scenes(t *testing.T, file string) map[string]*scene {
	t.Helper()
	all, err := parseScenes(a.lines(t, file))
	require.NoError(t, err)
	require.NotEmpty(t, all, file)
	return all
}

func (s *scene) is(option string) bool { return slices.Contains(s.options, option) }

// start starts the scene's servers, and returns the masters and a shell that knows them.
func (bin binaries) start(t *testing.T, s *scene) (*shell, []*redisproc.Server) {
	t.Helper()
	sh := bin.newShell(t)
	nodes, masters := s.startServers(t)
	sh.setup = s.setup
	sh.env = append(sh.env, "REDLOCK_NODES="+nodes, "REDLOCK_NODE_TIMEOUT=2s")
	for i, master := range masters {
		sh.env = append(sh.env, fmt.Sprintf("%c=%s", 'A'+i, master.Addr()))
	}
	return sh, masters
}

func (s *scene) startServers(t *testing.T) (nodes string, masters []*redisproc.Server) {
	t.Helper()
	_, err := redisproc.Find()
	testmain.Need(t, err)
	switch {
	case s.is("sentinel"):
		group, err := redisproc.StartGroup(t.Context(), "group", 1, 3, "--min-replicas-to-write", "1", "--min-replicas-max-lag", "10")
		require.NoError(t, err)
		t.Cleanup(func() { group.Close() })
		return "redis+sentinel://" + addresses(group.Sentinels) + "/group", []*redisproc.Server{group.Master}
	case s.is("cluster"):
		cluster, err := redisproc.StartCluster(t.Context(), 3, 0, "--cluster-node-timeout", "15000")
		require.NoError(t, err)
		t.Cleanup(func() { cluster.Close() })
		return "redis+cluster://" + addresses(cluster.Masters) + "?votes=3", cluster.Masters
	case s.is("three"):
		masters = redistest.Start(t, 3, redisproc.Options{})
	default:
		masters = redistest.Start(t, 1, redisproc.Options{})
	}
	// A stored list of addresses may be sorted, and has to stay so when other addresses replace them.
	slices.SortFunc(masters, func(a, b *redisproc.Server) int { return strings.Compare(a.Addr(), b.Addr()) })
	return addresses(masters), masters
}

func addresses(servers []*redisproc.Server) string {
	var all []string
	for _, s := range servers {
		all = append(all, s.Addr())
	}
	return strings.Join(all, ",")
}

// play runs the steps of a scene, and returns their differences from the release.
func (s *scene) play(t *testing.T, sh *shell) (problems []string) {
	t.Helper()
	for _, step := range s.steps {
		want := step.want
		if !slices.ContainsFunc(want, func(fact string) bool { return strings.HasPrefix(fact, "exit=") }) {
			want = append([]string{"exit=0"}, want...)
		}
		got := sh.run(t, step.line)
		if broken := missing(want, got.facts()); len(broken) > 0 {
			problems = append(problems, fmt.Sprintf("%s\n%s $ %s\n%s", strings.Join(broken, "\n"), step.id, step.line, got))
		}
	}
	return problems
}

func TestScenesRejectBadInput(t *testing.T) {
	for _, text := range []string{"a $ true", "== s four", "== s\n  exit=0", "== s\n$ true", "== s\n== t,s"} {
		_, err := parseScenes(lines(text))
		require.Error(t, err, text)
	}
	scenes, err := parseScenes(lines("== s\n+ n=3\ngood $ exit $n\n  exit=3\nfails $ false\nlacks $ echo {}\n  a:bool\n" +
		"no-such-test $ frozen() { echo PASS; }; program Gone"))
	require.NoError(t, err)
	sh := binaries(t.TempDir()).newShell(t)
	sh.setup = scenes["s"].setup
	require.Len(t, scenes["s"].play(t, sh), 3)
}
