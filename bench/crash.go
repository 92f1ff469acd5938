package main

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
)

const (
	downAfter   = 5 * time.Second       // of the sentinels, as in the example of Redis' manual
	callEvery   = 50 * time.Millisecond // the resolution of an outage
	steadyCalls = 40                    // grants after a crash that show that the outage is over
	outageLimit = 90 * time.Second
)

// crash is one row of "bench -crash". All implementations on Redis see the same crash of the same servers.
type crash struct {
	id, about string
	kind      kind
	killed    int  // the first servers of the deployment
	restart   bool // they start again at once, empty
	impls     []string
}

var crashes = []crash{
	{"C1", fmt.Sprintf("Sentinel, down-after %v: the master crashes", downAfter), kindFailover, 1, false, onRedis},
	{"C2", "three nodes: one crashes (etcd: the leader)", kindPlain, 1, false, []string{nameRedlock, nameRedsync, nameEtcd}},
	{"C3", "three nodes: two crash and restart empty", kindPlain, 2, true, []string{nameRedlock, nameRedsync}},
	{"C4", "one server crashes and restarts empty", kindSingle, 1, true, onRedis},
}

// runCrashes measures the longest time without a grant around a crash. The rows mostly wait, so they run side by side.
func (p *plan) runCrashes(ctx context.Context, only *regexp.Regexp) (*networkReport, error) {
	n, start := &network{networkPlan: p.network}, time.Now()
	var tasks []task
	for _, c := range crashes {
		if !only.MatchString(c.id) {
			continue
		}
		kinds := []kind{c.kind}
		if slices.Contains(c.impls, nameEtcd) {
			kinds = append(kinds, kindEtcd)
		}
		at, stop, err := n.startDeployments(ctx, kinds...)
		if err != nil {
			return nil, err
		}
		defer stop()
		if c.kind == kindFailover {
			if err := setSentinelTimers(ctx, at[c.kind].given); err != nil {
				return nil, err
			}
		}
		tasks = append(tasks, n.crashTasks(c, at)...)
	}
	fmt.Fprintln(p.progress, "crashes …")
	together(ctx, tasks)
	return n.report("After a crash (SIGKILL), on loopback: the longest time without a grant", start), ctx.Err()
}

// setSentinelTimers undoes the short periods that redisproc sets for tests.
func setSentinelTimers(ctx context.Context, sentinels []string) (err error) {
	for _, addr := range sentinels {
		c := redis.NewClient(&redis.Options{Addr: addr})
		err = errors.Join(err,
			c.Do(ctx, "sentinel", "set", masterName, "down-after-milliseconds", downAfter.Milliseconds(), "failover-timeout", 10_000).Err(),
			c.Do(ctx, "sentinel", "debug", "info-period", 10_000, "publish-period", 2000, "ask-period", 1000).Err(), c.Close())
	}
	return err
}

// crashTasks returns the tasks of a row. The crash comes when the client of each has had a grant, or has failed.
func (n *network) crashTasks(c crash, at map[kind]*deployment) []task {
	var ready sync.WaitGroup
	var once sync.Once
	var struck error
	tasks := n.tasks(c.impls, []*row{n.row(c.id, c.about, unitSeconds, nil)}, func(ctx context.Context, impl string) ([]float64, error) {
		d := at[c.kind]
		if impl == nameEtcd {
			d = at[kindEtcd]
		}
		client, err := remotes[impl](&route{deployment: d}, settings{failFast: true})
		if err == nil {
			defer client.close()
			_, err = n.pair(ctx, client, 0)
		}
		ready.Done()
		if err != nil {
			return nil, err
		}
		gap, err := n.outage(ctx, client, func() error {
			ready.Wait()
			pause(ctx, n.span)
			once.Do(func() { struck = c.strike(ctx, at) })
			return struck
		})
		return []float64{gap.Seconds()}, err
	})
	for _, impl := range c.impls {
		if slices.Contains(n.impls, impl) && (impl != nameEtcd || n.etcd != "") {
			ready.Add(1)
		}
	}
	return tasks
}

func (c crash) strike(ctx context.Context, at map[kind]*deployment) (err error) {
	if d := at[kindEtcd]; d != nil {
		leader, err := d.members.leader(ctx)
		if err != nil {
			return err
		}
		_ = leader.Kill()
	}
	victims := at[c.kind].procs[:c.killed]
	for _, s := range victims {
		s.Kill()
	}
	if c.restart {
		err = each(len(victims), func(i int) error { return victims[i].Restart(ctx, true) })
	}
	return err
}

// outage calls for a free lock at a steady rate while strike runs, and afterwards until grants are steady again. It returns
// the longest time between two grants. Calls overlap, so that one that hangs does not delay the next, and each has a second.
func (n *network) outage(ctx context.Context, c remote, strike func() error) (longest time.Duration, err error) {
	ctx, cancel := context.WithTimeout(ctx, outageLimit)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	struck, grants := make(chan error, 1), make(chan time.Time)
	wg.Go(func() { struck <- strike() })
	call := func() {
		limited, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		if release, err := c.acquire(limited, n.fresh()); err == nil {
			select {
			case grants <- time.Now():
			case <-ctx.Done():
			}
			_ = release()
		}
	}
	ticker := time.NewTicker(callEvery)
	defer ticker.Stop()
	for last, count := time.Now(), 0; struck != nil || count < steadyCalls; {
		select {
		case <-ticker.C:
			wg.Go(call)
		case at := <-grants:
			longest, last, count = max(longest, at.Sub(last)), at, count+1
		case err := <-struck:
			struck, count = nil, 0
			if err != nil {
				return 0, err
			}
		case <-ctx.Done():
			return max(longest, time.Since(last)), fmt.Errorf("grants had not resumed: %w", ctx.Err())
		}
	}
	return longest, nil
}
