package marker

import (
	"context"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/nodeset"
	"github.com/redlock-go/redlock/internal/core/token"
)

// Longest is the longest period: that of a job of every year, and a leap day.
const Longest = 366 * 24 * time.Hour

// Period is one run of a name that is given once in a period. That it began (with Rerun: that
// it ended well) is noted, for as long as the period.
type Period struct {
	Note
	Mark   string // of this run alone: a token, which is dated, a space and the label
	Length time.Duration
	Rerun  bool
	from   clock.Instant // when the run began
}

// Run is a run that stands in the way of the next one.
type Run struct {
	Since time.Time
	Label string
	Left  time.Duration // of its period
}

func (s *shown) run() *Run {
	id, label, _ := strings.Cut(s.mark, " ")
	return &Run{token.Since(id), label, s.left}
}

// LastRun is the run that keeps a job from its next one; nil for none.
func LastRun(ctx context.Context, set *nodeset.Set, name, bucket string) (*Run, error) {
	n := New(set, backend.RunPrefix, name, bucket)
	s, err := n.look(ctx)
	switch {
	case err != nil:
		return nil, err
	case s.mark != "":
		return s.run(), nil
	case s.empty < set.Majority:
		return nil, set.NoMajority(name, s.empty, s.nodes)
	}
	return nil, nil //nolint:nilnil // there was none, and that is no error
}

// repair gives the mark of a run to the nodes that lack it, so that it outlives nodes that lose it one after the other.
func (p *Period) repair(ctx context.Context, s *shown) {
	left := s.left - clock.Read(p.set.Clock).Since(s.at)
	// One that ends while it is on its way could replace that of the next run. The way takes two node timeouts
	// at most, and the second is a reserve.
	if len(s.lacks) > 0 && left > time.Second+2*p.set.Timeout {
		_, _, _ = p.tell(ctx, s.lacks, s.mark, left)
	}
}

// Glance is a look without the lock: it gives another run that a majority shows.
func (p *Period) Glance(ctx context.Context) *Run {
	s, err := p.look(ctx)
	if err != nil || s.by < p.set.Majority || s.mark == p.Mark {
		return nil // the look under the lock decides
	}
	p.repair(ctx, s)
	return s.run()
}

// Waiters look at the period now and then, because a run may last for long. The pauses begin after the last
// answer, so they bound no round trip.
const (
	firstGlance = time.Second
	lastGlance  = time.Minute
)

// Await glances until there is another run. It gives nil when ctx ends or the nodes are closed.
func (p *Period) Await(ctx context.Context) *Run {
	for d := firstGlance; p.set.Pause(ctx, d); d = min(2*d, lastGlance) {
		if other := p.Glance(ctx); other != nil {
			return other
		}
	}
	return nil
}

// Begin looks again, under the lock, and begins the run unless there is another one. lost says why the
// lease does not stand any more.
func (p *Period) Begin(ctx context.Context, lost func() error) (other *Run, err error) {
	p.from = clock.Read(p.set.Clock).Instant
	s, err := p.look(ctx)
	switch {
	case err != nil:
		return nil, err
	case s.mark != "" && s.mark != p.Mark:
		p.repair(ctx, s)
		return s.run(), nil
	case s.by+s.empty < p.set.Majority:
		return nil, p.set.NoMajority(p.name, s.by+s.empty, s.nodes)
	case !p.Rerun:
		err = p.Count(ctx)
	}
	if err == nil {
		err = lost()
	}
	if err != nil && !p.Rerun {
		_ = p.TakeBack(context.WithoutCancel(ctx), p.Mark) // nothing was done
	}
	return nil, err
}

// Count lets the run count, for what is left of the period.
func (p *Period) Count(ctx context.Context) error {
	left := clock.CeilMillis(p.Length - clock.Read(p.set.Clock).Since(p.from))
	if left <= 0 {
		return nil
	}
	return p.Write(ctx, p.Mark, left)
}
