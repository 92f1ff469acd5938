package cli

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/google/uuid"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/config"
)

// benchCmd measures the lock's latency and throughput on a deployment. cmd_bench_meter.go has the measurements.
type benchCmd struct {
	SelfHosted int      `help:"Start N redis-servers on this machine, and measure those." default:"0" placeholder:"N" name:"self-hosted"`
	For        duration `help:"How long to run each measurement." default:"3s" placeholder:"3s"`
	Callers    int      `help:"The number of concurrent callers. Each uses its own locks." default:"64" placeholder:"64"`
	Fencing    bool     `help:"Acquire with fencing tokens. Their counters (64, or one per caller if that is more) stay on the servers for an hour."`
}

// benchJSON is what bench --json prints.
type benchJSON struct {
	Nodes    int        `json:"nodes"`
	Kind     string     `json:"kind"`
	TTL      string     `json:"ttl"`
	TTLMS    *int64     `json:"ttl_ms"`
	Fencing  bool       `json:"fencing"`
	Overlaps int        `json:"overlaps"`
	Rows     []benchRow `json:"rows"`
}

// check rejects flag values that would measure nothing or exhaust memory.
func (c *benchCmd) check(a *app) error {
	if err := a.chooseServers(&c.SelfHosted); err != nil {
		return err
	}

	switch {
	case c.SelfHosted < 0 || c.SelfHosted > 15:
		return &usageError{fmt.Sprintf("--self-hosted %d must be from 1 to 15", c.SelfHosted)}
	case c.For < duration(100*time.Millisecond) || c.For > duration(time.Minute):
		return &usageError{fmt.Sprintf("--for %v must be from 100ms to 1m", time.Duration(c.For))}
	case c.Callers < 1 || c.Callers > 10_000:
		return &usageError{fmt.Sprintf("--callers %d must be from 1 to 10000", c.Callers)}
	case c.SelfHosted == 0 && len(a.flags.Nodes) == 0:
		return &usageError{"bench needs servers to put load on: list them with --nodes, or start some with --self-hosted 3"}
	}
	return nil
}

// Run is called by kong to execute the command.
func (c *benchCmd) Run(a *app) (err error) {
	if err := c.check(a); err != nil {
		return err
	}

	// Catch signals, so that held locks are still released and started servers stopped after an interrupt.
	ctx, stop := untilSignal(a.ctx)
	defer func() { err = orInterrupted(ctx, err) }()
	defer stop()
	a.ctx = ctx

	bed, err := c.testbed(a)
	if err != nil {
		return err
	}
	defer bed.close()

	// The hand-over needs two Lockers. Callers of one Locker could pass the lock on without asking the servers.
	var clients []*redlock.Locker
	defer func() { closeAll(clients) }()
	for range 2 {
		l, err := redlock.New(bed.nodes, a.options()...)
		if err != nil {
			return err
		}
		clients = append(clients, l)
	}

	// Servers that bench has started need no quarantine, since they never held a lock.
	if c.SelfHosted > 0 {
		if err := clients[0].InitForce(ctx); err != nil {
			return err
		}
	}

	ttl := time.Duration(a.flags.TTL)
	out := &benchJSON{Nodes: len(bed.nodes), Kind: bed.kind, TTL: ttl.String(), TTLMS: millis(ttl), Fencing: c.Fencing}
	if err := c.measure(a, clients, out); err != nil {
		return err
	}

	if a.flags.JSON {
		err = a.printJSON(out)
	} else {
		c.print(a, out)
	}

	if err == nil && out.Overlaps > 0 {
		return exitError(exitFailed)
	}
	return err
}

// testbed returns the nodes to measure, and starts them if they are self-hosted.
func (c *benchCmd) testbed(a *app) (*trialNodes, error) {
	if c.SelfHosted > 0 {
		return redisTestbed(a.ctx, c.SelfHosted)
	}
	nodes, err := config.AwaitFiles(a.ctx, a.nodes)
	return &trialNodes{nodes: nodes, kind: "nodes of yours", close: func() {}}, err
}

// measure runs all measurements and fills in out.
func (c *benchCmd) measure(a *app, clients []*redlock.Locker, out *benchJSON) error {
	// Random names keep the benchmark apart from the user's locks and from other benchmarks.
	m := &meter{ctx: a.ctx, d: time.Duration(c.For), prefix: "redlock-bench-" + uuid.NewString()[:8] + "/"}
	if c.Fencing {
		m.opts = append(m.opts, redlock.WithFencing())
	}

	// One acquire and release per client opens the connections, and fails early if the nodes grant no locks.
	for _, l := range clients {
		lease, err := l.Acquire(a.ctx, m.prefix+"first", append(m.opts, redlock.WithWait(a.connectTimeout(3*time.Second)))...)
		if err != nil {
			return err
		}
		if err := lease.Release(a.ctx); err != nil && !errors.Is(err, redlock.ErrNoQuorum) {
			return err
		}
	}

	live := a.isInteractive()
	for _, step := range []struct {
		what string
		take func() benchRow
	}{
		{"one caller", func() benchRow { return m.pairs(clients[0], 1) }},
		{fmt.Sprintf("%d callers", c.Callers), func() benchRow { return m.pairs(clients[0], c.Callers) }},
		{"hand-over", func() benchRow { return m.handOver(clients) }},
	} {
		if live {
			fmt.Fprintf(a.errs, "\r\x1b[Kmeasuring: %s", step.what)
		}
		row := step.take()
		row.What = step.what
		out.Rows = append(out.Rows, row)
	}
	if live {
		fmt.Fprint(a.errs, "\r\x1b[K")
	}

	out.Overlaps = int(m.overlaps.Load())
	return context.Cause(a.ctx)
}

// print prints the results as a table.
func (c *benchCmd) print(a *app, out *benchJSON) {
	fencing := ""
	if c.Fencing {
		fencing = ", with fencing tokens"
	}
	fmt.Fprintf(a.stdout, "%d %s, TTL %s%s, %v per row.\n", out.Nodes, out.Kind, out.TTL, fencing, time.Duration(c.For))
	fmt.Fprintln(a.stdout)

	rows := [][]string{{"", "OPS/S", "P50", "P90", "P99", "MAX", "FAILED"}}
	ms := func(us float64) string { return fmt.Sprintf("%.2f ms", us/1000) }
	for _, r := range out.Rows {
		rows = append(rows, []string{
			r.What, fmt.Sprintf("%.0f", r.PerSecond), ms(r.P50), ms(r.P90), ms(r.P99), ms(r.Max), fmt.Sprint(r.Failed),
		})
	}
	a.table(rows)

	fmt.Fprintln(a.stdout)
	fmt.Fprintln(a.stdout, "Each caller acquires and releases its own locks. A hand-over is the time from a release until a waiter in")
	fmt.Fprintln(a.stdout, "another client holds the lock.")

	for _, r := range out.Rows {
		if r.Error != "" {
			fmt.Fprintf(a.stdout, "%s: %d failed, the first with: %s\n", r.What, r.Failed, r.Error)
		}
	}
	if out.Overlaps > 0 {
		fmt.Fprintf(a.stdout, "VIOLATED: a lock had two holders %d times\n", out.Overlaps)
	}
}
