package lockkeys

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/chaos/faultproxy"
	"github.com/redlock-go/redlock/internal/chaos/runclock"
	"github.com/redlock-go/redlock/internal/chaos/testbed"
)

// A lock that nobody asks for is never granted twice, so a pass needs proof that a rival has asked. This file gives the
// scripts that proof.

// quarantineKey is part of the name of a node's quarantine key. A client of redlock that finds the node quarantined
// sends no request for the lock itself, so a request for this key counts as one.
const quarantineKey = "redlock:quarantine:"

// Listener notices a request for a lock's keys. While the holder is paused, that shows that a rival competes.
// Without keys it notices any request.
type Listener struct {
	clock   runclock.Clock
	heard   atomic.Int64 // the time of the first request
	stop    context.CancelFunc
	reading sync.WaitGroup
}

// Listen starts a listener on all members. A master that does not answer is not heard. With isAfterRestart, a request
// for a server's INFO counts too.
func (r *Reader) Listen(ctx context.Context, keys Keys, isAfterRestart bool) *Listener {
	l := &Listener{clock: r.clock}
	words := []string{quarantineKey}
	for _, k := range keys {
		words = append(words, quoteAsMonitor(k.Name))
	}
	if isAfterRestart {
		// A careful lock reads the uptime, and then does not ask a restarted server for its key.
		words = append(words, `"INFO"`, `"info"`)
	}
	isForLock := func(line string) bool {
		return len(keys) == 0 || slices.ContainsFunc(words, func(word string) bool { return strings.Contains(line, word) })
	}

	// A program may reach self-hosted masters without a proxy, so these are watched with MONITOR. On a user's nodes
	// that would expose the traffic of others, so the proxies are used there.
	ctx, l.stop = context.WithCancel(ctx)
	r.testbed.EachMember(func(_ int, m *testbed.Member) {
		if r.testbed.HasUserNodes {
			m.Proxies.Each(l.tap(ctx, keys))
		} else if master, err := m.Master(ctx); err == nil {
			l.monitor(ctx, master.Addr, isForLock)
		}
	})
	return l
}

// ListenAt starts a listener that hears only the clients of some sides, at their proxies. So the holder need not be paused.
func (r *Reader) ListenAt(ctx context.Context, keys Keys, sides []int) *Listener {
	l := &Listener{clock: r.clock}
	ctx, l.stop = context.WithCancel(ctx)
	for _, m := range r.testbed.Members {
		for _, side := range sides {
			m.Proxies.OnSide(side, l.tap(ctx, keys))
		}
	}
	return l
}

// HeardAt returns the time of the first request, or 0.
func (l *Listener) HeardAt() time.Duration { return time.Duration(l.heard.Load()) }

func (l *Listener) noteRequest() { l.heard.CompareAndSwap(0, int64(l.clock.Now())) }

// Close stops listening. It may be called again.
func (l *Listener) Close() {
	l.stop()
	l.reading.Wait()
}

// tap returns a function that lets the listener hear the requests at a proxy, until ctx ends.
func (l *Listener) tap(ctx context.Context, keys Keys) func(*faultproxy.Proxy) {
	gate := faultproxy.Gate{Request: func(_ context.Context, request []byte) {
		if keys.MayBeNamedBy(request) {
			l.noteRequest()
		}
	}}
	return func(p *faultproxy.Proxy) { context.AfterFunc(ctx, p.AddGate(gate)) }
}

// monitor watches a server's commands in the background. It returns once the server has confirmed MONITOR, so that no
// later request is missed.
func (l *Listener) monitor(ctx context.Context, addr string, isForLock func(line string) bool) {
	conn, err := (&net.Dialer{Timeout: testbed.RequestLimit}).DialContext(ctx, "tcp", addr)
	if err != nil {
		return
	}
	context.AfterFunc(ctx, func() { _ = conn.Close() })

	in := bufio.NewReader(conn)
	_ = conn.SetDeadline(time.Now().Add(testbed.RequestLimit))
	fmt.Fprint(conn, "MONITOR\r\n")
	if _, err := in.ReadString('\n'); err != nil {
		return
	}
	_ = conn.SetDeadline(time.Time{})

	l.reading.Go(func() {
		defer conn.Close()
		for l.HeardAt() == 0 {
			line, err := in.ReadString('\n')
			if err != nil {
				return
			}
			if isForLock(line) {
				l.noteRequest()
			}
		}
	})
}

// quoteAsMonitor writes an argument as MONITOR shows it.
func quoteAsMonitor(arg string) string {
	const escaped, letters = "\\\"\n\r\t\a\b", `\"nrtab`
	var b strings.Builder
	for _, c := range []byte(arg) {
		switch i := strings.IndexByte(escaped, c); {
		case i >= 0:
			b.WriteString(`\` + letters[i:i+1])
		case c < ' ' || c > '~':
			fmt.Fprintf(&b, `\x%02x`, c)
		default:
			b.WriteByte(c)
		}
	}
	return `"` + b.String() + `"`
}
