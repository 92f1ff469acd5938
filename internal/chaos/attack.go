package chaos

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/judge"
)

// Config is an attack. The zero values are the defaults.
type Config struct {
	// Nodes is how many votes servers are started for. Zero: URLs.
	Nodes int
	// Deployment is what these are started as; Masters.
	Deployment Deployment
	// URLs are a user's own nodes. They are never stopped, flushed or
	// reconfigured, but by NodeCommand: what fails is the way to them. All keys of
	// the attack have a prefix of its own, and are removed at the end.
	URLs []string
	// NodeCommand breaks a user's nodes, a minority at a time: a line for the
	// shell, run with REDLOCK_ACTION (kill, start, stop or cont), REDLOCK_NODE,
	// REDLOCK_HOST, REDLOCK_PORT and REDLOCK_INDEX (from 1) in its environment. An
	// action has to be done when the command ends.
	NodeCommand string
	// NodeActions are which faults it is for: "kill" (and start), "stop" (and
	// cont), or both, which is the default.
	NodeActions []string

	Clients     int           // processes; 4
	Workers     int           // per client; 4
	Names       int           // of locks; 4
	TTL         time.Duration // also the max TTL; 1 s, or 4 s where holders linger
	NodeTimeout time.Duration // 0: the Locker's own
	For         time.Duration // 60 s, with Quiet
	Quiet       time.Duration // without faults at the end; what progress needs, or a quarter of For if that is too short; a tenth for Beyond
	Profile     Profile       // Assume
	Elections   bool          // workers are candidates for the names, and a hold is a term
	Seed        uint64        // of the schedule

	// Faults are the kinds that a run of profile Assume is made of; all that fit, if it is empty.
	Faults []Kind
	// UpgradeTo is the path of the server binary that a RollingUpgrade starts; the same again, if it is empty.
	UpgradeTo string

	// Dir is where the history is kept, whatever the verdict. Without it, only that of a run
	// which did not end as its profile expects is kept, in a new temporary folder.
	Dir string
	// Progress is called several times a second, if it is set.
	Progress func(Snapshot)

	noClocks bool // of servers cannot be set here
}

// Snapshot is how far a run is.
type Snapshot struct {
	Phase   string // "starting", "faults", "quiet", "settling" or "judging"
	Elapsed time.Duration
	For     time.Duration
	Grants  int
	Faults  int // so far
	Active  int // faults that are not undone yet
}

// withDefaults fills in what is not set.
func (c Config) withDefaults() Config {
	set := func(v *int, def int) {
		if *v == 0 {
			*v = def
		}
	}
	set(&c.Clients, 4)
	set(&c.Workers, 4)
	set(&c.Names, 4)
	if c.For == 0 {
		c.For = time.Minute
	}
	if c.Profile == "" {
		c.Profile = Assume
	}
	if c.Deployment == "" {
		c.Deployment = Masters
	}
	if c.TTL == 0 {
		if c.TTL = time.Second; c.lingers() {
			c.TTL = 4 * time.Second
		}
	}
	switch {
	case c.Quiet != 0:
	case c.Profile != Assume: // whose faults are what it is about
		c.Quiet = c.For / 10
	default:
		if c.Quiet = c.bound().All + 500*time.Millisecond; c.Quiet > c.For/2 {
			c.Quiet = c.For / 4
		}
	}
	return c
}

// check refuses what cannot be run.
func (c Config) check() error {
	switch {
	case (c.Nodes > 0) == (len(c.URLs) > 0):
		return errors.New("chaos: set either self-hosted servers or URLs")
	case c.size() < 3 || c.size() > 15:
		return fmt.Errorf("chaos: %d nodes; 3 to 15 are needed, so that a minority can fail", c.size())
	case c.NodeCommand != "" && c.own():
		return errors.New("chaos: a command for node faults needs URLs; self-hosted servers get all faults without one")
	case min(c.Clients, c.Workers, c.Names) < 1 || c.TTL < 100*time.Millisecond || c.For < 2*time.Second || c.Quiet < 0 || c.Quiet >= c.For:
		return errors.New("chaos: a run needs at least one client, worker and lock, a TTL of 100ms, and a length of 2s that exceeds its fault-free end")
	}
	return errors.Join(c.checkDeployment(), c.checkProfile(), c.CheckFaults())
}

// lingers says whether clients hold for about a TTL, and do not renew. They take their
// time to find a master that was promoted. For two holders to be seen, the first has to
// hold still then, and not to have brought its key there.
func (c Config) lingers() bool { return c.replicated() && c.Profile == BeyondForget }

// own says whether the servers are ours to break.
func (c Config) own() bool { return c.Nodes > 0 }

// size is N.
func (c Config) size() int {
	if c.own() {
		return c.Nodes
	}
	return len(c.URLs)
}

// bound is how long a name may take to be granted once all faults are over:
// every node may have begun its quarantine just then.
func (c Config) bound() judge.Bound {
	const slack = 2 * time.Second
	all := c.TTL + c.quarantine() + slack
	if c.can(servers) {
		all += deposedFor // a master may have been a replica
	}
	return judge.Bound{All: all, Slack: slack}
}

// run is one attack under way.
type run struct {
	c        Config
	clock    clock
	field    *testbed
	fleet    *fleet
	schedule []Fault
	began    time.Duration           // of the schedule, on the clock
	abort    context.CancelCauseFunc // ends the run without a verdict

	mu      sync.Mutex
	phase   string
	busy    []int // by how many faults each node counts as faulty
	upset   bool  // a fault of a Cluster's own is on
	grown   bool  // a Cluster has the added master, or is getting it
	active  int
	done    []FaultRecord
	skipped int
	err     error // the first that voids the run
}

// Run attacks, and says what came of it. An error means that there is no
// verdict; a violation is none.
func Run(ctx context.Context, c Config) (Result, error) {
	return attack(ctx, c, func(ctx context.Context, r *run) { r.storm(ctx) })
}

// attack is Run with the faults that storm makes.
func attack(ctx context.Context, c Config, storm func(context.Context, *run)) (Result, error) {
	c = c.withDefaults()
	if err := c.check(); err != nil {
		return Result{}, err
	}
	if err := prepareDir(c.Dir); err != nil {
		return Result{}, fmt.Errorf("chaos: the history cannot be saved in %s: %w", c.Dir, err)
	}
	r := &run{c: c, busy: make([]int, c.size()), phase: "starting"}
	if c.Progress != nil { // groups take some seconds
		c.Progress(Snapshot{Phase: r.phase, For: c.For})
	}
	var err error
	if r.field, err = newField(ctx, c); err != nil {
		return Result{}, err
	}
	defer r.field.close()
	origin, err := Monotonic() // when there is something to see
	if err != nil {
		return Result{}, err
	}
	if r.clock, err = newClock(origin); err != nil {
		return Result{}, err
	}
	r.c.noClocks = r.field.noClocks != nil
	if c.Profile == BeyondClock && r.c.noClocks {
		return Result{}, fmt.Errorf("chaos: profile %s: %w", c.Profile, r.field.noClocks)
	}
	r.schedule = Schedule(c.Seed, r.c)
	if r.fleet, err = newFleet(r); err != nil {
		return Result{}, err
	}
	defer r.fleet.close()
	stop := r.report()
	defer stop()
	return r.play(ctx, storm)
}

// play is the run from the first client to the verdict.
func (r *run) play(ctx context.Context, storm func(context.Context, *run)) (Result, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	r.abort = cancel
	r.fleet.onDeath = cancel // a client that dies by itself ends the run
	if err := r.fleet.startAll(ctx); err != nil {
		return Result{}, err
	}
	r.began = r.clock.now()
	r.enter("faults")
	storm(ctx, r)
	r.enter("quiet")
	// The quiet part is not cut short by faults that took longer to undo.
	quiet := r.quiet(ctx, max(r.c.For-(r.clock.now()-r.began), r.c.Quiet))
	if err := context.Cause(ctx); err != nil {
		return Result{}, err
	}
	r.enter("settling")
	h, err := r.fleet.stopAll()
	if err != nil {
		return Result{}, err
	}
	seconds := r.clock.now() - r.began
	// A key may live for a TTL after the last operation, and one that was late
	// for as long again.
	if err := sleep(ctx, 2*r.c.TTL+200*time.Millisecond); err != nil {
		return Result{}, context.Cause(ctx)
	}
	left, err := r.field.leftovers(ctx, r.clock)
	if err == nil {
		err = r.failure()
	}
	if err != nil {
		return Result{}, err
	}
	r.enter("judging")
	o := judge.Options{TTL: r.c.TTL, Leftovers: left, Quiet: []judge.Window{quiet}, Bound: r.c.bound()}
	return r.result(h, judge.Judge(h, o), quiet, seconds)
}

// options are what every client of a run shares, and who prepares it.
func (c Config) options() []redlock.Option {
	opts := []redlock.Option{redlock.WithTTL(c.TTL), redlock.WithMaxTTL(c.TTL), redlock.WithLogger(quietLog())}
	if c.NodeTimeout > 0 {
		opts = append(opts, redlock.WithNodeTimeout(c.NodeTimeout))
	}
	if c.Profile.bestEffort() {
		opts = append(opts, redlock.WithBestEffort())
	}
	return opts
}

func (r *run) enter(phase string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.phase = phase
}

// fail notes what voids the run.
func (r *run) fail(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.err == nil {
		r.err = err
	}
}

func (r *run) failure() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.err
}

// report calls Progress until it is stopped.
func (r *run) report() (stop func()) {
	if r.c.Progress == nil {
		return func() {}
	}
	quit, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		start := time.Now()
		tick := time.NewTicker(100 * time.Millisecond)
		defer tick.Stop()
		for {
			r.mu.Lock()
			s := Snapshot{Phase: r.phase, Elapsed: time.Since(start), For: r.c.For, Faults: len(r.done) + r.active, Active: r.active}
			r.mu.Unlock()
			s.Grants = r.fleet.grants()
			r.c.Progress(s)
			select {
			case <-tick.C:
			case <-quit:
				return
			}
		}
	}()
	return func() { close(quit); <-done }
}

// sleep waits, or ends with the context.
func sleep(ctx context.Context, d time.Duration) error {
	if d <= 0 {
		return ctx.Err()
	}
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
