package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strings"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/cli/supervise"
	"github.com/redlock-go/redlock/internal/core/config"
	"github.com/redlock-go/redlock/internal/core/errtype"
	"github.com/redlock-go/redlock/internal/core/marker"
	"github.com/redlock-go/redlock/internal/core/nodeset"
)

// This file is the main path of run: acquire the lock, run the command under a supervisor, record the outcome, and
// release. Begin at runOn. elect reuses the steps through a runCmd of its own.

// runCmd runs a command under a lock, like flock(1) across hosts.
type runCmd struct {
	Name        string    `arg:"" help:"The lock's name."`
	Wait        *duration `help:"How long to wait for the lock. 0s does not wait. By default there is no limit. With --schedule, the wait also ends when the tick has had its run or the next tick is due." placeholder:"D"`
	Nonblock    bool      `help:"Do not wait, like flock -n. The same as --wait 0s." short:"n"`
	WaitSeconds *seconds  `help:"Like flock -w: the same as --wait, but a bare number means seconds." short:"w" placeholder:"S" name:"wait-seconds"`
	HolderWait  *duration `help:"Like --wait, but only the time in which the lock is held counts. While too few servers vote, as after a restart, the wait goes on: for --quorum-wait if that is given, and with --schedule until the next tick at most." placeholder:"D" name:"holder-wait"`
	Permits     *int      `help:"Use a semaphore: let up to N hosts (1 to 128) run at a time. Give the same N on all hosts; if they differ, the largest is the limit. The permits are the locks NAME#0, NAME#1, …, so they do not keep out a run of NAME without this flag." placeholder:"N"`
	Grace       duration  `help:"How long the command has to exit if the lease is being lost: the time from SIGTERM to the lease's expiry. The command is killed just before the expiry. By default 2s: a fifth of the TTL, or of the max TTL if that is shorter." default:"0s" placeholder:"D"`
	MaxHold     duration  `help:"Stop the command and its descendants after this time, and exit with the code of --exit-lost. By default there is no limit." default:"0s" placeholder:"D" name:"max-hold"`
	HoldAtLeast duration  `help:"Hold the lock for this long even if the command exits sooner, so that a short job runs only once when several hosts start it at about the same time. For that, give -n, since a host that waits may repeat the job. At most the TTL." default:"0s" placeholder:"D" name:"hold-at-least"`
	Schedule    string    `help:"Run the command on only one host for each tick of this cron schedule. This is not a scheduler: give the times at which cron or a timer starts redlock, as in '0 3 * * *'." placeholder:"CRON"`
	TimeZone    string    `help:"The time zone of --schedule, as in Europe/Berlin. Give the zone in which your scheduler counts. All hosts must agree on it: a host with another zone is refused. By default $CRON_TZ, or else $TZ, or else the host's zone." placeholder:"ZONE" name:"time-zone"`
	OncePer     duration  `help:"Run the command at most once in this period, across all hosts. The period begins when a run starts. Give the interval between runs, as in 24h for a daily job: a start that is slightly early waits for the period's end." default:"0s" placeholder:"D" name:"once-per"`
	Rerun       bool      `help:"With --schedule or --once-per: if a run fails, the next host that starts or is waiting runs the command again."`
	CrashPause  duration  `help:"If the holder crashes, grant the lock to nobody for this long, since work that it started elsewhere may continue. Give it on all hosts." default:"0s" placeholder:"D" name:"crash-pause"`
	Fair        bool      `help:"Grant the lock in FIFO order among all hosts that use --fair."`
	All         bool      `help:"Hold the lock for daemons too. By default it is held until the command's descendants have exited, except those in a session of their own, as after setsid."`
	StopTimeout *duration `help:"How long processes left behind by a stopped command have to exit before they are killed. The lock is held meanwhile. 0s is no limit. By default 30s, or no limit with --all." placeholder:"D" name:"stop-timeout"`
	CommandOnly bool      `help:"Forward signals to the command alone, which is the default. With --no-signal-command-only its descendants get them too. Either way Ctrl-C reaches its whole process group, and a lost lease stops every process." default:"true" negatable:"" name:"signal-command-only"`
	Verbose     bool      `help:"Log when the lock is acquired and released." short:"v"`
	Quiet       bool      `help:"Print no notices, and nothing about missed ticks, a lock that is held or a job that has already run." short:"q"`
	Shared      bool      `help:"Acquire a read lock, shared with other runs that use --shared. A run without this flag is exclusive. A read lock has no label, and REDLOCK_FENCE is empty."`
	Label       string    `help:"The text that identifies this holder in ls and inspect. By default user, host, process and command." placeholder:"TEXT"`

	ExitHeld     int  `help:"Exit code when another process holds the lock. 75 by default." default:"75" placeholder:"N"`
	ExitDone     *int `help:"Exit code when the job has already run for this tick or period. By default that of --exit-held." placeholder:"N"`
	ExitFailed   *int `help:"Exit code when the job has already run, and that run failed or was lost. By default that of --exit-done, but never 0: with --exit-done 0 it is 75." placeholder:"N"`
	ExitNoQuorum int  `help:"Exit code when too few servers vote for a quorum. 69 by default." default:"69" placeholder:"N"`
	ExitLost     int  `help:"Exit code when the lease was lost while the command ran, or --max-hold stopped the command. 70 by default." default:"70" placeholder:"N"`
	ExitConfig   int  `help:"Exit code when this host's configuration is invalid or does not match the servers. 78 by default." default:"78" placeholder:"N"`

	schedule  redlock.Schedule // Schedule, parsed; nil without one
	guess     *guess           // the schedule's time zone; nil if the user has named it
	renewals  *renewals
	exitWaits exitWaits
	rest      supervise.Rest // what happens to leftover processes without --all
	granted   time.Time      // when the lock was acquired, for --verbose

	quorumWait     *duration // the global flag
	mustReportSkip bool      // a skip is printed in spite of --quiet and an exit code of 0
}

// check validates the flags and fills in defaults, before anything is locked.
func (c *runCmd) check(a *app) error {
	validity, limit := a.validity()
	switch {
	case !a.dashes || len(a.command) == 0 || a.command[0] == "":
		return &usageError{"no command; put it after --, as in redlock run NAME -- CMD ARG…"}
	// The default grace is a fifth of the validity, and must not fall below LeastGrace.
	case validity > 0 && validity < 5*supervise.LeastGrace:
		return &usageError{fmt.Sprintf("%s %v is too short to stop a command before its lease expires; use %v or more", limit, validity, 5*supervise.LeastGrace)}
	case !isValidGrace(time.Duration(c.Grace), validity):
		return &usageError{fmt.Sprintf("--grace %v must be from %v to half of %s, %v: the command must get TERM before it is killed, and two renewals may fail before that",
			time.Duration(c.Grace), supervise.LeastGrace, limit, validity/2)}
	case c.StopTimeout != nil && *c.StopTimeout < 0:
		return &usageError{"--stop-timeout must be above zero, or 0s for no limit"}
	case c.MaxHold < 0:
		return &usageError{"--max-hold must be above zero"}
	case c.Shared && c.Fair:
		return &usageError{"--shared and --fair cannot be used together: readers are not queued in order"}
	case c.Shared && c.CrashPause != 0:
		return &usageError{"--shared and --crash-pause cannot be used together"}
	}

	if c.Grace == 0 {
		c.Grace = duration(validity / 5)
	}
	if c.ExitDone == nil {
		c.ExitDone = &c.ExitHeld
	}
	if c.ExitFailed == nil {
		// Unless the user asks for it, a skip after a failed run must not exit with 0.
		c.ExitFailed = pointerTo(cmp.Or(*c.ExitDone, exitHeld))
	}

	// A flag whose default is another flag's value comes after that one, so that the error names the flag that was given.
	for _, exit := range []struct {
		flag string
		code int
	}{
		{"--exit-held", c.ExitHeld}, {"--exit-done", *c.ExitDone}, {"--exit-failed", *c.ExitFailed},
		{"--exit-no-quorum", c.ExitNoQuorum}, {"--exit-lost", c.ExitLost}, {"--exit-config", c.ExitConfig},
	} {
		if exit.code < 0 || exit.code > 255 {
			return &usageError{fmt.Sprintf("%s %d must be from 0 to 255", exit.flag, exit.code)}
		}
	}

	if err := cmp.Or(c.checkWait(a), c.checkPermits()); err != nil {
		return err
	}
	if err := c.checkJob(a); err != nil {
		return err
	}

	// This comes last, since it needs the schedule that checkJob has parsed.
	c.dropInheritedSilence(a)
	return nil
}

// Run is called by kong to execute the command.
func (c *runCmd) Run(a *app) error {
	if err := cmp.Or(c.checkPeriod(a), c.check(a)); err != nil {
		return err
	}

	s := supervise.Start(a.ctx, a.asyncStderr, a.stderr)
	defer s.Close()
	c.renewals = newRenewals(time.Duration(c.Grace))
	c.exitWaits = newExitWaits(a)

	nodes, err := a.supervisedNodes(s)
	if err != nil {
		return c.exitWith(a, err)
	}
	return c.runOn(a, s, nodes)
}

// newLocker returns a Locker for the command's lease. It knows that a renewal is of no use once the grace period has begun.
func (c *runCmd) newLocker(a *app, nodes []redlock.Node, more ...redlock.Option) (*redlock.Locker, error) {
	l, err := a.open(nodes, more...)
	if err != nil {
		return nil, err
	}

	nodeset.Of(l).Deployment.Demand.SetGrace(time.Duration(c.Grace))
	return l, nil
}

// runOn acquires the lock on nodes, and runs the command.
func (c *runCmd) runOn(a *app, s *supervise.Supervisor, nodes []redlock.Node) error {
	log := &deferredLog{w: a.logOutput(), passThrough: !c.shouldDeferLog(), quiet: c.Quiet}
	l, err := c.newLocker(a, nodes, c.renewals.hook(), redlock.WithLogger(logTo(log)))
	if err != nil {
		return c.exitWith(a, err)
	}
	shutDown := c.prepareExit(a, l)
	defer shutDown()

	// Report a mistyped command now, and not after a long wait for the lock.
	if err := supervise.Startable(a.command[0]); err != nil {
		return a.startFailure(err)
	}

	begin := time.Now()
	lease, err := c.acquire(a, l, s)
	if err != nil && a.flags.TTL <= a.flags.MaxTTL {
		// No release needs time, so any signal ends the remaining waits at once, even the one that ended the acquire. A
		// TTL above the max TTL is the exception: keys of the failed attempt could block the lock for that long, so
		// shutDown gets time to delete them.
		context.AfterFunc(s.Context(), c.exitWaits.abort)
	}

	// A host that skips the command drops its deferred outage warnings, or cron would send mail from every host.
	if err != nil && failureOf(err).Status == exitHeld {
		err = c.blameZone(a, l, begin, err)
	} else {
		defer log.flush()
	}
	if err != nil {
		return c.exitWith(a, err)
	}
	log.endWait()
	c.noteZone(a, lease)

	c.logGrant(a, lease, begin)
	end, err := s.Run(c.commandFor(a, lease))

	// The command has ended, so a signal now ends the waits for the nodes.
	c.exitWaits.listen()
	if err != nil {
		c.withdraw(a, l, lease)
		return c.exitWith(a, a.startFailure(err))
	}

	result := c.finish(a, lease, end, shutDown)
	if errors.Is(result, exitError(exitOK)) {
		log.dropOvercome()
	}
	return result
}

// supervisedNodes returns the nodes of run and elect. A signal ends the wait for a file as it ends the wait for the lock.
func (a *app) supervisedNodes(s *supervise.Supervisor) ([]redlock.Node, error) {
	ctx := s.Context()
	nodes, err := config.AwaitFiles(ctx, a.nodes)

	// A signal takes precedence, since err may be only its consequence.
	if by, ok := errtype.As[supervise.SignalError](context.Cause(ctx)); ok {
		return nil, a.exitBySignal(by)
	}
	return nodes, err
}

// exitWith prints err, unless the flags suppress it, and returns the exit code that the --exit flags assign to it.
func (c *runCmd) exitWith(a *app, err error) error {
	if done, ok := errtype.As[exitError](err); ok {
		return done
	}

	f := failureOf(err)
	switch f.Status {
	case exitHeld:
		alarming := c.classifySkip(&f, err)
		switch {
		// A skip inside another job and JSON are printed even with --quiet.
		case c.mustReportSkip || a.flags.JSON:
		case c.Quiet, f.Status == exitOK && !alarming:
			return exitError(f.Status) // silent, like flock -n
		}
	case exitNoQuorum:
		f.Status = c.ExitNoQuorum
	case exitLost:
		f.Status = c.ExitLost
	case exitConfig:
		f.Status = c.ExitConfig
	}

	a.fail(f)
	return exitError(f.Status)
}

// acquire waits for the lock. A signal ends the wait.
func (c *runCmd) acquire(a *app, l *redlock.Locker, s *supervise.Supervisor) (*redlock.Lease, error) {
	acquire := l.Acquire
	opts := []redlock.LockOption{redlock.WithMinHold(time.Duration(c.HoldAtLeast))}
	label := "" // a reader has none
	if c.Shared {
		acquire = l.AcquireShared
	} else {
		label = c.label(a)
		opts = append(opts, redlock.WithLabel(label), redlock.WithFencing())
	}
	if c.Permits != nil {
		acquire = func(ctx context.Context, name string, opts ...redlock.LockOption) (*redlock.Lease, error) {
			return redlock.NewSemaphore(l, name, *c.Permits).Acquire(ctx, opts...)
		}
	}

	if c.Fair {
		opts = append(opts, redlock.WithFair())
	}
	opts = append(opts, c.waitOption())
	if a.given["quorum-wait"] { // with --hold-at-least, a try does not inherit that of the Locker
		opts = append(opts, redlock.WithQuorumWait(time.Duration(*c.quorumWait)))
	}
	if c.schedule != nil {
		opts = append(opts, redlock.WithSchedule(c.schedule))
	}
	if c.OncePer != 0 {
		opts = append(opts, redlock.WithOncePer(time.Duration(c.OncePer)))
	}
	if c.CrashPause != 0 {
		opts = append(opts, redlock.WithCrashPause(time.Duration(c.CrashPause)))
	}
	// A nested run may have inherited REDLOCK_RERUN without being a job.
	if c.Rerun && c.isJob() {
		opts = append(opts, redlock.WithRerun())
	}
	if c.MaxHold > 0 {
		opts = append(opts, redlock.WithMaxHold(time.Duration(c.MaxHold)))
	}

	stop := a.explainWait(l, c.Name, label, func(status redlock.Status) {
		if !c.isSilent() {
			fmt.Fprintf(a.stderr, "redlock: notice: %s\n", c.describeWait(a.ctx, l, status))
		}
	})
	stopWatch := c.watchHolder(a, l)
	lease, err := acquire(s.Context(), c.Name, opts...)
	stop()
	stopWatch()

	// After a signal the command must not start, even if the lock was granted.
	if by, ok := errtype.As[supervise.SignalError](context.Cause(s.Context())); ok {
		return nil, c.abortWait(a, l, lease, by)
	}
	return lease, c.explainHeld(a, l, err)
}

// abortWait handles a signal that ended the wait. lease is nil unless the lock was granted at the same moment.
func (c *runCmd) abortWait(a *app, l *redlock.Locker, lease *redlock.Lease, by supervise.SignalError) error {
	if lease != nil {
		c.withdraw(a, l, lease)
	}
	return a.exitBySignal(by)
}

// isSilent reports whether to say nothing when another process holds the lock. That includes --exit-held 0, since any
// output would make cron send mail from every host but one.
func (c *runCmd) isSilent() bool { return c.Quiet || c.ExitHeld == exitOK }

// shouldDeferLog reports whether outage warnings can wait for the result. An unlimited wait must show them immediately.
func (c *runCmd) shouldDeferLog() bool {
	endsAtNextTick := c.HolderWait != nil && c.schedule != nil
	hasLimit := endsAtNextTick || !c.outlastsAnyOutage()
	return c.isSilent() && hasLimit
}

// label returns --label, or else the default label with user, host, process, time and command.
func (c *runCmd) label(a *app) string {
	if c.Label != "" {
		return c.Label
	}

	name := "?"
	if u, err := user.Current(); err == nil {
		name = u.Username
	}
	host, err := os.Hostname()
	if err != nil {
		host = "?"
	}

	text := fmt.Sprintf("%s@%s pid %d since %s: %s", name, host, os.Getpid(), time.Now().UTC().Format(time.RFC3339), filepath.Base(a.command[0]))
	return sanitizeLabel(text, 200)
}

// commandFor describes the command to run under lease.
func (c *runCmd) commandFor(a *app, lease *redlock.Lease) supervise.Command {
	// A reader has no fencing token. The variable is still set, to hide the token of an enclosing run.
	fence := ""
	if !c.Shared {
		fence = fmt.Sprint(lease.Fence())
	}

	until := "REDLOCK_UNTIL=" + lease.Until().Format(time.RFC3339Nano)
	return supervise.Command{
		Argv: a.command, Env: append(c.childEnv(a, lease), "REDLOCK_NAME="+lease.Names()[0], "REDLOCK_FENCE="+fence, until),
		Stdin: a.stdin, Stdout: a.out.w, Stderr: a.rawStderr,
		Lease: lease, TTL: time.Duration(a.flags.TTL), Rules: c.rules(), Renewed: c.renewals.begin(), Quiet: c.Quiet, Nested: a.isNested(),
	}
}

// stopTimeout is the default of --stop-timeout. The files in deploy/ allow the same time for a stop.
const stopTimeout = 30 * time.Second

// rules returns the flags' rules for ending the job.
func (c *runCmd) rules() supervise.Rules {
	r := supervise.Rules{Grace: time.Duration(c.Grace), Rest: c.rest, StopTimeout: stopTimeout, CommandOnly: c.CommandOnly}
	// With --all even daemons are part of the work. Like the command, all processes may take any time to stop.
	if c.All {
		r.Rest = supervise.AwaitAll
		r.StopTimeout = 0
	}

	if c.StopTimeout != nil {
		r.StopTimeout = time.Duration(*c.StopTimeout)
	}
	return r
}

// withdraw removes the run record of a command that was not started, and releases the lock immediately, since another
// host may be able to run the command.
func (c *runCmd) withdraw(a *app, l *redlock.Locker, lease *redlock.Lease) {
	c.exitWaits.listen()
	defer c.exitWaits.stopListening()

	// Unmark comes first, because it needs the lock.
	if err := lease.Unmark(a.ctx); err != nil {
		fmt.Fprintln(a.stderr, "redlock: notice: the command was not started, but its run may stay recorded, so other hosts may skip it:", err)
	}

	// Release leaves the key until --hold-at-least is over, so Break has to delete it. If either fails, the key
	// expires.
	_ = lease.Release(a.ctx)
	if c.HoldAtLeast > 0 {
		_ = l.Break(a.ctx, lease.Names()[0], lease.Token())
	}
}

// startFailure returns the error for a command that was not started. It prints the cause, unless that is a signal or a
// lost lease.
func (a *app) startFailure(err error) error {
	if by, ok := errtype.As[supervise.SignalError](err); ok {
		return a.exitBySignal(by)
	}
	if errors.Is(err, redlock.ErrLost) {
		return err
	}

	a.sayLast(fmt.Sprintf("cannot run %s: %v", a.command[0], err))
	return exitError(startCode(err))
}

// finish records the outcome, releases the lock, and returns the command's exit code or the loss of the lease.
func (c *runCmd) finish(a *app, lease *redlock.Lease, end *supervise.End, shutDown func() (isFreed bool)) error {
	lost := c.renewals.lossOf(lease, end)
	// If the command ended by itself, the loss stopped nothing. Release then tells whether the lock was held
	// throughout.
	if end.Finished {
		lost = nil
	}

	// Recording may wait for the nodes until the lease expires, so note first whether the lease outlasted the command.
	wasHeld := lease.Err() == nil
	c.record(a, lease, end, lost)

	// --grace stops the command while the lease is still valid. Release must count that as a loss all the same, and not
	// withdraw the crash marker if it fails.
	ctx := a.ctx
	if lost != nil {
		ctx = marker.WithInterrupted(ctx)
	}
	err := lease.Release(ctx)
	if err == nil {
		c.logRelease(a, lease, end)
	}

	// A lease that reached --max-hold keeps its key until it expires, so nobody else has held the lock before then.
	// Read the clock before shutDown, which may wait.
	outlastedMaxHold := atMaxHold(err) && time.Now().Before(lease.Until())
	isFreed := shutDown()

	// A loss replaces the command's exit code. A release that merely failed gets only a notice.
	switch {
	case lost != nil:
		return c.exitWith(a, explainStop(lost, end))
	case outlastedMaxHold:
	case wasHeld && c.exitWaits.hasCutShort(err):
		fmt.Fprintln(a.stderr, "redlock: notice: the command is done, but the lock could not be released and expires with its TTL: a signal has ended the wait for the servers")
	case wasHeld && c.isJob() && hasExpired(err):
		text := fmt.Sprintf("the command ended with %v while it held %q; the lease expired only afterwards, during the wait to record that", end, c.Name)
		return c.exitWith(a, &rewordedError{text, err})
	case errors.Is(err, redlock.ErrLost):
		return c.exitWith(a, err)
	case err != nil && !isFreed:
		fmt.Fprintln(a.stderr, "redlock: notice: the command is done, but the lock could not be released and expires with its TTL:", err)
	}

	return a.exitAs(end)
}

// explainStop adds to the loss of a lease what it has meant for the command.
func explainStop(lost error, end *supervise.End) error {
	// Without a Why, lossOf has said it already. And a process that could not be killed has a warning of its own.
	if end.Why == nil || end.Unkillable != "" {
		return lost
	}
	return &rewordedError{"the command was stopped: " + strings.TrimPrefix(lost.Error(), "redlock: "), lost}
}

// hasExpired reports whether err is the loss of a lease that lasted to the end of its validity. A lease that was broken or
// taken may have ended before its holder noticed.
func hasExpired(err error) bool {
	lost, ok := errtype.As[*redlock.LostError](err)
	if !ok {
		return false
	}
	return lost.Reason == redlock.LostNoQuorum || lost.Reason == redlock.LostExpired
}

// startCode returns the exit code that a shell uses for a command that could not be started.
func startCode(err error) int {
	if errors.Is(err, exec.ErrNotFound) || errors.Is(err, os.ErrNotExist) {
		return 127
	}
	return 126
}
