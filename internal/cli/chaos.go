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

// chaosCmd attacks the lock and has the judge look at what its clients saw.
type chaosCmd struct {
	SelfHosted int      `help:"Start so many redis-servers, and attack them: 5 by default. With --nodes only the way from here to your servers is attacked." default:"0" placeholder:"N" name:"self-hosted"`
	Deployment string   `help:"What --self-hosted N starts. masters: N servers. sentinel: N groups, each with a master, two replicas and three sentinels. cluster: a Cluster of N masters, each with a replica. Of the last two N is 3 by default." enum:"masters,sentinel,cluster" default:"masters" placeholder:"masters" name:"as"`
	For        duration `help:"How long it takes. The last seconds are without faults." default:"60s" placeholder:"60s"`
	Profile    string   `help:"assume: a minority fails at a time, and two must never hold one name. The others break what the lock rests on, and two holders have to be seen: beyond-forget has majorities forget under clients without quarantine, beyond-clock sets their clocks forward, beyond-delete deletes keys, beyond does all three." enum:"assume,beyond,beyond-forget,beyond-clock,beyond-delete" default:"assume" placeholder:"assume"`
	Seed       *uint64  `help:"Decides what fails when. By default it is drawn, and printed." placeholder:"N"`
	Clients    int      `help:"How many client processes there are, with four workers each." default:"4" placeholder:"4"`
	HTML       string   `help:"Write a page that shows who held what during which fault." placeholder:"FILE" name:"html"`
	Keep       string   `help:"Write the history and the result to this folder, so that others can judge the run. By default only a run that fails is kept, in a new temporary folder." placeholder:"DIR"`

	Faults    []string `help:"Make only these faults; by default all that fit. The ordinary days are backup and backlog_freed, with --as sentinel or cluster also planned_failover and rolling_upgrade, and with --as cluster master_added and master_removed. The error for an unknown name lists all." placeholder:"NAME"`
	UpgradeTo string   `help:"The server binary that a rolling_upgrade starts. By default the servers restart from the redis-server that they ran." placeholder:"FILE" name:"upgrade-to"`

	AllowNodeFaults string   `help:"With --nodes: break your servers, too, a minority at a time, with this shell command. It finds what to do in REDLOCK_ACTION (kill, start, stop, cont), and the server in REDLOCK_NODE, REDLOCK_HOST, REDLOCK_PORT and REDLOCK_INDEX (from 1). With --node-faults kill this is one: 'docker $REDLOCK_ACTION redis$REDLOCK_INDEX'. Others who use the servers notice." placeholder:"COMMAND" name:"allow-node-faults"`
	NodeFaults      []string `help:"What --allow-node-faults may do: kill (and start), stop (and cont)." enum:"kill,stop" default:"kill,stop" placeholder:"kill,stop" name:"node-faults"`
}

// config is what the flags ask for.
func (c *chaosCmd) config(a *app) (chaos.Config, error) {
	if err := a.chooseField(&c.SelfHosted); err != nil {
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
		cfg.Seed = uint64(rand.Uint32()) // short enough to be typed again
	}
	n := max(cfg.Nodes, len(cfg.URLs))
	switch {
	case c.SelfHosted != 0 && (n < 3 || n > 15):
		return cfg, &usageError{fmt.Sprintf("--self-hosted %d must be from 3 to 15", c.SelfHosted)}
	case n < 3 || n > 15:
		return cfg, &usageError{fmt.Sprintf("a minority has to fail, so chaos needs 3 to 15 nodes, not %d", n)}
	case cfg.Profile != chaos.Assume && len(cfg.URLs) > 0:
		return cfg, &usageError{fmt.Sprintf("--profile %s breaks majorities of the nodes, so it is for --self-hosted only", cfg.Profile)}
	case cfg.Deployment != chaos.Masters && len(cfg.URLs) > 0:
		return cfg, &usageError{fmt.Sprintf("--as %s is what chaos starts, so it excludes --nodes", cfg.Deployment)}
	case cfg.Deployment != chaos.Masters && cfg.Profile != chaos.Assume && cfg.Profile != chaos.BeyondForget:
		return cfg, &usageError{fmt.Sprintf("--profile %s is for masters; with --as %s there are assume and beyond-forget", cfg.Profile, cfg.Deployment)}
	case cfg.NodeCommand != "" && len(cfg.URLs) == 0:
		return cfg, &usageError{"--allow-node-faults is for --nodes; servers that chaos starts are broken without it"}
	case cfg.For < 2*time.Second || cfg.For > 24*time.Hour:
		return cfg, &usageError{fmt.Sprintf("--for %v must be from 2s to 24h", cfg.For)}
	case c.Clients < 1 || c.Clients > 64:
		return cfg, &usageError{fmt.Sprintf("--clients %d must be from 1 to 64", c.Clients)}
	}
	return cfg, c.chooseFaults(&cfg)
}

// chooseFaults adds what --faults and --upgrade-to ask for.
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

// Run is for kong.
func (c *chaosCmd) Run(a *app) error {
	cfg, err := c.config(a)
	if err != nil {
		return err
	}
	// An interrupt still ends what was started, and takes away what was written.
	ctx, stop := untilSignal(a.ctx)
	defer stop()
	var page *draft
	if c.HTML != "" { // where it cannot be written is told before the attack
		if page, err = newDraft(c.HTML); err != nil {
			return err
		}
		defer page.drop()
	}
	if a.live() {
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
		if err := errors.Join(c.write(page.file, &out), page.done()); err != nil {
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

// bar is the progress as one line.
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

// verdict is the result in a sentence.
func verdict(out *chaos.Result) string {
	switch {
	case out.Profile != chaos.Assume && out.AsExpected():
		return fmt.Sprintf("as it should be: with the assumptions broken, %d violations were seen", len(out.Violations))
	case out.Profile != chaos.Assume:
		return "NOT as it should be: the assumptions were broken, and the judge saw no two holders"
	case out.Verdict == chaos.Nothing:
		return "NOTHING SHOWN: nobody was granted a lock, so no rule could be broken"
	case out.AsExpected():
		return "no violation"
	}
	return fmt.Sprintf("VIOLATED: %d violations", len(out.Violations))
}

// maxSaid is how many violations are printed: one bug makes thousands.
const maxSaid = 10

// print is the closing table.
func (c *chaosCmd) print(a *app, out *chaos.Result) {
	progress := "a name was granted in time once the faults were over"
	if !out.ProgressJudged {
		progress = "not judged, too short"
	}
	latency := func(l chaos.Latency) string {
		return fmt.Sprintf("p50 %.1f ms, p99 %.1f ms (%d)", l.P50, l.P99, l.Count)
	}
	a.table([][]string{
		{"nodes", fmt.Sprintf("%d %s", out.Nodes, out.Kind)},
		{"clients", fmt.Sprintf("%d processes of %d workers, %d names, TTL %d ms", out.Clients, out.Workers, out.Names, out.TTLMillis)},
		{"profile", fmt.Sprintf("%s, seed %d, %.1f s", out.Profile, out.Seed, out.Seconds)},
		{"faults", fmt.Sprint(len(out.Faults), kinds(out.Faults), missed(out))},
		{"operations", fmt.Sprintf("%d, of unknown outcome %d", out.Ops, out.Unknowns)},
		{"grants", fmt.Sprintf("%d, %.1f a second; %d ended before their release", out.Grants, out.GrantsPerSec, out.Losses)},
		{"fences", fmt.Sprintf("%d grants had one; they have to rise", out.Fenced)},
		{"handed over in", latency(out.Handover) + fmt.Sprintf("; %d grants inside a process, without asking a node", out.LocalHandovers)},
		{"after a loss in", latency(out.Loss)},
		{"quiet end", fmt.Sprintf("%.1f s: %s", out.QuietSeconds, progress)},
		{"verdict", verdict(out)},
	})
	for i := range out.Violations {
		if i == maxSaid {
			fmt.Fprintf(a.stdout, "  and %d more\n", len(out.Violations)-i)
			break
		}
		fmt.Fprintf(a.stdout, "  %s: %s\n", out.Violations[i].Rule, out.Violations[i].Text)
	}
	if out.Kept != "" {
		fmt.Fprintln(a.stdout, "the history is in", out.Kept)
	}
	if c.HTML != "" {
		fmt.Fprintln(a.stdout, "the page is", c.HTML)
	}
}

// kinds counts the faults by their kinds, in the order in which those came.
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

// missed are the kinds that could have been made and were not, of which a run that is
// long enough has none, and the faults that failed.
func missed(out *chaos.Result) string {
	var never []string
	for k, n := range out.FaultCounts {
		if n == 0 {
			never = append(never, string(k))
		}
	}
	text := ""
	if len(never) > 0 {
		slices.Sort(never)
		text = "; never " + strings.Join(never, ", ")
	}
	for _, f := range out.Faults {
		if f.Error != "" {
			why, _, _ := strings.Cut(f.Error, "\n")
			text += fmt.Sprintf("; %s of %s%s failed: %s", f.Kind, f.Node, f.Client, why)
		}
	}
	if out.NoClocks != "" {
		text += "; clocks are left alone: " + out.NoClocks
	}
	return text
}
