package chaos

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/chaos/faultproxy"
	"github.com/redlock-go/redlock/internal/chaos/runclock"
)

// This file says what each kind of fault does to one node, and how that is undone. The caller decides when.

// apply begins a fault at node i. side is that of the fault's client.
func (tb *testbed) apply(ctx context.Context, f *Fault, i, side int) error {
	m := tb.members[i]

	ask := func(args ...any) error {
		return withClient(m.opt, func(c *redis.Client) error { return c.Do(ctx, args...).Err() })
	}
	switch f.Kind {
	case FailoverByHand, KillMaster, StopMaster, LaggingReplica, IsolateMaster, MoveSlots, StallReplicas, ReplaceMaster:
		return m.replicaSet.apply(ctx, f)
	case Backup, FreeBacklog, PlannedFailover, RollingUpgrade, AddMaster, RemoveMaster:
		return tb.maintain(ctx, f.Kind, m)
	case KillEmpty, KillEverySec, KillAlways:
		m.server.Kill()
	case KillWrongClock:
		m.server.Kill()
		return errors.Join(m.clock.Set(f.Offset, 1), m.server.Restart(ctx, true))
	case StopServer:
		m.server.Stop()
	case FlushAll:
		return ask("FLUSHALL")
	case ScriptFlush:
		return ask("SCRIPT", "FLUSH")
	case MaxMemory:
		return ask("CONFIG", "SET", "maxmemory", "1")
	case Eviction:
		// With so much room nothing is evicted, but clients must notice the policy all the same. They read it when they
		// connect, so their connections are reset.
		err := errors.Join(ask("CONFIG", "SET", "maxmemory", "1gb"), ask("CONFIG", "SET", "maxmemory-policy", "allkeys-lru"))
		m.proxies.each((*faultproxy.Proxy).Reset)
		return err
	case EvictVolatile, EvictAllKeys:
		return tb.evict(ctx, f.Kind, m)
	case ClockRate:
		return m.clock.Set(0, f.Rate)
	case ClockForward:
		m.ahead += f.Offset // the jump is never undone, so jumps add up
		return m.clock.Set(m.ahead, 1)
	case CommandKill:
		return tb.harm(ctx, i, "kill")
	case CommandStop:
		return tb.harm(ctx, i, "stop")
	case ReplicaNowhere:
		return ask("REPLICAOF", "127.0.0.1", "1")
	case ReplicaPeer:
		host, port, _ := strings.Cut(tb.members[f.Peer].server.Addr(), ":")
		return ask("REPLICAOF", host, port)
	case DeleteKeys:
		return tb.deleteKeys(ctx, i)
	default:
		m.applyNetworkFault(f, side)
	}
	return nil
}

// deleteKeys deletes all keys of a member but its seals, in whichever database a program has them.
func (tb *testbed) deleteKeys(ctx context.Context, member int) error {
	dbs, err := tb.listDatabases(ctx, member)
	for _, db := range dbs {
		err = errors.Join(err, tb.withDatabase(ctx, member, db, func(c *redis.Client) error {
			keys, err := scan(ctx, c, "*")
			keys = slices.DeleteFunc(keys, func(key string) bool { return tb.seals[key] })
			return errors.Join(err, deleteEach(ctx, c, keys))
		}))
	}
	return err
}

// applyNetworkFault sets a fault in the member's proxies. side is that of the fault's client.
func (m *member) applyNetworkFault(f *Fault, side int) {
	var p faultproxy.Fault
	switch f.Kind {
	case BlackholeUp:
		p.BlackholeUp = true
	case BlackholeDown:
		p.BlackholeDown = true
	case HoldUp:
		p.HoldUp = true
	case HoldDown:
		p.HoldDown = true
	case Delay:
		p.DelayUp = f.Delay
		p.DelayDown = f.Delay
	case CutReply:
		p.CutReplyAfter = f.Amount
	case DropReplies:
		p.DropReplies = f.Amount
		p.DropThenReset = true
	case Refuse:
		p.RefuseNew = true
	}

	set := func(proxy *faultproxy.Proxy) {
		proxy.Set(p)
		if f.Kind == Refuse || f.Kind == Reset {
			proxy.Reset()
		}
	}
	if f.OneSide {
		m.proxies.onSide(side, set)
	} else {
		m.proxies.each(set)
	}
}

// cutSide loses all traffic between the nodes and the clients of one side, until healSide.
func (tb *testbed) cutSide(side int) { tb.setSide(side, blackhole) }

// healSide ends the network faults of one side.
func (tb *testbed) healSide(side int) { tb.setSide(side, faultproxy.Fault{}) }

func (tb *testbed) setSide(side int, to faultproxy.Fault) {
	for _, m := range tb.members {
		m.proxies.onSide(side, func(p *faultproxy.Proxy) { p.Set(to) })
	}
}

// undo ends a fault at node i.
func (tb *testbed) undo(ctx context.Context, f *Fault, i int) error {
	m := tb.members[i]
	ask := func(args ...any) error {
		return withClient(m.opt, func(c *redis.Client) error { return c.Do(ctx, args...).Err() })
	}
	switch f.Kind {
	case FailoverByHand, KillMaster, StopMaster, LaggingReplica, IsolateMaster, MoveSlots, ReplaceMaster:
		return m.replicaSet.undo(ctx, f)
	case KillEmpty, KillEverySec, KillAlways:
		return m.server.Restart(ctx, f.Kind == KillEmpty)
	case KillWrongClock, ClockRate:
		return m.clock.Set(0, 1)
	case StopServer:
		m.server.Cont()
	case MaxMemory:
		return retry(ctx, func() error { return ask("CONFIG", "SET", "maxmemory", strconv.Itoa(0)) })
	case ReplicaNowhere, ReplicaPeer:
		return retry(ctx, func() error { return ask("REPLICAOF", "NO", "ONE") })
	case Eviction:
		return retry(ctx, func() error {
			return errors.Join(ask("CONFIG", "SET", "maxmemory-policy", "noeviction"), ask("CONFIG", "SET", "maxmemory", "0"))
		})
	case CommandKill:
		return tb.restore(ctx, i, "start")
	case CommandStop:
		return tb.restore(ctx, i, "cont")
	case FlushAll, ScriptFlush, DeleteKeys, ClockForward, StallReplicas, EvictVolatile, EvictAllKeys: // these are not undone
	default:
		m.proxies.each((*faultproxy.Proxy).Heal)
	}
	return nil
}

// retry calls do until it succeeds or ctx ends. A server under load may be late, and a fault that stays would make the
// rest of the run worthless.
func retry(ctx context.Context, do func() error) error {
	for {
		err := do()
		if err == nil || runclock.Sleep(ctx, 50*time.Millisecond) != nil {
			return err
		}
	}
}
