package cli

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/chaos"
)

// chaosCmd injects faults while clients use the lock, and checks the history that the clients record.
type chaosCmd struct {
	SelfHosted int      `help:"Start N redis-servers, 5 by default, and inject faults into them. With --nodes, faults only affect the connections from here to your servers." default:"0" placeholder:"N" name:"self-hosted"`
	Deployment string   `help:"The topology that --self-hosted N starts. masters: N servers. sentinel: N groups, each with a master, two replicas and three sentinels. cluster: a Cluster of N masters, each with a replica. For the last two, N is 3 by default." enum:"masters,sentinel,cluster" default:"masters" placeholder:"masters" name:"as"`
	For        duration `help:"The length of the run. Its last seconds have no faults." default:"60s" placeholder:"60s"`
	Profile    string   `help:"assume: only a minority of the nodes fails at a time, and no lock may ever have two holders. The other profiles violate the lock's assumptions, and pass only if two holders are detected. beyond-forget erases a majority while the clients skip the quarantine, beyond-clock sets a majority's clocks forward, beyond-delete deletes keys, and beyond does all three." enum:"assume,beyond,beyond-forget,beyond-clock,beyond-delete" default:"assume" placeholder:"assume"`
	Seed       *uint64  `help:"The random seed, which determines the faults and their times. By default one is chosen and printed." placeholder:"N"`
	Clients    int      `help:"The number of client processes. Each has four workers." default:"4" placeholder:"4"`
	HTML       string   `help:"Write an HTML report with a timeline of lock holders and faults." placeholder:"FILE" name:"html"`
	Keep       string   `help:"Save the history and the result in this directory, so that others can check the run. By default only a failed run is saved, in a new temporary directory." placeholder:"DIR"`

	Faults    []string `help:"Inject only these faults; by default all that apply. Routine operations are faults too: backup and backlog_freed, with --as sentinel or cluster also planned_failover and rolling_upgrade, and with --as cluster master_added and master_removed. The error for an unknown name lists all faults." placeholder:"NAME"`
	UpgradeTo string   `help:"The server binary that a rolling_upgrade starts. By default the servers restart with the same binary." placeholder:"FILE" name:"upgrade-to"`

	AllowNodeFaults string   `help:"With --nodes: also kill or pause your servers, a minority at a time, with this shell command. Other users of the servers are affected. The command gets the action in REDLOCK_ACTION (kill, start, stop, cont), and the server in REDLOCK_NODE, REDLOCK_HOST, REDLOCK_PORT and REDLOCK_INDEX (from 1). An example for --node-faults kill: 'docker $REDLOCK_ACTION redis$REDLOCK_INDEX'." placeholder:"COMMAND" name:"allow-node-faults"`
	NodeFaults      []string `help:"The actions that --allow-node-faults may take: kill (then start), stop (then cont)." enum:"kill,stop" default:"kill,stop" placeholder:"kill,stop" name:"node-faults"`
}

// config validates the flags and converts them to a chaos.Config.
func (c *chaosCmd) config(a *app) (chaos.Config, error) {
	if err := a.chooseServers(&c.SelfHosted); err != nil {
		return chaos.Config{}, err
	}
	cfg := chaos.Config{
		Clients: c.Clients, For: time.Duration(c.For), Profile: chaos.Profile(c.Profile),
		NodeTimeout: time.Duration(a.flags.NodeTimeout), Dir: c.Keep, Nodes: c.SelfHosted,
		NodeCommand: c.AllowNodeFaults, NodeActions: c.NodeFaults,
	}
	var err error
	if cfg.URLs, err = a.urls(a.flags.Nodes); err != nil {
		return cfg, err
	}
	cfg.Deployment = chaos.Deployment(c.Deployment)
	if cfg.Nodes == 0 && len(cfg.URLs) == 0 {
		if cfg.Nodes = 5; cfg.Deployment != chaos.Masters {
			cfg.Nodes = 3
		}
	}
	if c.Seed != nil {
		cfg.Seed = *c.Seed
	} else {
		cfg.Seed = uint64(rand.Uint32()) // 32 bits are short enough to retype
	}
	n := max(cfg.Nodes, len(cfg.URLs))
	switch {
	case c.SelfHosted != 0 && (n < 3 || n > 15):
		return cfg, &usageError{fmt.Sprintf("--self-hosted %d must be from 3 to 15", c.SelfHosted)}
	case n < 3 || n > 15:
		return cfg, &usageError{fmt.Sprintf("chaos needs 3 to 15 nodes, not %d, so that a minority can fail", n)}
	case cfg.Profile != chaos.Assume && len(cfg.URLs) > 0:
		return cfg, &usageError{fmt.Sprintf("--profile %s damages a majority of the nodes, so it works only with --self-hosted", cfg.Profile)}
	case cfg.Deployment != chaos.Masters && len(cfg.URLs) > 0:
		return cfg, &usageError{fmt.Sprintf("--as %s is a topology for chaos to start, so it cannot be used with --nodes", cfg.Deployment)}
	case cfg.Deployment != chaos.Masters && cfg.Profile != chaos.Assume && cfg.Profile != chaos.BeyondForget:
		return cfg, &usageError{fmt.Sprintf("--profile %s needs --as masters; with --as %s, use assume or beyond-forget", cfg.Profile, cfg.Deployment)}
	case cfg.NodeCommand != "" && len(cfg.URLs) == 0:
		return cfg, &usageError{"--allow-node-faults needs --nodes; servers that chaos starts get all faults without it"}
	case cfg.For < 2*time.Second || cfg.For > 24*time.Hour:
		return cfg, &usageError{fmt.Sprintf("--for %v must be from 2s to 24h", cfg.For)}
	case c.Clients < 1 || c.Clients > 64:
		return cfg, &usageError{fmt.Sprintf("--clients %d must be from 1 to 64", c.Clients)}
	}
	return cfg, c.chooseFaults(&cfg)
}

// chooseFaults applies --faults and --upgrade-to to cfg.
func (c *chaosCmd) chooseFaults(cfg *chaos.Config) (err error) {
	for _, name := range c.Faults {
		cfg.Faults = append(cfg.Faults, chaos.Kind(name))
	}
	if c.UpgradeTo != "" {
		if cfg.UpgradeTo, err = exec.LookPath(c.UpgradeTo); err != nil {
			return &usageError{fmt.Sprintf("--upgrade-to must name a server binary: %v", err)}
		}
	}
	if err := cfg.CheckFaults(); err != nil {
		return &usageError{err.Error()}
	}
	return nil
}

// Run is called by kong to execute the command.
func (c *chaosCmd) Run(a *app) error {
	cfg, err := c.config(a)
	if err != nil {
		return err
	}
	// After an interrupt, started processes are still stopped and written keys removed.
	ctx, stop := untilSignal(a.ctx)
	defer stop()
	var page *atomicFile
	if c.HTML != "" { // report an unwritable path before the run, not after it
		create := func() (err error) { page, err = createAtomicFile(c.HTML); return err }
		if err := awaitOutput(ctx, c.HTML, create); err != nil {
			return err
		}
		defer page.discard()
	}
	if a.isInteractive() {
		cfg.Progress = func(s chaos.Snapshot) { fmt.Fprint(a.errs, "\r\x1b[K", bar(s)) }
		defer fmt.Fprint(a.errs, "\r\x1b[K")
	}
	out, err := chaos.Run(ctx, cfg)
	if err != nil {
		return orInterrupted(ctx, err)
	}
	if cfg.Progress != nil {
		fmt.Fprint(a.errs, "\r\x1b[K")
	}
	if page != nil {
		write := func() error { return c.write(page.file, &out) }
		if err := errors.Join(awaitOutput(ctx, c.HTML, write), page.commit()); err != nil {
			return err
		}
	}
	if a.flags.JSON {
		err = a.printJSON(&out)
	} else {
		c.print(a, &out)
	}
	if err == nil && !out.AsExpected() {
		return exitError(exitFailed)
	}
	return err
}

// bar formats the progress as one line.
func bar(s chaos.Snapshot) string {
	const width = 24
	full := min(width, int(width*s.Elapsed/max(s.For, 1)))
	line := fmt.Sprintf("%s%s %3.0f of %.0f s, %s: %d grants, %d faults", strings.Repeat("█", full), strings.Repeat("░", width-full),
		s.Elapsed.Seconds(), s.For.Seconds(), s.Phase, s.Grants, s.Faults)
	if s.Active > 0 {
		line += fmt.Sprintf(" (%d now)", s.Active)
	}
	return line
}

// verdict summarizes the result in one sentence.
func verdict(out *chaos.Result) string {
	switch {
	case out.Profile != chaos.Assume && out.AsExpected():
		return fmt.Sprintf("as expected: with the assumptions broken, %d violations were detected", len(out.Violations))
	case out.Profile != chaos.Assume:
		return "NOT as expected: the assumptions were broken, but no lock was seen with two holders"
	case out.Verdict == chaos.Nothing:
		return "NOTHING SHOWN: no lock was granted, so no rule could be broken"
	case out.AsExpected():
		return "no violation"
	}
	return fmt.Sprintf("VIOLATED: %d violations", len(out.Violations))
}

// maxViolations limits how many violations are printed, since one bug can cause thousands.
const maxViolations = 10

// print prints the result as a table.
func (c *chaosCmd) print(a *app, out *chaos.Result) {
	progress := "locks were granted in time after the faults ended"
	if !out.ProgressJudged {
		progress = "too short to check progress"
	}
	latency := func(l chaos.Latency) string {
		return fmt.Sprintf("p50 %.1f ms, p99 %.1f ms (%d)", l.P50, l.P99, l.Count)
	}
	a.table([][]string{
		{"nodes", fmt.Sprintf("%d %s", out.Nodes, out.Kind)},
		{"clients", fmt.Sprintf("%d processes of %d workers, %d locks, TTL %d ms", out.Clients, out.Workers, out.Names, out.TTLMillis)},
		{"profile", fmt.Sprintf("%s, seed %d, %.1f s", out.Profile, out.Seed, out.Seconds)},
		{"faults", fmt.Sprint(len(out.Faults), kinds(out.Faults), faultNotes(out))},
		{"operations", fmt.Sprintf("%d, %d with unknown outcome", out.Ops, out.Unknowns)},
		{"grants", fmt.Sprintf("%d, %.1f per second; %d lost before their release", out.Grants, out.GrantsPerSec, out.Losses)},
		{"fencing tokens", fmt.Sprintf("%d grants had one; they must increase", out.Fenced)},
		{"after a release", latency(out.Handover) + fmt.Sprintf("; %d hand-overs within a process, without a request", out.LocalHandovers)},
		{"after a loss", latency(out.Loss)},
		{"fault-free end", fmt.Sprintf("%.1f s: %s", out.QuietSeconds, progress)},
		{"verdict", verdict(out)},
	})
	for i := range out.Violations {
		if i == maxViolations {
			fmt.Fprintf(a.stdout, "  and %d more\n", len(out.Violations)-i)
			break
		}
		fmt.Fprintf(a.stdout, "  %s: %s\n", out.Violations[i].Rule, out.Violations[i].Text)
	}
	if out.Kept != "" {
		fmt.Fprintln(a.stdout, "the history is in", out.Kept)
	}
	if c.HTML != "" {
		fmt.Fprintln(a.stdout, "the report is in", c.HTML)
	}
}

// kinds formats the number of faults of each kind, in order of first occurrence.
func kinds(faults []chaos.FaultRecord) string {
	var order []chaos.Kind
	count := make(map[chaos.Kind]int)
	for _, f := range faults {
		if count[f.Kind]++; count[f.Kind] == 1 {
			order = append(order, f.Kind)
		}
	}
	var parts []string
	for _, k := range order {
		parts = append(parts, fmt.Sprintf("%d %s", count[k], k))
	}
	return ": " + strings.Join(parts, ", ")
}

// faultNotes lists the kinds of fault that applied but were never injected (a long enough run has none), and the faults
// that failed.
func faultNotes(out *chaos.Result) string {
	var never []string
	for k, n := range out.FaultCounts {
		if n == 0 {
			never = append(never, string(k))
		}
	}
	text := ""
	if len(never) > 0 {
		slices.Sort(never)
		text = "; not injected: " + strings.Join(never, ", ")
	}
	for _, f := range out.Faults {
		if f.Error != "" {
			why, _, _ := strings.Cut(f.Error, "\n")
			text += fmt.Sprintf("; %s of %s%s failed: %s", f.Kind, f.Node, f.Client, why)
		}
	}
	if out.NoClocks != "" {
		text += "; no clock faults: " + out.NoClocks
	}
	return text
}
