package node

import "time"

// rttWindow is for how long a round trip is remembered, at least.
const rttWindow = 10 * time.Second

// RoundTrip is the least round trip of the last ten to twenty seconds: what the
// link takes, without what load adds to it. Under load a full pipeline is what
// makes a pipeline fast, and more pipelines would only make for shorter ones.
type RoundTrip struct {
	current, last time.Duration // 0 = none yet
	since         time.Duration // monotonic; of current
}

// Measure takes one more round trip into account.
func (r *RoundTrip) Measure(d, now time.Duration) {
	if now-r.since > rttWindow {
		r.last, r.current, r.since = r.current, d, now
		return
	}
	if r.current == 0 || d < r.current {
		r.current = d
	}
}

// Least is 0 while nothing was measured.
func (r *RoundTrip) Least() time.Duration {
	if r.last != 0 && r.last < r.current {
		return r.last
	}
	return r.current
}

// RoundTrip returns what the link to the node takes; of a Cluster's vote, the longest. It is 0 before the first answer.
func (v *Voter) RoundTrip() (d time.Duration) {
	if v.Buckets != nil {
		for _, b := range v.Buckets.All {
			d = max(d, b.RoundTrip())
		}
		return d
	}
	v.Mu.Lock()
	defer v.Mu.Unlock()
	return v.State.RTT.Least()
}
