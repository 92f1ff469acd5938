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

// parseScenes returns scenes by name. A later one replaces an earlier one.
func parseScenes(text []string) (map[string]*scene, error) {
	all := make(map[string]*scene)
	var s *scene
	for _, line := range text {
		mark, rest, _ := strings.Cut(line, " ")
		words, m := strings.Fields(rest), stepLine.FindStringSubmatch(line)
		switch {
		case mark == "==" && len(words) > 0 && len(without(words[1:], sceneOptions)) == 0:
			s = &scene{options: words[1:]}
			all[words[0]] = s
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

func (a archive) scenes(t *testing.T, file string, releases ...string) map[string]*scene {
	t.Helper()
	all, err := parseScenes(a.facts(t, file, releases...))
	require.NoError(t, err)
	return all
}

func (s *scene) is(option string) bool { return slices.Contains(s.options, option) }

// start starts the scene's servers, and returns the masters and a shell that knows them.
func (g *gate) start(t *testing.T, s *scene) (*shell, []*redisproc.Server) {
	t.Helper()
	sh := g.newShell(t)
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
func (g *gate) play(t *testing.T, sh *shell, s *scene) (problems []string) {
	t.Helper()
	for _, step := range s.steps {
		named := func(facts []string) (all []string) {
			for _, fact := range facts {
				all = append(all, step.id+" "+fact)
			}
			return all
		}
		want := step.want
		if !slices.ContainsFunc(want, func(fact string) bool { return strings.HasPrefix(fact, "exit=") }) {
			want = append([]string{"exit=0"}, want...)
		}
		got := sh.run(t, step.line)
		if broken := g.except.broken(named(want), named(got.facts())); len(broken) > 0 {
			problems = append(problems, fmt.Sprintf("%s\n$ %s\n%s", strings.Join(broken, "\n"), step.line, got))
		}
	}
	return problems
}

func (g *gate) checkCommands(t *testing.T) {
	tests := make(map[string]func(*testing.T))
	for _, release := range g.tested {
		for name, s := range g.archive.scenes(t, "commands.txt", release) {
			tests[release+"/"+name] = func(t *testing.T) {
				if !slices.Contains([]string{"no-servers", "operate"}, name) {
					testmain.Long(t)
				}
				sh, _ := g.start(t, s)
				report(t, g.play(t, sh, s))
			}
		}
	}
	together(t, tests)
}

func TestEveryCommandHasAStep(t *testing.T) {
	a := archive("testdata")
	steps := strings.Join(a.facts(t, "commands.txt", append(a.releases(t), next)...), "\n")
	for _, command := range matches(regexp.MustCompile(`(?m)^(.*) requires \[`), strings.Join(listFlags(t), "\n")) {
		if !regexp.MustCompile(command + `\s`).MatchString(steps + "\n") {
			t.Errorf("no step runs %s: add one to testdata/next/commands.txt", command)
		}
	}
}

func TestScenesRejectBadInput(t *testing.T) {
	for _, text := range []string{"a $ true", "== s four", "== s\n  exit=0", "== s\n$ true"} {
		_, err := parseScenes(lines(text))
		require.Error(t, err, text)
	}
	scenes, err := parseScenes(lines("== s\n+ n=3\ngood $ exit $n\n  exit=3\nfails $ false\nlacks $ echo {}\n  a:bool\n" +
		"no-such-test $ frozen() { echo PASS; }; program Gone"))
	require.NoError(t, err)
	g := gate{bin: t.TempDir()}
	sh := g.newShell(t)
	sh.setup = scenes["s"].setup
	require.Len(t, g.play(t, sh, scenes["s"]), 3)
}
