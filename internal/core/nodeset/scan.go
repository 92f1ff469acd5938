package nodeset

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/cluster"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/node"
)

// This file is the only reader of a server's whole keyspace, whose size is up to other people.

// Search says which keys a [Set.Scan] is for.
type Search struct {
	// Glob matches the keys, without a bucket's tag. See [backend.GlobMatches] and [backend.GlobEscape].
	Glob string
	// Locks leaves out the keys that cannot be locks, by their name or their type.
	Locks bool
	// Peek, if it is not nil, returns a Peek call for a key, without its Key, or nil. It runs on the scan's own connection,
	// and Peeked gets the key in place of Found, with the value, if there is one.
	Peek   func(at *node.Voter, key string) *backend.Call
	Peeked func(at *node.Voter, key, value string)
	// Found gets each key, without a bucket's tag, and the place at which it stands: at.Config().Index is the vote. One
	// call runs at a time. A key may come twice. An error ends the scan.
	Found func(at *node.Voter, key string) error
}

// Scan reads the keys of every server once, page by page. It finds each key that stands from its beginning to its end,
// whatever the seals say. failed has, per vote, why its keys were not all read, or nil. err is that of Found, or says
// that ctx or the Set has ended.
//
// Each server is read on a connection of its own, so no renewal waits behind a page or is lost with one.
func (s *Set) Scan(ctx context.Context, q Search) (failed []error, err error) {
	sc := &scan{Set: s, Search: q, failed: make([]error, len(s.Voters)), progress: func(Progress) {}}
	if f, ok := ctx.Value(progressKey{}).(func(Progress)); ok {
		sc.progress = f
	}
	running, stop := context.WithCancel(ctx)
	defer stop()
	defer context.AfterFunc(s.following, stop)()
	sc.stop = stop
	var wg sync.WaitGroup
	for _, w := range sc.walks() {
		wg.Go(func() {
			if err := cmp.Or(w.run(running), w.movedError()); err != nil {
				sc.fail(w.sealSites, err)
			}
		})
	}
	wg.Wait()
	sc.progress(Progress{Keys: sc.keys, Done: true})
	switch {
	case ctx.Err() != nil:
		return sc.failed, &diag.Ended{Ctx: ctx.Err(), Cause: context.Cause(ctx)}
	case s.IsClosed():
		return sc.failed, diag.ErrClosed
	}
	return sc.failed, sc.err
}

// Progress is how far a [Set.Scan] is.
type Progress struct {
	Keys int  // about how many keys the servers have looked at, together
	Done bool // the scan is over, complete or not
}

type progressKey struct{}

// WithProgress returns a context under which every scan calls f after each page, and at its end.
func WithProgress(ctx context.Context, f func(Progress)) context.Context {
	return context.WithValue(ctx, progressKey{}, f)
}

// scan is what the walks of one Scan share.
type scan struct {
	*Set
	Search
	stop context.CancelFunc

	mu       sync.Mutex // guards the rest, and the calls of Found
	progress func(Progress)
	keys     int
	failed   []error
	err      error // of Found
}

// walk reads one server.
type walk struct {
	*scan
	sealSites []*node.Voter // that stand on it

	owners  *cluster.Owners // nil unless it is a Cluster's master
	buckets []int           // one for each of places
	addr    string          // of the master that was dialled last

	cursor       string
	done         bool      // the last page has come
	server       string    // which server the cursor belongs to; "" before the first answer
	servers      int       // how many the walk has met
	failingSince time.Time // when the first try failed since the last page; zero if none did
}

// walks returns a walk for each server. A vote fails at once if one of its buckets has no known master.
func (sc *scan) walks() (all []*walk) {
	for _, v := range sc.Voters {
		if v.Config().Kind != node.Bucket {
			all = append(all, &walk{scan: sc, sealSites: []*node.Voter{v}})
		}
	}
	for _, owners := range sc.Owners {
		of := make(map[string]*walk)
		for k := range cluster.Buckets {
			v := owners.Bucket(k)
			if v == nil {
				continue
			}
			owner, err := owners.Owner(k)
			if err != nil {
				sc.fail([]*node.Voter{v}, err)
				continue
			}
			w := of[owner.ID]
			if w == nil {
				w = &walk{scan: sc, owners: owners}
				of[owner.ID], all = w, append(all, w)
			}
			w.sealSites, w.buckets = append(w.sealSites, v), append(w.buckets, k)
		}
	}
	return all
}

// fail records why the keys of some places were not all read.
func (sc *scan) fail(sealSites []*node.Voter, err error) {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	for _, v := range sealSites {
		sc.failed[v.Config().Index] = diag.Timeout(err)
	}
}

// mostServers is how many servers a walk may meet. Behind an address that spreads connections it might never end.
const maxServers = 3

var (
	errOtherServer = errors.New("the server was replaced while its keys were read; try again")
	errMoved       = errors.New("slots have moved while the keys were read; try again")
)

// run reads the server to its end. A server that has answered is tried again for [RetryFor] after each page. One
// that was down from the start is not, so it costs a command no more than one try.
func (w *walk) run(ctx context.Context) error {
	for served := w.sealSites[0].Serves(); ; {
		refusal, err := w.resume(ctx)
		if err == nil {
			return refusal
		}
		if w.failingSince.IsZero() {
			w.failingSince = time.Now()
		}
		answers := w.servers > 0 || served && errors.Is(diag.Timeout(err), diag.ErrSilent)
		if !answers || w.servers > maxServers || time.Since(w.failingSince) >= RetryFor || !w.Pause(ctx, RetryFor/100) {
			return err
		}
	}
}

// resume connects, and reads from the cursor on. err is a failure that another try may not have.
func (w *walk) resume(ctx context.Context) (refusal, err error) {
	identify := backend.Call{Op: backend.Identify}
	if w.servers == 0 { // the voter knows which servers are unfit, and says why
		answers, _ := w.AskOf(ctx, w.sealSites[:1], nil, func(int) backend.Call { return identify })
		if answers[0].Err != nil {
			return nil, answers[0].Err
		}
	}
	conn, err := w.dial(ctx)
	if err != nil {
		return nil, diag.Explain(err)
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, conn.Close)()
	began := time.Now()
	r, err := exchange(conn, identify)
	switch {
	case err != nil:
		return nil, err
	case r[0].Err != nil:
		return diag.Explain(r[0].Err), nil
	case !r[0].Master && !r[0].Roleless:
		return nil, node.ErrReplica
	}
	trip := time.Since(began)
	if server := serverOf(&r[0]); server != w.server || server == " " { // a cursor means nothing to another server
		w.server, w.cursor, w.done, w.servers = server, "", false, w.servers+1
	}
	for !w.done {
		began = time.Now()
		if refusal, err = w.readPage(conn); refusal != nil || err != nil {
			return refusal, err
		}
		// The server gets as long for others as it has worked for the page. It has had the round trip already.
		if !w.done && !w.Pause(ctx, time.Since(began)-2*trip) {
			return nil, diag.ErrClosed
		}
	}
	if r, err = exchange(conn, identify); err == nil && serverOf(&r[0]) != w.server {
		w.server, err = "", errOtherServer // a master that was made a replica keeps its connections, and drops its keys
	}
	return nil, err
}

// serverOf tells a server, and the history of its keys, from all others.
func serverOf(r *backend.Reply) string { return runID(r) + " " + r.Replid }

// exchange runs calls on a connection that nobody else uses.
func exchange(conn backend.Conn, calls ...backend.Call) ([]backend.Reply, error) {
	if len(calls) == 0 {
		return nil, nil
	}
	replies := make([]backend.Reply, len(calls))
	return replies, backend.Do(conn, calls, replies)
}

// dial connects to the server that has the walk's places now.
func (w *walk) dial(ctx context.Context) (backend.Conn, error) {
	if w.owners == nil {
		return w.sealSites[0].Dialer().Dial(ctx, w.Timeout)
	}
	owner, err := w.owners.Owner(w.buckets[0])
	if err != nil {
		return nil, err
	}
	w.addr = owner.Addr
	return w.owners.Cluster.Wire.Dial(ctx, owner.Addr, w.Timeout)
}

// movedError reports a bucket that is no longer on the master that was read.
func (w *walk) movedError() error {
	for _, k := range w.buckets {
		if owner, err := w.owners.Owner(k); err != nil || owner.Addr != w.addr {
			return cmp.Or(err, errMoved)
		}
	}
	return nil
}

// hit is a key that a walk has found.
type hit struct {
	at  *node.Voter
	key string
}

// readPage reads the page at the cursor, hands its keys to Found, and advances the cursor.
func (w *walk) readPage(conn backend.Conn) (refusal, err error) {
	glob := w.Glob
	if w.owners != nil {
		glob = "{b*}" + glob
	}
	page, err := exchange(conn, backend.Call{Op: backend.Keys, Match: glob, Value: w.cursor})
	if err != nil {
		return nil, err
	}
	if page[0].Err != nil {
		return diag.Explain(page[0].Err), nil
	}
	var hits []hit
	var probes, peeks []backend.Call
	var peeked []hit
	for _, key := range page[0].Values {
		h := w.locate(key)
		if h.at == nil || w.Locks && strings.HasPrefix(h.key, backend.OwnKeys) {
			continue
		}
		if peek := w.peekAt(h); peek != nil {
			peek.Key = key
			peeked, peeks = append(peeked, h), append(peeks, *peek)
			continue
		}
		if hits = append(hits, h); w.Locks {
			probes = append(probes, backend.Call{Op: backend.Probe, Key: key})
		}
	}
	types, err := exchange(conn, probes...)
	if err != nil {
		return nil, err
	}
	if refusal, err = w.peek(conn, peeked, peeks); refusal != nil || err != nil {
		return refusal, err
	}
	w.cursor, w.done, w.failingSince = page[0].Value, page[0].Value == "", time.Time{}
	w.deliver(hits, types)
	return nil, nil
}

func (w *walk) peekAt(h hit) *backend.Call {
	if w.Peek == nil {
		return nil
	}
	return w.Peek(h.at, h.key)
}

// peek runs the Peek calls of a page, and hands the values to Peeked.
func (w *walk) peek(conn backend.Conn, hits []hit, calls []backend.Call) (refusal, err error) {
	values, err := exchange(conn, calls...)
	if err != nil {
		return nil, err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for i := range values {
		if values[i].Err != nil {
			return diag.Explain(values[i].Err), nil
		}
		if values[i].Value != "" {
			w.Peeked(hits[i].at, hits[i].key, values[i].Value)
		}
	}
	return nil, nil
}

// place returns where a key of the server stands; at is nil for a key that is none of the search's.
func (w *walk) locate(key string) hit {
	if w.owners == nil {
		return hit{at: w.sealSites[0], key: key}
	}
	tag, rest, _ := strings.Cut(key, "}")
	tags := cluster.BucketTags()
	k := slices.Index(tags[:], tag+"}")
	if k < 0 || !backend.GlobMatches(w.Glob, rest) { // the star of the tag matches more than a tag
		return hit{}
	}
	return hit{at: w.owners.Bucket(k), key: rest}
}

// deliver hands a page to Found. With types it leaves out keys that are known to be neither a writer's nor readers'.
func (sc *scan) deliver(hits []hit, types []backend.Reply) {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	for i, h := range hits {
		if sc.err == nil && (types == nil || slices.Contains([]string{"string", "zset", ""}, types[i].Type)) {
			sc.err = sc.Found(h.at, h.key)
		}
	}
	if sc.err != nil {
		sc.stop()
	}
	sc.keys += backend.PageKeys
	sc.progress(Progress{Keys: sc.keys})
}
