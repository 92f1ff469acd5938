package testbed

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os/exec"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/runclock"
)

// This file kills or pauses a user's nodes, one at a time, through the command of --allow-node-faults.

// ErrNoMinority is the refusal to harm nodes of which one is no minority.
var ErrNoMinority = errors.New("--allow-node-faults harms only a minority of your nodes, so it needs three of them, or three votes on three masters of a Cluster; " +
	"leave it out, or start such a deployment with --self-hosted")

// runNodeCommand has the user's command carry out an action on node i. Both are passed in the environment and not in
// the command's text, so that nothing has to be quoted.
func (tb *Testbed) runNodeCommand(ctx context.Context, i int, action string) error {
	m := tb.Members[i]
	host, port, _ := net.SplitHostPort(m.opt.Addr)

	last := new(Tail)
	cmd := exec.CommandContext(ctx, "/bin/sh", "-c", tb.spec.NodeCommand)
	cmd.Env = append(WithoutSecrets(), "REDLOCK_ACTION="+action, "REDLOCK_NODE="+m.Name, "REDLOCK_HOST="+cmp.Or(host, m.opt.Addr), "REDLOCK_PORT="+port,
		fmt.Sprint("REDLOCK_INDEX=", i+1))
	cmd.Stdout = last
	cmd.Stderr = last
	cmd.WaitDelay = 100 * time.Millisecond // a server that it starts may keep the output open

	if err := cmd.Run(); err != nil && !errors.Is(err, exec.ErrWaitDelay) {
		return fmt.Errorf("the command for node faults, REDLOCK_ACTION=%s REDLOCK_NODE=%s: %w: %s", action, m.Name, err, last.End(tb.Secrets))
	}
	return nil
}

// effectTimeout is how long the action of a command may take after the command has ended, as a graceful stop does.
const effectTimeout = 10 * time.Second

// harm kills or stops the master of node i. A command that succeeds and leaves the same server answering has failed.
func (tb *Testbed) harm(ctx context.Context, i int, action string) error {
	// m.opt tells restore which server was harmed, since another may be the master by then.
	m := tb.Members[i]
	master, err := m.Master(ctx)
	m.opt = master
	if err != nil {
		m.opt = nil
		return err
	}
	before := tb.runID(ctx, master)

	// An interrupt lets the command finish, or its harm could arrive after the undoing.
	finishing, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, func() {
		_ = runclock.Sleep(finishing, UndoTimeout)
		cancel()
	})()
	if err := tb.runNodeCommand(finishing, i, action); err != nil {
		return err
	}

	// Wait until the old process no longer answers. If it did not answer before, there is nothing to compare.
	for end := time.Now().Add(effectTimeout); before != "" && tb.runID(finishing, master) == before; {
		if time.Now().After(end) || runclock.Sleep(finishing, 50*time.Millisecond) != nil {
			return fmt.Errorf("the command for node faults succeeded for REDLOCK_ACTION=%s, but the same server still answers at %s", action, master.Addr)
		}
	}
	return nil
}

// runID identifies the server process that answers. It is "" if none does. The limit is for each step of connecting and
// asking, so a distant server has time for all its round trips, and a stopped one is noticed at the first.
func (tb *Testbed) runID(ctx context.Context, at *redis.Options) (id string) {
	_ = withTimeout(at, max(500*time.Millisecond, 2*tb.spec.Settings.NodeTimeout), func(c *redis.Client) error {
		id = c.InfoMap(ctx, "server").Item("Server", "run_id")
		return nil
	})
	return id
}

// restore undoes harm by the action "start" or "cont", and waits until the server answers. A command may know "stop" as
// a shutdown, as docker does. So if "cont" fails, "start" is tried before the run ends, provided that the user has allowed it.
func (tb *Testbed) restore(ctx context.Context, i int, action string) error {
	harmed := tb.Members[i].opt
	if harmed == nil {
		return nil // its master was not found, so it was not harmed
	}

	trying := ctx
	cancel := func() {}
	if action == "cont" && tb.spec.MayKill {
		trying, cancel = context.WithTimeout(ctx, effectTimeout) // leaves time for "start"
	}
	defer cancel()

	err := retry(trying, func() error { return tb.runNodeCommand(ctx, i, action) })
	switch {
	case err == nil:
		ping := func(c *redis.Client) error { return c.Ping(ctx).Err() }
		err = retry(ctx, func() error { return withClient(harmed, ping) })
		if err == nil {
			return nil
		}
		err = fmt.Errorf("the command for node faults succeeded for REDLOCK_ACTION=%s, but %s does not answer: %w", action, harmed.Addr, err)
	case action == "cont" && tb.spec.MayKill:
		if startErr := tb.runNodeCommand(ctx, i, "start"); startErr == nil {
			return fmt.Errorf("%w; the node was started with REDLOCK_ACTION=start instead; if the command knows only kill and start, add --node-faults kill", err)
		}
	}
	return fmt.Errorf("%w; the node may still be down, so look after it", err)
}

// checkMinority refuses a command for node faults if the loss of one member could cost the quorum.
func (tb *Testbed) checkMinority() error {
	if slices.ContainsFunc(tb.Members, func(m *Member) bool { return m.votes > Minority(tb.Votes) }) {
		return fmt.Errorf("chaos: %w", ErrNoMinority)
	}
	return nil
}

// checkEvery is the pause between two checks of nodes that recover.
const checkEvery = 500 * time.Millisecond

// AwaitRecovery returns when all nodes vote again. A node that had a problem before the run only has to answer.
func (tb *Testbed) AwaitRecovery(ctx context.Context) {
	isBehind := func(now redlock.NodeReport) bool {
		if now.OK {
			return false
		}
		return now.RoundTrip == 0 || !slices.Contains(tb.unhealthy, now.Node)
	}

	for runclock.Sleep(ctx, checkEvery) == nil && slices.ContainsFunc(tb.locker.Check(ctx), isBehind) {
		continue
	}
}
