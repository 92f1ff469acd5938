package locktest

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/redlock-go/redlock"
)

// RegainVotes lets l try a lock now and then, and returns an error unless every node votes afterwards. The faults must
// be over and the other Lockers closed. Health is called only at the end, since it reads seals that an acquire does not.
func RegainVotes(ctx context.Context, l *redlock.Locker, sleep func(time.Duration)) error {
	nodes := NodesOf(l)

	// On a Cluster, Health checks the buckets of TryKey.
	name := "regain"
	for i := 0; len(nodes.SameSites(nodes.Prefix+name, nodes.Deployment.TryKey)) < len(nodes.Voters); i++ {
		name = fmt.Sprint("regain ", i)
	}

	// The first try may meet a node that is still thought to be down or in quarantine, and so miss that it lost its data.
	for range 2 {
		if lease, err := l.TryAcquire(ctx, name); err == nil {
			sleep(nodes.Timeout) // a release cancels the acquires that have not been sent yet
			_ = lease.Release(ctx)
		}
		var quarantine time.Duration
		for _, v := range nodes.Voters {
			quarantine = max(quarantine, v.Quarantine())
		}
		sleep(quarantine + 2*time.Second) // a dial and a seal may each be in their backoff
	}
	var all error
	for _, n := range l.Health(ctx).Nodes {
		if n.Err != nil {
			all = errors.Join(all, fmt.Errorf("%s does not vote again: %w", n.Node, n.Err))
		}
	}
	return all
}
