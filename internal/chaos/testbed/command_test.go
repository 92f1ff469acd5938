package testbed

import (
	"context"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/faultproxy"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// A server that is taken for dead would let a harmless command count as a fault.
func TestAServerBehindASlowLinkIsIdentified(t *testing.T) {
	testmain.Long(t)
	link, err := faultproxy.New(redistest.Start(t, 1, redisproc.Options{})[0].Addr())
	require.NoError(t, err)
	defer link.Close()
	link.Set(faultproxy.Fault{DelayDown: 600 * time.Millisecond})
	tb := &Testbed{spec: Spec{Settings: Settings{NodeTimeout: 2 * time.Second}}}
	require.NotEmpty(t, tb.runID(t.Context(), &redis.Options{Addr: link.Addr()}))
}

func TestAServerThatDoesNotComeBackVoidsTheRun(t *testing.T) {
	server := redistest.Start(t, 1, redisproc.Options{})[0]
	server.Stop()
	tb := &Testbed{spec: Spec{NodeCommand: "true"}, Members: []*Member{{opt: &redis.Options{Addr: server.Addr()}}}}
	ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
	defer cancel()
	require.ErrorContains(t, tb.restore(ctx, 0, "start"), "may still be down")
}

// A kill that arrives after its start would leave the server down.
func TestAnInterruptLetsTheNodeCommandFinish(t *testing.T) {
	server := redistest.Start(t, 1, redisproc.Options{})[0]
	dir := t.TempDir()
	script := `cd ` + dir + `; touch begun; until test -e interrupted; do sleep 0.01; done; kill -STOP ` + strconv.Itoa(server.PID()) + `; touch finished`
	tb := &Testbed{spec: Spec{NodeCommand: script}, Members: []*Member{{opt: &redis.Options{Addr: server.Addr()}}}}

	ctx, cancel := context.WithCancel(t.Context())
	var harming sync.WaitGroup
	harming.Go(func() { _ = tb.harm(ctx, 0, "kill") })
	require.Eventually(t, func() bool { _, err := os.Stat(filepath.Join(dir, "begun")); return err == nil }, time.Minute, time.Millisecond)

	cancel()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "interrupted"), nil, 0o600))
	harming.Wait()
	require.FileExists(t, filepath.Join(dir, "finished"))
}

func TestACommandThatDoesNotWorkVoidsTheRun(t *testing.T) {
	tb := &Testbed{Members: []*Member{{Name: "10.0.0.1:7001", opt: &redis.Options{Addr: "10.0.0.1:7001"}}}}
	tb.spec = Spec{NodeCommand: `echo "no $REDLOCK_HOST $REDLOCK_PORT $REDLOCK_INDEX" >&2; exit 3`}
	err := tb.runNodeCommand(t.Context(), 0, "kill")
	require.ErrorContains(t, err, "REDLOCK_ACTION=kill REDLOCK_NODE=10.0.0.1:7001")
	require.ErrorContains(t, err, "exit status 3")
	require.ErrorContains(t, err, "no 10.0.0.1 7001 1")
}
