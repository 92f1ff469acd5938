package cluster

import (
	"context"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/hedge"
)

// This file keeps the link to one member: it dials, and replaces a link that is silent, refused or misled.

// member is one server of the Cluster, used by up to 64 buckets. After a failover they all need the same information
// from it, so they share one dial and one query.
type member struct {
	owners     *Owners
	addr       string
	refs       int                // number of buckets and queries that use the member; guarded by owners.mu
	inquiredAt time.Time          // when an inquiry last asked the member; guarded by owners.mu
	ctx        context.Context    // for dials
	forget     context.CancelFunc // ends ctx

	dialing    *hedge.Turns         // admits one dial at a time, and guards dialErr and spareUntil
	pace       hedge.Pace           // of the attempts within the dials
	dials      atomic.Uint64        // owners.dials, as of this member's last dial
	links      atomic.Uint64        // number of links that were opened, used or not
	dialErr    error                // the error of the last dial
	spareUntil time.Time            // until when dialErr stands for a member that owns no bucket
	link       atomic.Pointer[link] // nil until a dial has succeeded

	viewSem     chan struct{} // admits one fetchView at a time, and guards view
	viewQueries atomic.Uint64 // number of queries that fetchView has started
	view        *mergedView   // the result of the last query; nil if it failed

	peersSem     chan struct{}         // admits one askPeers at a time
	peersQueries atomic.Uint64         // number of rounds that askPeers has started
	lastRound    atomic.Pointer[round] // nil until one has ended

	plainAsked atomic.Pointer[time.Time] // of the first request for a plain key since the last one was answered; nil if none
}

// spareFor is the pause after a member that owns no bucket could not be dialled. It only delays a proof.
const spareFor = 2 * time.Second

func newMember(o *Owners, addr string) *member {
	ctx, forget := context.WithCancel(o.ctx)
	return &member{
		owners: o, addr: addr, ctx: ctx, forget: forget, dialing: hedge.NewTurns(ctx, &o.wg), pace: hedge.Pace{Patience: o.patience},
		viewSem: make(chan struct{}, 1), peersSem: make(chan struct{}, 1),
	}
}

// connect returns a link to the server that is not silent, dialing if necessary. isNew reports that a dial has ended
// during the call; the replacement of a silent link does not count as one. Callers that wait for the same dial share
// its result. ctx ends only a wait, so a lookup that already has its majority still queries every server that is
// connected.
func (m *member) connect(ctx context.Context) (l *link, isNew bool, err error) {
	return m.connectSince(ctx, m.owners.dials.Load())
}

// connectSince is connect for a caller that also shares the dials that have ended since Owners.dials was before.
func (m *member) connectSince(ctx context.Context, before uint64) (l *link, isNew bool, err error) {
	l = m.link.Load()
	if l != nil && m.isReady(l) && m.ctx.Err() == nil {
		return l, false, nil
	}

	l, err = hedge.InTurn(ctx, m.dialing, func(ctx context.Context) (*link, error) {
		l := m.link.Load()
		if l != nil && m.shouldRedial(l) {
			l.close()
		}

		switch {
		case l != nil && !l.isClosing():
			return m.replaceIfSilent(ctx, l), nil
		case m.dials.Load() > before && m.dialErr != nil: // a dial has failed while this caller waited for its turn
			return nil, m.dialErr
		case m.dialErr != nil && time.Now().Before(m.spareUntil) && m.ownsNothing():
			// A dead old master would otherwise be dialled by each lookup, and by each bucket's inquiry.
			return nil, m.dialErr
		}

		defer func() { m.dials.Store(m.owners.dials.Add(1)) }()
		l, m.dialErr = hedge.Do(ctx, m.attempts(m.open))
		m.spareUntil = time.Now().Add(hedge.NewJitter().Shorten(spareFor))
		if m.dialErr == nil {
			m.use(l)
		}
		return l, m.dialErr
	})
	return l, err == nil && m.dials.Load() > before, err
}

// ownsNothing reports whether the last view shows other members as the masters.
func (m *member) ownsNothing() bool {
	view := m.owners.lastView()
	return view != nil && !slices.Contains(view.masterAddrs(), m.addr)
}

// isReady reports whether l is open, and there is no reason to replace it.
func (m *member) isReady(l *link) bool {
	return !l.isClosing() && !m.shouldRedial(l) && l.watchdog.Silence() == nil
}

// shouldRedial reports whether l should now be replaced, because the server is the wrong one, or has refused this client,
// as for a wrong password. A new connection may have other credentials, or reach another server at the same address.
func (m *member) shouldRedial(l *link) bool {
	isMisled := m.isMisled(l) //mutant:MisledForGood false
	isUseless := isMisled || l.refused.Load()
	return isUseless && l.mayRedial()
}

// isMisled reports whether l leads to none of the masters that the last view has at the member's address. Such a link
// works, so nothing else would replace it once a stale name is right again.
func (m *member) isMisled(l *link) bool {
	r := l.nodes.Load()
	view := m.owners.lastView()
	if r == nil || view == nil || m.owners.testMode {
		return false
	}

	// Two masters have one address while one has taken it over, and the other has not returned yet.
	expected := view.mastersAt(m.addr)
	if len(expected) == 0 || slices.ContainsFunc(expected, r.isFrom) {
		return false
	}
	return l.redirected.Load() || !m.owners.mayBeProxy(m.addr, r) // a proxy would serve every slot
}

func (m *member) attempts(try func(context.Context) (*link, error)) hedge.Attempts[*link] {
	return hedge.Attempts[*link]{Try: try, Discard: (*link).close, Timeout: m.owners.timeout, Pace: &m.pace, Group: &m.owners.wg}
}

// openAt connects to addr, one of the addresses that may lead to the member.
func (m *member) openAt(ctx context.Context, addr string) (*link, error) {
	o := m.owners
	conn, err := o.Cluster.Wire.Dial(ctx, addr, o.timeout)
	if err != nil {
		return nil, err
	}

	alarms := hedge.Alarms{OnSilent: m.handleSilence, OnSlow: m.tryQuicker}
	l := newLink(conn, backend.Call{Op: backend.Hello, Brief: o.testMode}, o.clock, hedge.NewWatchdog(o.timeout, nil, &m.pace, &o.wg, alarms))
	l.serial = m.links.Add(1)

	// A bucket will need the node ID, and must not wait a round trip for it. An address that no reply has shown is dialed
	// only by a lookup, which asks by itself.
	if !o.testMode && o.routes.has(m.addr) {
		l.askNodes()
	}

	o.wg.Go(func() {
		l.readLoop()
		o.dropBuckets(l)
	})
	return l, nil
}

// openAndGreet is like open, but also waits for the connection check. It is for a second link, which must show that the
// server answers on it before it replaces the first.
func (m *member) openAndGreet(ctx context.Context) (*link, error) {
	l, err := m.open(ctx)
	if err != nil {
		return nil, err
	}

	if _, err := l.awaitRequest(ctx, l.hello, m.owners.timeout); err != nil {
		l.close()
		return nil, err
	}
	return l, nil
}

// handleSilence is the Watchdog's alarm for a silent link. It tries to replace the link even if only a lookup was using
// it, so that no caller has to. A link that has been closed meanwhile is left to the next caller of connect, since
// nobody may need it again.
func (m *member) handleSilence(silence context.Context) {
	_, _ = hedge.InTurn(silence, m.dialing, func(ctx context.Context) (*link, error) {
		l := m.link.Load()
		if l == nil || l.isClosing() {
			return nil, net.ErrClosed
		}
		return m.replaceIfSilent(ctx, l), nil
	})
}

// replaceIfSilent tries a second link while l is silent, and returns the one that answers first. It also returns l if
// that closes or ctx ends.
func (m *member) replaceIfSilent(ctx context.Context, l *link) *link {
	silence := l.watchdog.Silence()
	if silence == nil {
		return l
	}

	whileSilent, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(silence, cancel)()

	l.watchdog.AwaitReason(whileSilent, l.conn)
	second, ok := hedge.Retry(whileSilent, m.attempts(m.openAndGreet))
	if !ok {
		return l
	}

	m.use(second)
	return second
}

// tryQuicker replaces a link whose replies are all late, if a second one answers in time.
func (m *member) tryQuicker() {
	if second, err := hedge.InTime(m.ctx, m.openAndGreet); err == nil {
		m.use(second)
	}
}

// use makes l the member's link, and closes the previous one.
func (m *member) use(l *link) {
	if previous := m.link.Swap(l); previous != nil {
		previous.close()
	}
	if m.ctx.Err() != nil {
		l.close() // disconnect may have missed this link
	}
}

// disconnect closes the link, if there is one.
func (m *member) disconnect() {
	if l := m.link.Load(); l != nil {
		l.close()
	}
}
