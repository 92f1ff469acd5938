package testbed

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/chaos/fault"
	"github.com/redlock-go/redlock/internal/chaos/faultproxy"
	"github.com/redlock-go/redlock/internal/chaos/runclock"
)

// This file says what each kind of fault does to one node, and how that is undone. The caller decides when.

// UndoTimeout bounds how long a fault takes to be undone, on a machine with load.
const UndoTimeout = 30 * time.Second

// Apply begins a fault at node i. side is that of the fault's client.
func (tb *Testbed) Apply(ctx context.Context, f *fault.Fault, i, side int) error {
	m := tb.Members[i]

	ask := func(args ...any) error {
		return withClient(m.opt, func(c *redis.Client) error { return c.Do(ctx, args...).Err() })
	}
	switch f.Kind {
	case fault.FailoverByHand, fault.KillMaster, fault.StopMaster, fault.LaggingReplica, fault.IsolateMaster, fault.MoveSlots, fault.StallReplicas, fault.ReplaceMaster:
		return m.replicaSet.apply(ctx, f)
	case fault.Backup, fault.FreeBacklog, fault.PlannedFailover, fault.RollingUpgrade, fault.AddMaster, fault.RemoveMaster:
		return tb.maintain(ctx, f.Kind, m)
	case fault.KillEmpty, fault.KillEverySec, fault.KillAlways:
		m.server.Kill()
	case fault.KillWrongClock:
		m.server.Kill()
		return errors.Join(m.clock.Set(f.Offset, 1), m.server.Restart(ctx, true))
	case fault.StopServer:
		m.server.Stop()
	case fault.FlushAll:
		return ask("FLUSHALL")
	case fault.ScriptFlush:
		return ask("SCRIPT", "FLUSH")
	case fault.MaxMemory:
		return ask("CONFIG", "SET", "maxmemory", "1")
	case fault.Eviction:
		// With so much room nothing is evicted, but clients must notice the policy all the same. They read it when they
		// connect, so their connections are reset.
		err := errors.Join(ask("CONFIG", "SET", "maxmemory", "1gb"), ask("CONFIG", "SET", "maxmemory-policy", "allkeys-lru"))
		m.Proxies.Each((*faultproxy.Proxy).Reset)
		return err
	case fault.EvictVolatile, fault.EvictAllKeys:
		return tb.evict(ctx, f.Kind, m)
	case fault.ClockRate:
		return m.clock.Set(0, f.Rate)
	case fault.ClockForward:
		m.ahead += f.Offset // the jump is never undone, so jumps add up
		return m.clock.Set(m.ahead, 1)
	case fault.CommandKill:
		return tb.harm(ctx, i, "kill")
	case fault.CommandStop:
		return tb.harm(ctx, i, "stop")
	case fault.ReplicaNowhere:
		return ask("REPLICAOF", "127.0.0.1", "1")
	case fault.ReplicaPeer:
		host, port, _ := strings.Cut(tb.Members[f.Peer].server.Addr(), ":")
		return ask("REPLICAOF", host, port)
	case fault.DeleteKeys:
		return tb.deleteKeys(ctx, i)
	default:
		m.applyNetworkFault(f, side)
	}
	return nil
}

// deleteKeys deletes all keys of a member but its seals, in whichever database a program has them.
func (tb *Testbed) deleteKeys(ctx context.Context, member int) error {
	dbs, err := tb.ListDatabases(ctx, member)
	for _, db := range dbs {
		err = errors.Join(err, tb.WithDatabase(ctx, member, db, func(c *redis.Client) error {
			keys, err := Scan(ctx, c, "*")
			keys = slices.DeleteFunc(keys, func(key string) bool { return tb.seals[key] })
			return errors.Join(err, deleteEach(ctx, c, keys))
		}))
	}
	return err
}

// applyNetworkFault sets a fault in the member's proxies. side is that of the fault's client.
func (m *Member) applyNetworkFault(f *fault.Fault, side int) {
	var p faultproxy.Fault
	switch f.Kind {
	case fault.BlackholeUp:
		p.BlackholeUp = true
	case fault.BlackholeDown:
		p.BlackholeDown = true
	case fault.HoldUp:
		p.HoldUp = true
	case fault.HoldDown:
		p.HoldDown = true
	case fault.Delay:
		p.DelayUp = f.Delay
		p.DelayDown = f.Delay
	case fault.CutReply:
		p.CutReplyAfter = f.Amount
	case fault.DropReplies:
		p.DropReplies = f.Amount
		p.DropThenReset = true
	case fault.Refuse:
		p.RefuseNew = true
	}

	set := func(proxy *faultproxy.Proxy) {
		proxy.Set(p)
		if f.Kind == fault.Refuse || f.Kind == fault.Reset {
			proxy.Reset()
		}
	}
	if f.OneSide {
		m.Proxies.OnSide(side, set)
	} else {
		m.Proxies.Each(set)
	}
}

// CutSide loses all traffic between the nodes and the clients of one side, until HealSide.
func (tb *Testbed) CutSide(side int) { tb.setSide(side, blackhole) }

// HealSide ends the network faults of one side.
func (tb *Testbed) HealSide(side int) { tb.setSide(side, faultproxy.Fault{}) }

func (tb *Testbed) setSide(side int, to faultproxy.Fault) {
	for _, m := range tb.Members {
		m.Proxies.OnSide(side, func(p *faultproxy.Proxy) { p.Set(to) })
	}
}

// Undo ends a fault at node i.
func (tb *Testbed) Undo(ctx context.Context, f *fault.Fault, i int) error {
	m := tb.Members[i]
	ask := func(args ...any) error {
		return withClient(m.opt, func(c *redis.Client) error { return c.Do(ctx, args...).Err() })
	}
	switch f.Kind {
	case fault.FailoverByHand, fault.KillMaster, fault.StopMaster, fault.LaggingReplica, fault.IsolateMaster, fault.MoveSlots, fault.ReplaceMaster:
		return m.replicaSet.undo(ctx, f)
	case fault.KillEmpty, fault.KillEverySec, fault.KillAlways:
		return m.server.Restart(ctx, f.Kind == fault.KillEmpty)
	case fault.KillWrongClock, fault.ClockRate:
		return m.clock.Set(0, 1)
	case fault.StopServer:
		m.server.Cont()
	case fault.MaxMemory:
		return retry(ctx, func() error { return ask("CONFIG", "SET", "maxmemory", strconv.Itoa(0)) })
	case fault.ReplicaNowhere, fault.ReplicaPeer:
		return retry(ctx, func() error { return ask("REPLICAOF", "NO", "ONE") })
	case fault.Eviction:
		return retry(ctx, func() error {
			return errors.Join(ask("CONFIG", "SET", "maxmemory-policy", "noeviction"), ask("CONFIG", "SET", "maxmemory", "0"))
		})
	case fault.CommandKill:
		return tb.restore(ctx, i, "start")
	case fault.CommandStop:
		return tb.restore(ctx, i, "cont")
	case fault.FlushAll, fault.ScriptFlush, fault.DeleteKeys, fault.ClockForward, fault.StallReplicas, fault.EvictVolatile, fault.EvictAllKeys: // these are not undone
	default:
		m.Proxies.Each((*faultproxy.Proxy).Heal)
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
