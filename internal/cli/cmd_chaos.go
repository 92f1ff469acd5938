package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/redlock-go/redlock/internal/chaos"
	"github.com/redlock-go/redlock/internal/chaos/fault"
	"github.com/redlock-go/redlock/internal/chaos/testbed"
	"github.com/redlock-go/redlock/internal/core/config"
	"github.com/redlock-go/redlock/internal/core/errtype"
)

// chaosCmd injects faults while clients use the lock, and checks the history that the clients record. A run has two
// parts, each optional: scenarios, which aim one fault at one holder, and random faults. This file turns the flags into
// a configuration for package chaos, which does the work.
type chaosCmd struct {
	SelfHosted int      `help:"Start N redis-servers, 5 by default, and inject faults into them. With --nodes, faults only affect the connections from here to your servers." default:"0" placeholder:"N" name:"self-hosted"`
	Deployment string   `help:"The topology that --self-hosted N starts. masters: N servers. sentinel: N groups, each with a master, two replicas and three sentinels. cluster: a Cluster of N masters, each with a replica. endpoint: N managed primaries, each behind an address that follows a failover. For the last three, N is 3 by default." enum:"masters,sentinel,cluster,endpoint" default:"masters" placeholder:"masters" name:"as"`
	Scenario   []string `help:"Play only these scenarios: ${scenarios}. bugs is the run for a CI: it leaves out the scenarios that every plain Redis lock fails, so a correct lock exits with 0. clock-jump and delete-key break redlock's assumptions, so they affect the exit code only if you name them. By default all scenarios are played; with --faults, a beyond profile or a --for below 60s, none is." placeholder:"NAME"`
	Judge      string   `help:"Start nothing, and judge a log that your own setup has written, or a history.jsonl of --keep. - is the standard input." placeholder:"FILE"`
	For        duration `help:"The length of the random faults, which follow the scenarios. The last seconds have no faults. With a program or --scenario, random faults are left out unless you give --for, --faults, --seed, --clients or --profile." default:"60s" placeholder:"60s"`
	Profile    string   `help:"What the random faults may do. With assume, nodes fail, at times a majority of the self-hosted ones, and no lock may ever have two holders. The other profiles violate the lock's assumptions, and pass only if two holders are detected. beyond-forget erases a majority while the clients skip the quarantine, beyond-clock sets a majority's clocks forward, beyond-delete deletes keys, and beyond does all three." enum:"assume,beyond,beyond-forget,beyond-clock,beyond-delete" default:"assume" placeholder:"assume"`
	Seed       *uint64  `help:"The random seed, which determines the faults and their times. By default one is chosen and printed." placeholder:"N"`
	Clients    int      `help:"The number of client processes under random faults. Each has four workers." default:"4" placeholder:"4"`
	HTML       string   `help:"Write an HTML report with a timeline of lock holders and faults." placeholder:"FILE" name:"html"`
	Keep       string   `help:"Save the history and the result in this directory, so that others can check the run. By default only a failed run is saved, in a new temporary directory." placeholder:"DIR"`

	Faults    []string `help:"Inject only these faults; by default all that apply. Routine operations are faults too: backup and backlog_freed, with --as sentinel or cluster also planned_failover and rolling_upgrade, and with --as cluster master_added and master_removed. With --cache-mode, self-hosted servers also get evict_volatile and evict_allkeys. The error for an unknown name lists all faults." placeholder:"NAME"`
	UpgradeTo string   `help:"The server binary that a rolling_upgrade starts. By default the servers restart with the same binary." placeholder:"FILE" name:"upgrade-to"`

	AllowNodeFaults string   `help:"With --nodes: also kill or pause your servers, one at a time, with this shell command. Other users of the servers are affected. The command gets the action in REDLOCK_ACTION (kill, start, stop, cont), and the server in REDLOCK_NODE, REDLOCK_HOST, REDLOCK_PORT and REDLOCK_INDEX (from 1). An action must be done within 10 s after the command has ended. For Docker: --node-faults kill --allow-node-faults 'docker $REDLOCK_ACTION redis$REDLOCK_INDEX'." placeholder:"COMMAND" name:"allow-node-faults"`
	NodeFaults      []string `help:"The actions that --allow-node-faults may take: kill (then start), stop (then cont)." enum:"kill,stop" default:"kill,stop" placeholder:"kill,stop" name:"node-faults"`

	chosen chaos.Config // the configuration that results from the flags
}

// programHelp is the contract of a user's program.
const programHelp = "Test your own lock instead of the built-in client. Copies of the program get the servers in REDLOCK_NODES. " +
	"Each locks again and again, with a TTL of $CHAOS_TTL seconds, and works for $CHAOS_HOLD seconds; without a renewal, it stops its work before the TTL. " +
	"At each step of the work, after the check that it normally makes, it appends the line 'LOCK HOLD [FENCING-TOKEN]' to the file $CHAOS_LOG. " +
	"HOLD is $CHAOS_CLIENT, a dot, and a word that is new for each acquisition. Holds whose lines interleave are two holders. " +
	"If the program takes only one address, pass --self-hosted 1. In a wrapper script, exec the program."

// config validates the flags and converts them to a chaos.Config.
func (c *chaosCmd) config(a *app) (chaos.Config, error) {
	if err := a.chooseServers(&c.SelfHosted); err != nil {
		return chaos.Config{}, err
	}

	cfg := chaos.Config{
		Clients: c.Clients, For: time.Duration(c.For), Profile: chaos.Profile(c.Profile),
		Dir: c.Keep, Nodes: c.SelfHosted,
		NodeCommand: c.AllowNodeFaults, NodeActions: c.NodeFaults,
	}
	var err error
	cfg.URLs, err = a.urls(a.flags.Nodes)
	if err != nil {
		return cfg, err
	}

	cfg.Deployment = testbed.Deployment(c.Deployment)
	if cfg.Nodes == 0 && len(cfg.URLs) == 0 {
		cfg.Nodes = 5
		if cfg.Deployment != testbed.Masters {
			cfg.Nodes = 3 // each of these nodes takes several servers
		}
	}

	if c.Seed != nil {
		cfg.Seed = *c.Seed
	} else {
		cfg.Seed = uint64(rand.Uint32()) // 32 bits are short enough to retype
	}

	if err := c.checkRanges(&cfg); err != nil {
		return cfg, err
	}

	// The order matters: chooseParts checks the faults and settings that the other two have put into cfg.
	return cfg, cmp.Or(a.applyLockSettings(&cfg), c.chooseFaults(&cfg), c.chooseParts(a, &cfg))
}

// checkRanges refuses numbers out of range, and flags that do not go together.
func (c *chaosCmd) checkRanges(cfg *chaos.Config) error {
	isCluster := func(url string) bool { return config.Kind(url) == string(testbed.Cluster) }
	switch n := max(cfg.Nodes, len(cfg.URLs)); {
	case c.SelfHosted < 0 || c.SelfHosted > chaos.MaxNodes:
		return &usageError{fmt.Sprintf("--self-hosted %d must be from 1 to %d", c.SelfHosted, chaos.MaxNodes)}
	case n > chaos.MaxNodes:
		return &usageError{fmt.Sprintf("chaos takes at most %d nodes, not %d", chaos.MaxNodes, n)}
	case cfg.Profile != chaos.Assume && len(cfg.URLs) > 0:
		return &usageError{fmt.Sprintf("--profile %s damages a majority of the nodes, so it works only with --self-hosted", cfg.Profile)}
	case cfg.Deployment != testbed.Masters && len(cfg.URLs) > 0:
		return &usageError{fmt.Sprintf("--as %s is a topology for chaos to start, so it cannot be used with --nodes", cfg.Deployment)}
	case cfg.Deployment != testbed.Masters && cfg.Profile != chaos.Assume && cfg.Profile != chaos.BeyondForget:
		return &usageError{fmt.Sprintf("--profile %s needs --as masters; with --as %s, use assume or beyond-forget", cfg.Profile, cfg.Deployment)}
	case cfg.NodeCommand != "" && len(cfg.URLs) == 0:
		return &usageError{"--allow-node-faults needs --nodes; servers that chaos starts get all faults without it"}
	// Of fewer than three nodes none may fail. One Cluster URL may stand for several votes.
	case cfg.NodeCommand != "" && n < 3 && !slices.ContainsFunc(cfg.URLs, isCluster):
		return &usageError{testbed.ErrNoMinority.Error()}
	case cfg.For < 2*time.Second || cfg.For > 24*time.Hour:
		return &usageError{fmt.Sprintf("--for %v must be from 2s to 24h", cfg.For)}
	case c.Clients < 1 || c.Clients > 64:
		return &usageError{fmt.Sprintf("--clients %d must be from 1 to 64", c.Clients)}
	}
	return nil
}

// applyLockSettings applies the global flags to cfg, and says which of them it cannot use.
func (a *app) applyLockSettings(cfg *chaos.Config) error {
	cfg.NodeTimeout = time.Duration(a.flags.NodeTimeout)
	cfg.BestEffort = a.flags.BestEffort
	cfg.Prefix = a.flags.Prefix
	cfg.CacheMode = a.flags.CacheMode
	if err := cfg.CheckCacheMode(); err != nil {
		return &usageError{err.Error()}
	}

	// A run takes several TTLs. Variables may be set for other commands, so they count only if their TTLs are short.
	ttl := time.Duration(a.flags.TTL)
	maxTTL := time.Duration(a.flags.MaxTTL)
	isGiven := a.given["ttl"] || a.given["max-ttl"]
	isInherited := a.isSet("ttl") || a.isSet("max-ttl")
	isWithin := func(most time.Duration) bool {
		return min(ttl, maxTTL) >= 100*time.Millisecond && max(ttl, maxTTL) <= most
	}
	switch {
	case isGiven && !isWithin(time.Hour):
		return &usageError{fmt.Sprintf("chaos needs a TTL and a max TTL from 100ms to 1h, not %v and %v; set --ttl and --max-ttl", ttl, maxTTL)}
	case isGiven, isInherited && isWithin(time.Minute):
		cfg.TTL = ttl
		cfg.MaxTTL = maxTTL
	case isInherited:
		fmt.Fprintln(a.stderr, "redlock: notice: chaos uses REDLOCK_TTL and REDLOCK_MAX_TTL only from 100ms to 1m; for longer ones, pass --ttl and --max-ttl")
	}

	// Only a user's program on self-hosted servers gets --prefix. Every other run has a random prefix.
	usesPrefix := len(a.command) > 0 && cfg.Nodes != 0
	for _, unused := range []struct {
		is        bool
		flag, why string
	}{
		{a.given["prefix"] && !usesPrefix, "prefix", "the run has keys of its own"},
		{a.given["list-version"], "list-version", "the run has seals of its own"},
		{a.given["node-faults"] && cfg.NodeCommand == "", "node-faults", "it selects the actions of --allow-node-faults"},
		{a.flags.TestMode, "unsafe-test-mode", "to test without the quarantine, pass --best-effort"},
	} {
		if unused.is {
			fmt.Fprintf(a.stderr, "redlock: notice: chaos does not use --%s: %s\n", unused.flag, unused.why)
		}
	}
	return nil
}

// chooseParts decides on the clients, and on scenarios and random faults. A run that asks for particular random faults,
// or for a short time, gets no scenarios unless it names them.
func (c *chaosCmd) chooseParts(a *app, cfg *chaos.Config) error {
	if a.dashes {
		if len(a.command) == 0 || a.command[0] == "" {
			return &usageError{"give the program to test after --, as in: redlock chaos -- ./worker"}
		}
		if _, err := exec.LookPath(a.command[0]); err != nil {
			return &usageError{fmt.Sprintf("the program cannot be run: %v", err)}
		}
		cfg.Program = a.command
	}

	skipsScenarios := len(c.Faults) > 0 || cfg.Profile != chaos.Assume || cfg.For < time.Minute
	cfg.Scenarios = c.Scenario
	if len(c.Scenario) == 0 && !skipsScenarios {
		cfg.Scenarios = []string{chaos.AllScenarios}
	}

	// With a program or named scenarios, random faults are added only if a flag asks for them.
	wantsRandom := skipsScenarios || slices.ContainsFunc([]string{"for", "seed", "clients", "upgrade-to"}, a.isSet)
	hasProgramOrScenario := a.dashes || len(c.Scenario) > 0
	cfg.ScenariosOnly = hasProgramOrScenario && !wantsRandom

	if cfg.Profile != chaos.Assume && len(cfg.Scenarios) > 0 {
		return &usageError{fmt.Sprintf("--profile %s expects two holders, so it cannot be used with --scenario", cfg.Profile)}
	}
	if err := cmp.Or(cfg.CheckFaults(), cfg.CheckScenarios()); err != nil {
		return &usageError{err.Error()}
	}
	return nil
}

// chooseFaults applies --faults and --upgrade-to to cfg.
func (c *chaosCmd) chooseFaults(cfg *chaos.Config) (err error) {
	for _, name := range c.Faults {
		cfg.Faults = append(cfg.Faults, fault.Kind(name))
	}

	if c.UpgradeTo != "" {
		cfg.UpgradeTo, err = exec.LookPath(c.UpgradeTo)
		if err != nil {
			return &usageError{fmt.Sprintf("--upgrade-to must name a server binary: %v", err)}
		}
	}
	return nil
}

// Run is called by kong to execute the command.
func (c *chaosCmd) Run(a *app) error {
	test, err := c.prepare(a)
	if err != nil {
		return err
	}

	// After an interrupt, started processes are still stopped and written keys removed.
	var hangup []os.Signal
	if !signal.Ignored(syscall.SIGHUP) { // under nohup it must stay ignored
		hangup = append(hangup, syscall.SIGHUP)
	}
	ctx, stop := untilSignal(a.ctx, hangup...)
	defer stop()

	// Create the report now, so that an unwritable path is reported before the run and not after it.
	var page *atomicFile
	if c.HTML != "" {
		create := func() (err error) { page, err = createAtomicFile(c.HTML); return err }
		if err := awaitOutput(ctx, c.HTML, create); err != nil {
			return err
		}
		defer page.discard()
	}

	out, err := test(ctx)
	if _, undoFailed := errtype.As[*chaos.UndoError](err); undoFailed {
		// A fault could not be undone, so a server may still be down. An interrupt must not hide that.
		return err
	}
	if err != nil {
		return orInterrupted(ctx, a.withOutput(err))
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

// prepare validates the flags, and returns the test that they ask for.
func (c *chaosCmd) prepare(a *app) (func(context.Context) (chaos.Result, error), error) {
	if c.Judge != "" {
		return func(ctx context.Context) (chaos.Result, error) {
			return config.AwaitFiles(ctx, func() (chaos.Result, error) { return c.judgeFile(a) })
		}, checkJudgeAlone(a)
	}

	cfg, err := c.config(a)
	c.chosen = cfg
	return func(ctx context.Context) (chaos.Result, error) {
		// If the reader of the progress exits, SIGPIPE must not kill the run before its clean-up.
		brokenPipe := make(chan os.Signal, 1)
		signal.Notify(brokenPipe, syscall.SIGPIPE)
		defer signal.Stop(brokenPipe)

		// The deferred calls run in reverse, so the progress line is erased before the notices are printed.
		var printNotices, erase func()
		cfg.Notice, printNotices = a.chaosNotices()
		defer printNotices()
		cfg.Progress, erase = a.chaosProgress()
		defer erase()
		return chaos.Run(ctx, cfg)
	}, err
}

// checkJudgeAlone refuses what --judge would ignore.
func checkJudgeAlone(a *app) error {
	if a.dashes {
		return &usageError{"--judge reads a finished log, so it takes no program"}
	}

	for _, flag := range slices.Sorted(maps.Keys(a.given)) {
		if !slices.Contains([]string{"judge", "html", "json"}, flag) {
			return &usageError{fmt.Sprintf("--judge reads a finished log, so it cannot be used with --%s", flag)}
		}
	}
	return nil
}

// judgeFile judges the file of --judge.
func (c *chaosCmd) judgeFile(a *app) (chaos.Result, error) {
	in := a.stdin
	if c.Judge != "-" {
		file, err := os.Open(c.Judge)
		if err != nil {
			return chaos.Result{}, err
		}
		defer file.Close()
		in = file
	}

	out, err := chaos.Judge(in)
	if err != nil {
		return out, fmt.Errorf("%s cannot be judged: %w", c.Judge, err)
	}
	return out, nil
}

// withOutput prints the failure of a program with its output line by line, since a stack trace is unreadable on one.
// It returns other errors as they are.
func (a *app) withOutput(err error) error {
	if _, is := errtype.As[*chaos.ProgramError](err); !is || a.flags.JSON {
		return err
	}

	indent := "redlock: "
	for line := range strings.Lines(err.Error()) {
		fmt.Fprintln(a.stderr, indent+strings.ReplaceAll(strings.TrimRight(line, "\r\n"), "\t", "    "))
		indent = "    "
	}
	return exitError(exitFailed)
}
