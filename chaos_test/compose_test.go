package chaos_test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	composecli "github.com/compose-spec/compose-go/v2/cli"
	"github.com/compose-spec/compose-go/v2/types"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// composeEnv names the profiles of docker-compose.yml that TestComposeUp starts. None is started by default, since they
// publish fixed ports and take half a minute.
const composeEnv = "REDLOCK_TEST_COMPOSE"

// deployments has, for each profile of docker-compose.yml, the expected numbers of services and published ports, and
// the addresses of the nodes as a user gives them.
var deployments = map[string]struct {
	services int
	ports    int
	nodes    []string
}{
	"masters": {5, 5, []string{"127.0.0.1:7001", "127.0.0.1:7002", "127.0.0.1:7003", "127.0.0.1:7004", "127.0.0.1:7005"}},
	"sentinels": {21, 18, []string{ // a network, a master, two replicas and three sentinels each
		"redis+sentinel://127.0.0.1:7116,127.0.0.1:7117,127.0.0.1:7118/group1",
		"redis+sentinel://127.0.0.1:7126,127.0.0.1:7127,127.0.0.1:7128/group2",
		"redis+sentinel://127.0.0.1:7136,127.0.0.1:7137,127.0.0.1:7138/group3",
	}},
	"cluster": {8, 6, []string{"redis+cluster://127.0.0.1:7201,127.0.0.1:7202,127.0.0.1:7203?votes=3"}},
}

// loadCompose reads docker-compose.yml as Compose v2 does, .env included.
func loadCompose(t *testing.T, profiles ...string) *types.Project {
	t.Helper()
	o, err := composecli.NewProjectOptions([]string{"../docker-compose.yml"}, composecli.WithName("redlock"),
		composecli.WithEnv([]string{"REDLOCK_REDIS_IMAGE=" + localImage}), composecli.WithWorkingDirectory(".."),
		composecli.WithEnvFiles(), composecli.WithDotEnv, composecli.WithDefaultProfiles(profiles...))
	if err != nil {
		t.Fatal(err)
	}

	p, err := o.LoadProject(t.Context())
	if err != nil {
		t.Fatalf("Compose v2 refuses docker-compose.yml: %v", err)
	}
	return p
}

// TestComposeFile loads docker-compose.yml with the library of Compose v2, and checks each profile against the
// description in the file's header.
func TestComposeFile(t *testing.T) {
	if p := loadCompose(t); len(p.Services) != deployments["masters"].services {
		t.Errorf("without a profile %v start; .env should name the masters", p.ServiceNames())
	}
	if p := loadCompose(t, "masters", "sentinels", "cluster"); len(p.DisabledServices) != 0 {
		t.Errorf("services of no profile: %v", p.DisabledServices)
	}

	for profile, want := range deployments {
		t.Run(profile, func(t *testing.T) {
			p := loadCompose(t, profile)
			if len(p.Services) != want.services {
				t.Errorf("%d services, want %d: %v", len(p.Services), want.services, p.ServiceNames())
			}

			var ports, stores []string
			for name, s := range p.Services {
				if s.Image != localImage {
					t.Errorf("%s: image %q is not the one of REDLOCK_REDIS_IMAGE", name, s.Image)
				}
				for _, port := range s.Ports {
					if port.HostIP != "127.0.0.1" {
						t.Errorf("%s: port %s is open to others than this host", name, port.Published)
					}
					ports = append(ports, port.Published)
				}
				for _, v := range s.Volumes {
					stores = append(stores, v.Source)
				}
				if of, shared := strings.CutPrefix(s.NetworkMode, "service:"); shared && len(p.Services[of].Ports) == 0 {
					t.Errorf("%s: no port of its network %q is published", name, of)
				}
			}

			if len(ports) != want.ports || !distinct(ports) {
				t.Errorf("ports %v, want %d different ones", ports, want.ports)
			}
			if !distinct(stores) {
				t.Errorf("two servers share a volume: %v", stores)
			}

			published := strings.Join(ports, " ")
			for _, node := range want.nodes {
				for _, addr := range strings.Split(node, "127.0.0.1:")[1:] {
					if !strings.Contains(published, addr[:4]) {
						t.Errorf("%s: port %s is not published", node, addr[:4])
					}
				}
			}
			if _, err := redlock.ParseNodes(want.nodes...); err != nil {
				t.Error(err)
			}
		})
	}
}

func distinct(all []string) bool {
	s := slices.Sorted(slices.Values(all))
	return len(slices.Compact(s)) == len(all)
}

// TestComposeUp starts the profiles that REDLOCK_TEST_COMPOSE names, takes a lock,
// kills a master and takes the lock again:
//
//	TEST_SIZE=long REDLOCK_TEST_COMPOSE="masters sentinels cluster" go -C chaos_test test -run TestComposeUp .
func TestComposeUp(t *testing.T) {
	testmain.Long(t)
	victims := map[string]string{"masters": "redis1", "sentinels": "group1-redis1", "cluster": "cluster-redis1"}
	for profile := range strings.FieldsSeq(os.Getenv(composeEnv)) {
		t.Run(profile, func(t *testing.T) {
			engine(t)
			t.Setenv("REDLOCK_REDIS_IMAGE", localImage)
			compose(t, profile, "up", "-d")
			t.Cleanup(func() { compose(t, profile, "down", "-v") })

			nodes, err := redlock.ParseNodes(deployments[profile].nodes...)
			if err != nil {
				t.Fatal(err)
			}
			l, err := redlock.New(nodes, redlock.WithMaxTTL(time.Second), redlock.WithTTL(time.Second),
				redlock.WithNodeTimeout(500*time.Millisecond))
			if err != nil {
				t.Fatal(err)
			}
			defer l.Close()

			started := time.Now()
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()

			// A Sentinel group accepts writes only once its replicas are in sync, so InitForce may fail at first. A group
			// that is ready later than the others begins with a quarantine.
			retryUntilDone(ctx, t, func() error { return l.InitForce(ctx) })
			retryUntilDone(ctx, t, func() error {
				for _, r := range l.Check(ctx) {
					if !r.OK {
						return fmt.Errorf("%s is not fit: %v", r.Node, r.Findings)
					}
				}
				return nil
			})
			t.Logf("fit after %v", time.Since(started))

			held := func(ctx context.Context) error { return ctx.Err() }
			if err := l.Do(ctx, "compose", held); err != nil {
				t.Fatal(err)
			}

			compose(t, profile, "kill", victims[profile])
			if err := l.Do(ctx, "compose", held, redlock.WithWait(20*time.Second)); err != nil {
				t.Errorf("one server of the %s is dead: %v", profile, err)
			}
		})
	}
}

// retryUntilDone calls try until it succeeds, and fails the test if ctx ends first.
func retryUntilDone(ctx context.Context, t *testing.T, try func() error) {
	t.Helper()
	for err := try(); err != nil; err = try() {
		select {
		case <-ctx.Done():
			t.Fatal(err)
		case <-time.After(200 * time.Millisecond):
		}
	}
}

// compose runs Compose v2 if that is installed, and otherwise docker-compose 1.29.
func compose(t *testing.T, profile string, args ...string) {
	t.Helper()

	// The test's context has ended by the time that the cleanup runs "down".
	ctx, cancel := context.WithTimeout(context.WithoutCancel(t.Context()), 3*time.Minute)
	defer cancel()

	argv := []string{"docker-compose"}
	if exec.CommandContext(ctx, "docker", "compose", "version").Run() == nil {
		argv = []string{"docker", "compose"}
	}

	argv = append(argv, "-f", "../docker-compose.yml", "-p", "redlock-test", "--profile", profile)
	argv = append(argv, args...)
	if out, err := exec.CommandContext(ctx, argv[0], argv[1:]...).CombinedOutput(); err != nil {
		t.Fatal(fmt.Errorf("%v: %w\n%s", argv, err, out))
	}
}
