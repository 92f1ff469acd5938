package node

import (
	"context"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/hedge"
)

// This file opens a Voter's connections: the one that the pipeline wants, and a second beside one that is late. At the
// node timeout a slow server looks like a connection that a firewall has dropped. Only in the latter case does a second
// connection answer sooner. The connection's Watchdog (package hedge) calls handleSilence and tryQuicker.

// sharedConn is a Conn that other nodes use too.
type sharedConn interface {
	// Attach makes this the node's connection, of several that may have been dialled. It returns the connection check
	// and the Watchdog of the whole connection.
	Attach() (*Greeting, *hedge.Watchdog)
}

// dialled is a connection that the pipeline does not use yet.
type dialled struct {
	conn     backend.Conn
	began    clock.Instant // when its dial did
	greeting *Greeting     // nil if it has had no connection check
}

func (d dialled) close() {
	if d.conn != nil {
		d.conn.Close()
	}
}

func (v *Voter) attempts(try func(context.Context) (dialled, error)) hedge.Attempts[dialled] {
	return hedge.Attempts[dialled]{Try: try, Discard: dialled.close, Timeout: v.pipeline.Timeout, Pace: &v.dials, Group: &v.wg}
}

// withOvertime returns a context whose late requests go on, and are reported to the pipeline through mark.
func (v *Voter) withOvertime(ctx context.Context, mark func(*Pipeline, error, clock.Moment) []Result) context.Context {
	return hedge.WithOvertime(ctx, func(err error) {
		v.update(func(p *Pipeline, now clock.Moment) []Result {
			if ctx.Err() != nil {
				return nil // the request is no longer wanted, so its delay must not take the node down
			}
			return mark(p, err, now)
		})
		v.Notify() // a release may have been queued behind a call that has failed now
	})
}

// dial connects the pipeline.
func (v *Voter) dial() {
	var err error
	d, usable := v.takeSecond()
	if !usable {
		d.close()
		d, err = hedge.Do(v.withOvertime(v.ctx, (*Pipeline).MarkStalled), v.attempts(v.open))
	}

	var whole *hedge.Watchdog
	if shared, ok := d.conn.(sharedConn); ok {
		d.greeting, whole = shared.Attach()
	}

	v.update(func(p *Pipeline, now clock.Moment) []Result {
		v.conn = d.conn
		v.watchdog = hedge.NewWatchdog(v.pipeline.Timeout, whole, &v.dials, &v.wg, hedge.Alarms{OnSilent: v.handleSilence, OnSlow: v.tryQuicker})
		if p.isVoterClosing {
			return nil // an aborted dial says nothing about the node
		}
		p.dialBegan = d.began
		return p.Dialled(err, d.greeting, now)
	})
}

// open makes one attempt to connect.
func (v *Voter) open(ctx context.Context) (dialled, error) {
	began := clock.Quick(v.clock).Instant
	conn, err := v.dialer.Dial(ctx, v.pipeline.Timeout)
	if err != nil {
		return dialled{}, err
	}
	return dialled{conn: conn, began: began}, nil
}

// openAndGreet is like open, but also waits for a connection check. A handshake alone does not show that a connection is
// better than a silent one, since a proxy may answer it in place of its slow server.
func (v *Voter) openAndGreet(ctx context.Context) (dialled, error) {
	d, err := v.open(ctx)
	if err != nil {
		return d, err
	}

	var r [1]backend.Reply
	sent := clock.Quick(v.clock).Instant
	err = hedge.Call(ctx, d.conn, v.pipeline.Timeout, []backend.Call{{Op: backend.Hello, Brief: v.pipeline.Deployment.IsTestMode()}}, r[:])
	if err == nil && r[0].Code != backend.OK {
		err = diag.Explain(r[0].Err)
	}
	if err != nil {
		d.close()
		return dialled{}, err
	}

	d.greeting = &Greeting{Reply: r[0], Sent: sent, Answered: clock.Quick(v.clock).Instant}
	return d, nil
}

// handleSilence fails the callers of a silent connection, and replaces it if a second connection answers first.
func (v *Voter) handleSilence(silence context.Context) {
	var drops int
	var conn backend.Conn
	var watchdog *hedge.Watchdog // nil if there is nothing to wait for
	v.update(func(p *Pipeline, now clock.Moment) (results []Result) {
		// The reply may have come while this goroutine waited for the mutex.
		if silence.Err() == nil {
			results = p.MarkSilent(now)
			if !p.mustAbort() {
				drops = p.drops
				conn = v.conn
				watchdog = v.watchdog
			}
		}
		return results
	})
	if watchdog == nil {
		return
	}

	ctx := v.withOvertime(silence, (*Pipeline).MarkStalled)
	watchdog.AwaitReason(ctx, conn)
	second, ok := hedge.Retry(ctx, v.attempts(v.openAndGreet))
	if ok {
		v.replaceBy(second, drops, func(*Pipeline) bool { return silence.Err() == nil })
	}
}

// tryQuicker replaces a connection whose replies are all late, if a second one answers in time.
func (v *Voter) tryQuicker() {
	drops := guarded(v, func(p *Pipeline, _ clock.Moment) int { return p.drops })
	if second, err := hedge.InTime(v.ctx, v.openAndGreet); err == nil {
		v.replaceBy(second, drops, func(p *Pipeline) bool { return p.slow && p.serves() })
	}
}

// replaceBy gives up the connection for second if that is still wanted, and closes second otherwise. drops is the
// pipeline's count from before second was dialled.
func (v *Voter) replaceBy(second dialled, drops int, isWanted func(*Pipeline) bool) {
	v.change(func(p *Pipeline) {
		if isWanted(p) && v.second.conn == nil {
			p.replace()
			v.second = second
			v.secondDrops = drops + 1 // replace counts as one drop
			second = dialled{}        // the Voter has it now, so it is not closed below
		}
	})
	second.close()
}
