package carry

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/fencing"
	"github.com/redlock-go/redlock/internal/core/marker"
	"github.com/redlock-go/redlock/internal/core/seal"
)

// This file keeps fencing tokens from decreasing. A token is a time in µs, and a node without a counter continues from
// its clock, so a counter must live until the new clocks have passed it. Each grant resets the counter's TTL, to at
// least an hour, which limits how far ahead a counter may be.
//
// The old and the new clocks are those of the two lists' servers. This client's clock plays no part. A counter is read
// and written like any record, so its value is in the field Marker.

// maxAhead is how far the old list's clocks and counters may be ahead of the new clocks. It is also how long a copied
// counter lives after the new clocks have passed it.
const maxAhead = fencing.CounterLife / 2

// oldQuorum returns the minimum number of old nodes, not counting those that are gone, that store an issued fencing
// token.
func (mv *move) oldQuorum() int {
	return max(1, mv.N/2+1-max(0, mv.N-len(mv.From.Voters)))
}

// lowerMedian sorts times, and returns the highest time that a majority of them has reached.
func lowerMedian(times []int64) int64 {
	slices.Sort(times)
	return times[(len(times)-1)/2]
}

func micros(n int64) time.Duration {
	return clock.Of(n, time.Microsecond)
}

// checkClocks returns an error if the old clocks are more than maxAhead ahead of the new ones, or in cache mode more
// than half a quarantine. The tokens of a lock whose counter is gone would continue from the new clocks, and so
// decrease.
func (mv *move) checkClocks(ctx context.Context, old map[site]*backend.Reply) error {
	hellos, err := askHello(ctx, mv.To)
	if err != nil {
		return err
	}

	// A Cluster's vote has several clocks. Assume the worst: the latest of the old ones, and the earliest of the new.
	from := make([]int64, len(mv.From.Voters))
	to := make([]int64, len(mv.To.Voters))
	for at, r := range old {
		vote := at.Config().Index
		from[vote] = max(from[vote], r.Facts.Time)
	}
	for at, r := range hellos {
		if vote := at.Config().Index; to[vote] == 0 || r.Facts.Time < to[vote] {
			to[vote] = r.Facts.Time
		}
	}

	// A token is issued only once a quorum stores it, so fewer clocks than that do not matter, however far ahead.
	slices.Sort(from)
	oldTime := from[len(from)-mv.oldQuorum()]

	// An evicted counter is not copied, so the new clocks must pass it during the quarantine.
	most := maxAhead
	if mv.From.Mode == seal.Cache { //mutant:EvictedCounterMoved false
		most = min(most, mv.To.Deployment.Quarantine/2)
	}

	if ahead := micros(oldTime - lowerMedian(to)); ahead > most { //mutant:SlowClocks false
		return diag.Wrong("clocks of the old nodes", "", fmt.Sprintf("are %v ahead of the new nodes' clocks, and above %v fencing tokens could fall; "+
			"set the clocks that are wrong (NTP), and repeat", ahead.Round(time.Second), most))
	}
	return nil
}

// counterOf parses the value of a counter. It returns 0 if text is empty or not a number.
func counterOf(text string) int64 {
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		return 0
	}
	return n
}

// planCounter returns the writes that raise the new nodes' counters to the highest value on any node. A counter that is
// more than maxAhead ahead is never copied. It is an error if an old quorum has one and a new site does not. On fewer
// old nodes it comes from a wrong clock, and was never issued as a token.
func (mv *move) planCounter(r *record) ([]write, error) {
	var times []int64
	for _, reply := range r.repliesOf(r.to) {
		times = append(times, marker.RecordedIn(reply).Time)
	}
	now := lowerMedian(times)
	isFar := func(reply *backend.Reply) bool {
		return counterOf(marker.RecordedIn(reply).Marker) > now+maxAhead.Microseconds()
	}

	// Copying a counter that is far ahead would make it a token. The next grant would then let the counter expire
	// before the clocks reach it, and the tokens would fall.
	var highest, farthest int64
	var life time.Duration
	far := 0
	for i, reply := range r.replies {
		isOldSite := i < len(r.from)
		switch n := counterOf(marker.RecordedIn(reply).Marker); {
		case !isFar(reply): //mutant:FarCopy true
			highest = max(highest, n)
			life = max(life, marker.RecordedIn(reply).MarkerLeft)
		case isOldSite:
			far++
			farthest = max(farthest, n)
		}
	}

	// If all new sites are that far ahead already, as they may be in a Reseal, the change makes nothing worse.
	if far >= mv.oldQuorum() && slices.ContainsFunc(r.repliesOf(r.to), func(reply *backend.Reply) bool { return !isFar(reply) }) {
		ahead := micros(farthest - now)
		return nil, diag.Wrong("fencing token of the lock", strconv.Quote(r.name), fmt.Sprintf("is %v ahead of the new nodes' clocks, and above %v it could fall; "+
			"set those clocks if they are wrong (NTP), or repeat in %v. Or delete %q on the old nodes, and reset the last token that the resource has seen",
			ahead.Round(time.Second), maxAhead, (ahead-maxAhead).Truncate(time.Second)+time.Second, backend.FencePrefix+mv.From.Prefix+r.name))
	}

	// The old counter may be about to expire, but its copy must last until the new clocks have passed it.
	life = max(life, clock.CeilMillis(micros(max(0, highest-now)))+maxAhead) //mutant:ShortCopy skip
	w := marker.RecordWrite{Marker: strconv.FormatInt(highest, 10), MarkerTTL: life}
	return r.writesOf(w, func(s *marker.Recorded) bool {
		return counterOf(s.Marker) < highest //mutant:CountersStay false
	}), nil
}
