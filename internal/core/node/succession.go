package node

import (
	"fmt"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
)

// SentinelEvery is how often the sentinels are asked while the group is used. An
// old master is left after this time, long before its successor may grant.
const SentinelEvery = time.Second

// DeposedFor is how long the old master of a Sentinel group or a Cluster may go
// on granting after a cut: min-replicas-max-lag, which is 10 s, and 2 s of slack.
const DeposedFor = 12 * time.Second

// HeardFor is how long the word of a majority of the sentinels serves. A client
// that is cut off from them together with an old master leaves it then, though that
// one goes on granting (hazard H12). Its successor's quarantine is the longer by
// twice this time: the other half is for sentinels that learn of a switch late.
const HeardFor = DeposedFor / 2

// ErrUnnamed is why a master has no vote that no majority of its sentinels names.
var ErrUnnamed = fmt.Errorf("no majority of the group's sentinels has named this master for %v, so it may have been replaced; "+
	"the vote is back when a majority of them can be reached", HeardFor)

// Unheard says that the sentinels were not heard for too long.
func (n *State) Unheard(now clock.Moment) bool {
	return n.Group && now.Since(n.Heard) > HeardFor
}

// Vouched records that a majority of the sentinels that were asked then has named
// the master. Moved: it is another one than before.
func (v *Voter) Vouched(asked clock.Moment, m Named, moved bool) {
	v.Mu.Lock()
	v.State.Vouched(asked, m, moved)
	v.Mu.Unlock()
}

// Vouched is what Voter.Vouched does under the mutex.
func (n *State) Vouched(asked clock.Moment, m Named, moved bool) {
	if n.Endpoint { // nobody counts its epochs but the servers themselves (term.go)
		n.term.known, n.term.age, n.term.told, n.Heard = true, clock.Longest, clock.Longest, asked.Instant
		return
	}
	if m.Epoch != n.term.epoch || m.Age < n.term.told {
		n.termNew = true
	}
	n.term.learn(m, asked.Instant, !moved && asked.Since(n.Heard) <= HeardFor)
	n.Heard = asked.Instant
}

// Unheard says that the connections must not be used any more.
func (v *Voter) Unheard(now clock.Moment) bool {
	v.Mu.Lock()
	defer v.Mu.Unlock()
	return v.State.Unheard(now)
}

// Named is a master, the group's config epoch, and how long a majority has had it.
type Named struct {
	Addr  string
	Epoch int64
	Age   time.Duration
}

var errLedAway = fmt.Errorf("no new connection to the address has led to this server for %v, so another one may have been promoted; "+
	"the vote is back when one does", HeardFor)

// Owned records whom a bucket's master was found to be.
func (v *Voter) Owned(epoch int64, same bool) {
	now := clock.Quick(v.Clock)
	v.Mu.Lock()
	defer v.Mu.Unlock()
	v.State.Owned(epoch, same, now)
}

// Owned records under which epoch a bucket's master has it. It rises with every slot
// that the master is given, so of one that answered just now, for this bucket, it is no news.
func (n *State) Owned(epoch int64, same bool, now clock.Moment) {
	t := &n.term
	same = same && t.known && now.Since(n.sealRead) <= n.Lag
	if epoch < t.epoch || same && epoch == t.epoch {
		return
	}
	if t.epoch = epoch; !same {
		t.from = epoch
	}
	t.known, t.age, t.told = true, clock.Longest, clock.Longest // a Cluster forgets no epoch
}

// Stays records that a bucket's master was still the same one when it was asked for.
func (v *Voter) Stays(epoch int64, asked clock.Moment) {
	now := clock.Quick(v.Clock)
	v.Mu.Lock()
	defer v.Mu.Unlock()
	v.State.Stays(epoch, asked, now)
}

// Stays records under which epoch the master has the bucket now. A successor abstains for a quarantine. Where
// two looks are closer than that, nobody else has granted anything between them: a higher epoch means that the
// master was given other slots. The term beside the seal is renewed then, or who comes later would take the
// master for one that was replaced and is back.
func (n *State) Stays(epoch int64, asked, now clock.Moment) {
	t := &n.term
	if !t.known || epoch < t.epoch || epoch > t.epoch && now.Since(t.at) > n.Quarantine() {
		return
	}
	n.termNew = n.termNew || epoch > t.epoch
	t.epoch, t.at = epoch, asked.Instant
}

// ViewFresh is how long a look-up serves those who dial next: when a master is
// gone, all of its buckets do.
const ViewFresh = 100 * time.Millisecond

// Silent are those who were asked and have not answered.
func Silent(asked map[string]bool) (addrs []string) {
	for addr, waits := range asked {
		if waits {
			addrs = append(addrs, addr)
		}
	}
	slices.Sort(addrs)
	return addrs
}

// Drop makes a vote's pipelines connect anew, wherever its master is now.
func (v *Voter) Drop() {
	v.Mu.Lock()
	v.State.Drop()
	v.Mu.Unlock()
	v.Poke(false)
}
