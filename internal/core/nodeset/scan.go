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
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/core/trust"
)

// This file has the only code that reads a server's whole keyspace, which other applications may make arbitrarily
// large. It serves the listing of locks and jobs, Check and the changes of the nodes.

// Search selects the keys of a [Set.Scan], and receives them.
type Search struct {
	// Glob is the pattern for the keys, without a bucket's hash tag. See [backend.GlobMatches] and
	// [backend.GlobEscape].
	Glob string
	// Unpaced leaves out the pauses between pages. It is for a scan whose context ends it within seconds.
	Unpaced bool
	// Peek is optional. It returns a script that reads a key, or nil. The scan sets its Keys and runs it on
	// its own connection. Such a key is not passed to Found; Peeked gets it instead, if the script returns a text.
	Peek   func(at *node.Voter, key string) *backend.Evaluation
	Peeked func(at *node.Voter, key, value string)
	// Found is called with each key, without a bucket's hash tag, and with its site; at.Config().Index is the node.
	// Calls are never concurrent. A key may be reported twice. An error ends the scan.
	Found func(at *node.Voter, key string) error
}

// Scan reads the keys of every server once, page by page, regardless of the seals. It finds every key that exists for
// the whole duration of the scan, and in cache mode also the evicted keys that a ledger keeps. failed[i] is the reason
// if the keys of node i were not all read. err is the error of Found, or reports that ctx has ended or the Set is
// closed.
//
// Each server is read on a separate connection, so no renewal waits behind a page or fails with one.
func (s *Set) Scan(ctx context.Context, q Search) (failed []error, err error) {
	sc := &scan{Set: s, Search: q, failed: make([]error, len(s.Voters)), progress: func(Progress) {}}
	if f, ok := ctx.Value(progressKey{}).(func(Progress)); ok {
		sc.progress = f
	}

	// The walks also stop if Found fails, or if the Set is closed, which does not close their connections.
	running, stop := context.WithCancel(ctx)
	defer stop()
	defer context.AfterFunc(s.following, stop)()
	sc.stop = stop

	var wg sync.WaitGroup
	for _, w := range sc.walks() {
		wg.Go(func() {
			err := w.run(running)

			// SCAN misses the keys that were evicted, although their locks and records still count.
			if err == nil && s.Mode == seal.Cache { //mutant:EvictedUnlisted false
				err = w.readLedgers(running)
			}

			// A bucket that has moved meanwhile may have taken keys along that were not read yet.
			err = cmp.Or(err, w.movedError())
			if err != nil {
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

// Progress describes how far a [Set.Scan] has come.
type Progress struct {
	Keys int  // approximate number of keys examined, on all servers together
	Done bool // the scan has ended, complete or not
}

type progressKey struct{}

// WithProgress returns a context that makes every scan call f after each page, and once at the end.
func WithProgress(ctx context.Context, f func(Progress)) context.Context {
	return context.WithValue(ctx, progressKey{}, f)
}

// scan is the state that the walks of one Scan share.
type scan struct {
	*Set
	Search
	stop context.CancelFunc

	mu       sync.Mutex // guards the fields below, and serializes the calls of Found and Peeked
	progress func(Progress)
	keys     int
	failed   []error
	err      error // the first error of Found
}

// walk is the scan of one server.
type walk struct {
	*scan
	sealSites []*node.Voter // the sites on this server

	owners  *cluster.Owners // nil unless the server is a master of a Cluster
	buckets []int           // in a Cluster, the bucket number of each of sealSites
	addr    string          // in a Cluster, the address that was dialled last

	cursor       string
	done         bool      // the last page has been read
	server       string    // the server to which cursor belongs (see serverOf); "" before the first answer
	servers      int       // number of servers that the walk has started on
	failingSince time.Time // time of the first failure since the last page; zero if there was none
}

// walks returns a walk for each server. A node fails at once if one of its buckets has no known master.
func (sc *scan) walks() (all []*walk) {
	for _, v := range sc.Voters {
		if v.Config().Kind != trust.Bucket {
			all = append(all, &walk{scan: sc, sealSites: []*node.Voter{v}})
		}
	}

	// SCAN covers a whole server, so all buckets of one master share a walk.
	for _, owners := range sc.Owners {
		byMaster := make(map[string]*walk)
		for k := range cluster.Buckets {
			v := owners.Bucket(k)
			if v == nil {
				continue // the bucket's vote is not in the list
			}
			owner, err := owners.Owner(k)
			if err != nil {
				sc.fail([]*node.Voter{v}, err)
				continue
			}

			w := byMaster[owner.ID]
			if w == nil {
				w = &walk{scan: sc, owners: owners}
				byMaster[owner.ID] = w
				all = append(all, w)
			}
			w.sealSites = append(w.sealSites, v)
			w.buckets = append(w.buckets, k)
		}
	}
	return all
}

// fail records err as the reason why the keys of sealSites were not all read.
func (sc *scan) fail(sealSites []*node.Voter, err error) {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	for _, v := range sealSites {
		sc.failed[v.Config().Index] = diag.ExplainTimeout(err)
	}
}

// maxServers limits how often a walk starts over on another server. Behind a load balancer it might otherwise never
// end.
const maxServers = 3

var (
	errOtherServer = errors.New("the server was replaced while its keys were read; try again")
	errMoved       = errors.New("slots have moved while the keys were read; try again")
)

// run reads all keys of the server. If the server has answered before, failures are retried until no page has been read
// for [RetryFor]. A server that was down from the start is not retried, so it costs a command only one attempt.
func (w *walk) run(ctx context.Context) error {
	for served := w.sealSites[0].Serves(); ; {
		refusal, err := w.resume(ctx)
		if err == nil {
			return refusal
		}

		if w.failingSince.IsZero() {
			w.failingSince = time.Now()
		}

		turnedSilent := served && errors.Is(diag.ExplainTimeout(err), diag.ErrSilent)
		hasAnswered := w.servers > 0 || turnedSilent
		if !hasAnswered || w.servers > maxServers || time.Since(w.failingSince) >= RetryFor {
			return err
		}
		if !w.Pause(ctx, RetryFor/100) {
			return err
		}
	}
}

// resume connects, and reads from the cursor to the end. refusal is an error reply, which is final. err is a failure
// that a retry may avoid.
func (w *walk) resume(ctx context.Context) (refusal, err error) {
	identify := backend.Call{Op: backend.Identify}
	// The first attempt asks through the voter, which rejects an unfit server with a reason.
	if w.servers == 0 {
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
	defer context.AfterFunc(ctx, conn.Close)() // a Conn takes no context

	began := time.Now()
	r, err := exchange(conn, identify)
	switch {
	case err != nil:
		return nil, err
	case r[0].Err != nil:
		return diag.Explain(r[0].Err), nil
	case !r[0].Master && !r[0].Roleless:
		return nil, trust.ErrReplica
	}
	trip := time.Since(began)

	// A cursor is valid only on the server that issued it, so start over unless this is known to be the same one.
	if server := serverOf(&r[0]); server != w.server || server == unknownServer {
		w.server = server
		w.cursor = ""
		w.done = false
		w.servers++
	}

	for !w.done {
		began = time.Now()
		refusal, err = w.readPage(conn)
		if refusal != nil || err != nil {
			return refusal, err
		}
		if w.done || w.Unpaced {
			continue
		}

		// Leave the server idle for as long as it worked on the page. One round trip is subtracted because it was no
		// work, and another because the server has already been idle for it.
		if !w.Pause(ctx, time.Since(began)-2*trip) {
			return nil, diag.ErrClosed
		}
	}

	// A demoted master keeps its connections but drops its keys, so the pages count only if the server is unchanged.
	r, err = exchange(conn, identify)
	if err == nil && serverOf(&r[0]) != w.server {
		w.server = ""
		err = errOtherServer
	}
	return nil, err
}

// unknownServer is the result of serverOf for a server that shows neither ID.
const unknownServer = " "

// serverOf returns a string that identifies a server and the history of its data.
func serverOf(r *backend.Reply) string { return runID(r) + " " + r.Replid }

// exchange runs calls on conn, which must not be shared, and returns the replies.
func exchange(conn backend.Conn, calls ...backend.Call) ([]backend.Reply, error) {
	if len(calls) == 0 {
		return nil, nil
	}
	replies := make([]backend.Reply, len(calls))
	return replies, backend.Do(conn, calls, replies)
}

// dial connects to the server that currently has the walk's sites.
func (w *walk) dial(ctx context.Context) (backend.Conn, error) {
	if w.owners == nil {
		return w.sealSites[0].Dialer().Dial(ctx, w.Timeout)
	}

	owner, err := w.owners.Owner(w.buckets[0])
	if err != nil {
		return nil, err
	}
	w.addr = owner.Addr
	return w.owners.Dial(ctx, owner, w.Timeout)
}

// movedError returns an error if one of the walk's buckets is no longer on the master that was read.
func (w *walk) movedError() error {
	for _, k := range w.buckets {
		if owner, err := w.owners.Owner(k); err != nil || owner.Addr != w.addr {
			return cmp.Or(err, errMoved)
		}
	}
	return nil
}

// hit is a key that a walk has found, and its site.
type hit struct {
	at  *node.Voter
	key string
}

// readPage reads the page at the cursor, passes its keys to Found, and advances the cursor. Its results are those of
// resume.
func (w *walk) readPage(conn backend.Conn) (refusal, err error) {
	glob := w.Glob
	if w.owners != nil {
		glob = "{b*}" + glob // any bucket's hash tag
	}
	page, err := exchange(conn, backend.Call{Op: backend.Keys, Match: glob, Value: w.cursor})
	if err != nil {
		return nil, err
	}
	if page[0].Err != nil {
		return diag.Explain(page[0].Err), nil
	}

	var hits []hit
	var peeks []backend.Call
	var peeked []hit
	for _, key := range page[0].Values {
		h := w.locate(key)
		if h.at == nil {
			continue
		}

		if peek := w.peekAt(h); peek != nil {
			peek.Keys = []string{key}
			peeked = append(peeked, h)
			peeks = append(peeks, peek.Call(""))
			continue
		}

		hits = append(hits, h)
	}

	refusal, err = w.peek(conn, peeked, peeks)
	if refusal != nil || err != nil {
		return refusal, err
	}

	// The cursor advances only after all reads of the page have succeeded, so that a retry misses no key.
	w.cursor = page[0].Value
	w.done = page[0].Value == ""
	w.failingSince = time.Time{}
	w.deliver(hits, backend.PageKeys)
	return nil, nil
}

func (w *walk) peekAt(h hit) *backend.Evaluation {
	if w.Peek == nil {
		return nil
	}
	return w.Peek(h.at, h.key)
}

// peek runs the Peek calls of a page, and passes the values to Peeked.
func (w *walk) peek(conn backend.Conn, hits []hit, calls []backend.Call) (refusal, err error) {
	values, err := exchange(conn, calls...)
	if err != nil {
		return nil, err
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	for i := range values {
		if values[i].Err != nil {
			return hits[i].at.Config().Keys().Explain(values[i].Err), nil
		}
		if values[i].Result.Text != "" {
			w.Peeked(hits[i].at, hits[i].key, values[i].Result.Text)
		}
	}
	return nil, nil
}

// locate returns the site of a key, and the key without its hash tag. The site is nil if the key is not part of the
// search.
func (w *walk) locate(key string) hit {
	if w.owners == nil {
		return hit{at: w.sealSites[0], key: key}
	}

	tag, rest, _ := strings.Cut(key, "}")
	tags := cluster.BucketTags()
	k := slices.Index(tags[:], tag+"}")
	if k < 0 || !backend.GlobMatches(w.Glob, rest) { // the * in "{b*}" can match more than a tag
		return hit{}
	}
	return hit{at: w.owners.Bucket(k), key: rest}
}

// deliver passes the keys of a page to Found. examined is the size of the page.
func (sc *scan) deliver(hits []hit, examined int) {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	for _, h := range hits {
		if sc.err == nil {
			sc.err = sc.Found(h.at, h.key)
		}
	}
	if sc.err != nil {
		sc.stop()
	}

	sc.keys += examined
	sc.progress(Progress{Keys: sc.keys})
}

// runID returns the server's run ID from a reply to Identify, or "" if it is unknown.
func runID(r *backend.Reply) string {
	if r == nil || r.Facts == nil {
		return ""
	}
	return r.Facts.RunID
}
