package node

import (
	"errors"
	"fmt"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
)

// This file is how a vote whose master may be replaced stays sure of it. Sentinels, the masters of a Cluster or a new
// connection to an endpoint confirm the master while calls go to it, and never for an idle node. Calls wait for that
// only after a rest.

// How often the master is confirmed at most. The next question follows the answer to the last one, and a call waits
// for it only if they are ConfirmationTTL apart, so the round trip does not matter.
const (
	// SentinelEvery is for a Sentinel group. An old master is left after this time, long before its successor may grant.
	SentinelEvery = time.Second
	// ConfirmEvery is for a Cluster, whose answer is long, and for an endpoint, where it takes a new connection.
	ConfirmEvery = ConfirmationTTL / 3
)

// DeposedFor is how long the old master of a Sentinel group or a Cluster may go
// on granting after a cut: min-replicas-max-lag, which is 10 s, and 2 s of slack.
const DeposedFor = 12 * time.Second

// ConfirmationTTL is how long the word of a majority of the sentinels, or of a Cluster's masters, serves. A client
// that is cut off from them together with an old master leaves it then, though that
// one goes on granting (hazard H12). Its successor's quarantine is the longer by
// twice this time: the other half is for sentinels that learn of a switch late.
const ConfirmationTTL = DeposedFor / 2

// Why a master has no vote that nobody confirms.
var (
	errUnconfirmedBySentinels = fmt.Errorf("no majority of the group's sentinels has confirmed this master for %v, so it may have been replaced; "+
		"the node votes again once a majority of them can be reached", ConfirmationTTL)
	errUnconfirmedEndpoint = fmt.Errorf("no new connection to the address has reached this server for %v, so another server may have been promoted; "+
		"the node votes again once a new connection succeeds", ConfirmationTTL)
	errUnconfirmedByCluster = fmt.Errorf("no majority of the Cluster's masters has confirmed this server as the slot's owner for %v, so it may have been replaced; "+
		"the node votes again once a majority of them can be reached", ConfirmationTTL)
)

func (n *State) whyUnconfirmed() error {
	return [...]error{Sentinel: errUnconfirmedBySentinels, Endpoint: errUnconfirmedEndpoint, Bucket: errUnconfirmedByCluster}[n.Kind]
}

// IsUnconfirmed reports whether the master was not confirmed for so long that its answers do not count.
func (n *State) IsUnconfirmed(now clock.Moment) bool {
	return n.Kind != Plain && now.Since(n.confirmedAt) > n.ConfirmationTTL
}

// mustAwaitConfirmation reports whether a batch has to wait for a confirmation, since its answers might come too late to count.
func (n *State) mustAwaitConfirmation(now clock.Moment) bool {
	now.Mono += min(n.Timeout, n.ConfirmationTTL/3)
	return n.IsUnconfirmed(now)
}

func (n *State) confirmEvery() time.Duration {
	if n.Kind == Sentinel {
		return SentinelEvery
	}
	return n.ConfirmationTTL / 3
}

// isConfirmDue reports whether the master is to be confirmed, for a pipeline that has something to send.
func (p *Pipeline) isConfirmDue(now clock.Moment) bool {
	n := p.n
	if n.Kind == Plain || p.confirming || p.closing {
		return false
	}
	return now.Since(n.confirmedAt) >= n.confirmEvery() && now.Mono >= p.confirmAt || n.mustAwaitConfirmation(now)
}

// Confirmed ends a WantConfirm, after Vouched, Stays or Drop has told its outcome. err is why it had none. If the
// master is still unconfirmed then, the node is down, and Confirmed returns the calls that fail by that.
func (p *Pipeline) Confirmed(err error, now clock.Moment) []Result {
	if errors.Is(err, diag.ErrClosed) {
		return nil // the Locker is closing: nobody is asked any more, and Close sends what waits
	}
	p.confirming = false
	if !p.Serves() || !p.n.mustAwaitConfirmation(now) {
		return nil
	}
	if err == nil {
		err = p.n.whyUnconfirmed()
	}
	return p.reject(diag.Explain(err), now, nil)
}

// recordConfirmation records that those who were asked then have confirmed the master.
func (n *State) recordConfirmation(asked, now clock.Moment) {
	if n.mustAwaitConfirmation(now) {
		n.recheckTerm, n.Pipeline.progressAt = true, now.Mono // anything may have happened, and calls may have waited
	}
	n.confirmedAt = asked.Instant
}

// ConfirmMaster records that a majority of the sentinels that were asked then has named the master. moved says that it is
// another one than before.
func (n *State) ConfirmMaster(m MasterInfo, moved bool, asked, now clock.Moment) {
	defer n.recordConfirmation(asked, now)
	if n.Kind == Endpoint { // nobody counts its epochs but the servers themselves (term.go)
		n.term.known, n.term.age, n.term.reportedAge = true, clock.Longest, clock.Longest
		return
	}
	if m.Epoch != n.term.epoch || m.Age < n.term.reportedAge {
		n.recheckTerm = true
	}
	n.term.learn(m, asked.Instant, !moved && asked.Since(n.confirmedAt) <= n.ConfirmationTTL)
}

// MasterInfo is a master, the group's config epoch, and how long a majority has had it.
type MasterInfo struct {
	Addr  string
	Epoch int64
	Age   time.Duration
}

// ConfirmOwner records under which epoch a bucket's master has it, as a majority of the masters said when they were asked.
// The epoch rises with every slot that the master is given, so of one that answered just now, for this bucket, it is no news.
func (n *State) ConfirmOwner(epoch int64, same bool, asked, now clock.Moment) {
	n.recordConfirmation(asked, now)
	t := &n.term
	same = same && t.known && now.Since(n.sealRead) <= n.Lag
	if epoch < t.epoch {
		return
	}
	if t.epoch, t.at = epoch, asked.Instant; !same {
		t.from = epoch
	}
	t.known, t.age, t.reportedAge = true, clock.Longest, clock.Longest // a Cluster forgets no epoch
}

// ConfirmEpoch records that a majority of the masters still names the bucket's, and under which epoch. A bucket that moves away,
// fails over and comes back takes longer than Lag. So where two looks are closer than that, a higher epoch only means
// that the master was given other slots. The term beside the seal is renewed then, or later clients would take the
// master for one that was replaced and is back. After a longer gap the bucket is opened anew, and Owned decides.
func (n *State) ConfirmEpoch(epoch int64, asked, now clock.Moment) {
	t := &n.term
	if epoch > t.epoch && now.Since(t.at) > n.Lag {
		n.Pipeline.Drop()
		return
	}
	if n.recordConfirmation(asked, now); epoch < t.epoch {
		return
	}
	n.recheckTerm = n.recheckTerm || epoch > t.epoch
	t.epoch, t.at = epoch, asked.Instant
}

// LookupTTL is how long after its end a look-up serves those who dial next: when a master is gone, all of its buckets
// do. It bounds the rate of look-ups, and not how long one may take.
const LookupTTL = 100 * time.Millisecond
