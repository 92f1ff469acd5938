package cli

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/election"
	"github.com/redlock-go/redlock/internal/cli/supervise"
	"github.com/redlock-go/redlock/internal/core/errtype"
)

// electCmd runs a command while this process is the elected leader. The leader is the holder of a lock, and a term is
// one lease of that lock. After a lost term the process campaigns again.
type electCmd struct {
	Name        string    `arg:"" help:"The election's name, which is an ordinary lock name."`
	Grace       duration  `help:"How long the command has to exit if the lease is being lost: the time from SIGTERM to the lease's expiry. The command is killed just before the expiry. By default 2s: a fifth of the TTL, or of the max TTL if that is shorter." default:"0s" placeholder:"D"`
	MaxTerm     duration  `help:"Stop the command after this time, and campaign again." default:"0s" placeholder:"D" name:"max-term"`
	Label       string    `help:"The text that identifies this leader in ls and inspect. By default user, host, process and command." placeholder:"TEXT"`
	StopTimeout *duration `help:"How long processes left behind by the command have to exit before they are killed. The lock is held meanwhile. 0s is no limit. 30s by default." placeholder:"D" name:"stop-timeout"`
	CommandOnly bool      `help:"Forward signals to the command alone, which is the default. With --no-signal-command-only its descendants get them too. Either way Ctrl-C reaches its whole process group, and a lost lease stops every process." default:"true" negatable:"" name:"signal-command-only"`

	ExitLost   int `help:"Exit code when the command has exited by itself, but the lease turns out to be lost. 70 by default." default:"70" placeholder:"N"`
	ExitConfig int `help:"Exit code when this host's configuration is invalid or does not match the servers. 78 by default." default:"78" placeholder:"N"`
}

// electEvent is a change of leadership. --json prints one object per line.
type electEvent struct {
	Event  string        `json:"event"` // waiting, elected, lost or resigned
	Name   string        `json:"name"`
	Fence  redlock.Fence `json:"fence"`
	Reason string        `json:"reason,omitempty"` // why the term was lost, or why the candidate waits
}

// Run is called by kong to execute the command.
func (c *electCmd) Run(a *app) error {
	if !a.dashes || len(a.command) == 0 || a.command[0] == "" {
		return &usageError{"no command; put it after --, as in redlock elect NAME -- CMD ARG…"}
	}
	if c.MaxTerm < 0 {
		return &usageError{"--max-term must be above zero"}
	}

	// A term is supervised like a run. Leftover processes are stopped, or they would work beside the next leader.
	r := &runCmd{
		Name: c.Name, Grace: c.Grace, Label: c.Label, StopTimeout: c.StopTimeout, CommandOnly: c.CommandOnly, rest: supervise.StopRest,
		ExitHeld: exitHeld, ExitNoQuorum: exitNoQuorum, ExitLost: c.ExitLost, ExitConfig: c.ExitConfig,
	}
	if err := r.check(a); err != nil {
		return err
	}

	s := supervise.Start(a.ctx, a.asyncStderr, a.stderr)
	defer s.Close()
	r.renewals = newRenewals(time.Duration(r.Grace))
	r.exitWaits = newExitWaits(a)

	nodes, err := a.supervisedNodes(s)
	if err != nil {
		return r.exitWith(a, err)
	}
	return c.campaignOn(a, r, s, nodes)
}

// campaignOn takes part in the election on nodes.
func (c *electCmd) campaignOn(a *app, r *runCmd, s *supervise.Supervisor, nodes []redlock.Node) error {
	l, err := r.newLocker(a, nodes, r.renewals.hook())
	if err != nil {
		return r.exitWith(a, err)
	}
	shutDown := r.prepareExit(a, l)
	defer shutDown()

	// Report a mistyped command now, and not when this host has to take over.
	if err := supervise.Startable(a.command[0]); err != nil {
		return a.startFailure(err)
	}

	label := r.label(a)
	opts := []redlock.LockOption{redlock.WithLabel(label)}
	if c.MaxTerm > 0 {
		opts = append(opts, redlock.WithMaxHold(time.Duration(c.MaxTerm)))
	}

	p := &candidate{a: a, run: r, s: s, l: l, label: label}
	err = p.campaign(election.New(l, c.Name, opts...))

	// The signal that has ended the campaign also ends the waits that are left from a lost term.
	if p.endedUnsignalled && s.Context().Err() != nil {
		r.exitWaits.abort()
	}
	return p.result(err)
}

// candidate campaigns for leadership until its command exits by itself or a signal arrives.
type candidate struct {
	label   string
	a       *app
	run     *runCmd
	s       *supervise.Supervisor
	l       *redlock.Locker
	again   bool   // the last term was lost, so campaign again
	refused bool   // a configuration error has been printed since the last term
	stop    func() // cancels the notice of beginWait

	endedUnsignalled bool // the last command has ended before any signal to stop
}

// campaign runs the election, and runs it again after each lost term.
func (p *candidate) campaign(e *election.Election) error {
	// The election keeps retrying after a configuration error, so nothing else would reveal an outdated node list.
	e.Notify(func(err error) {
		if errors.Is(err, redlock.ErrConfig) && !errors.Is(err, redlock.ErrLost) && !p.refused {
			p.refused = true
			p.printEvent(electEvent{Event: "waiting", Name: p.run.Name, Reason: failureOf(err).Text})
		}
	})

	p.beginWait()
	defer func() { p.stop() }() // a closure, since each beginWait replaces p.stop

	for {
		p.again = false
		err := e.Run(p.s.Context(), p.lead)
		if !p.again || p.s.Context().Err() != nil {
			return err
		}
	}
}

// beginWait schedules a notice that explains the wait for a term, if the wait is long.
func (p *candidate) beginWait() {
	p.run.exitWaits.stopListening() // a signal now ends the campaign
	p.stop = p.a.explainWait(p.l, p.run.Name, p.label, func(s redlock.Status) {
		p.printEvent(electEvent{Event: "waiting", Name: p.run.Name, Reason: p.run.waitingFor(s)})
	})
}

// lead runs the command for one term. A term also counts as lost if the command was stopped because no renewal
// succeeded before the grace period, even though the lease has not expired.
func (p *candidate) lead(ctx context.Context, term election.Term) error {
	p.stop()
	p.run.exitWaits.stopListening() // a signal is now meant for the command
	p.refused = false
	p.again = false

	lease, _ := redlock.FromContext(ctx)
	cmd := p.run.commandFor(p.a, lease)
	cmd.Started = func() { p.printEvent(electEvent{Event: "elected", Name: term.Name, Fence: term.Fence}) }
	end, err := p.s.Run(cmd)
	p.run.exitWaits.listen()
	p.endedUnsignalled = p.s.Context().Err() == nil

	// After an error the command has not started. If the lease was lost before it could, campaign again.
	if errors.Is(err, redlock.ErrLost) {
		p.again = true
		p.beginWait()
		return err
	}
	if err != nil {
		return p.a.startFailure(err)
	}

	lost := p.run.renewals.lossOf(lease, end)
	if lost == nil {
		p.printEvent(electEvent{Event: "resigned", Name: term.Name, Fence: term.Fence})
		return p.a.exitAs(end)
	}

	p.again = true
	p.printEvent(electEvent{Event: "lost", Name: term.Name, Fence: term.Fence, Reason: lost.Error()})
	end.AwaitUnkillable(p.s.Context()) // otherwise this host could run the command twice at once
	p.beginWait()
	return lost
}

// result converts the election's error to an exit code: the command's own if it exited during its term, and 128+n if
// signal n arrived while no command was running.
func (p *candidate) result(err error) error {
	lost, _ := errtype.As[*redlock.LostError](err)
	by, signaled := errtype.As[supervise.SignalError](context.Cause(p.s.Context()))

	reachedMaxTerm := lost != nil && lost.Reason == redlock.LostMaxHold
	endedWithoutLoss := errors.Is(err, context.Canceled) || reachedMaxTerm
	switch {
	case signaled && endedWithoutLoss:
		return p.a.exitBySignal(by)
	// Only a signal after the command's end closes the Locker, so LostClosed is no loss for the command.
	case lost != nil && lost.Reason != redlock.LostClosed:
		return p.run.exitWith(p.a, lost)
	}
	return p.run.exitWith(p.a, err)
}

// printEvent prints an event to the standard error, since the standard output belongs to the command.
func (p *candidate) printEvent(e electEvent) {
	switch {
	case p.a.flags.JSON:
		_ = encodeJSON(p.a.errs, e, "") // a failed write to stderr cannot be reported
	case e.Event == "waiting":
		fmt.Fprintf(p.a.stderr, "redlock: notice: %s\n", e.Reason)
	case e.Reason != "":
		fmt.Fprintf(p.a.stderr, "redlock: notice: term %d of %s is lost, campaigning again: %s\n", e.Fence, e.Name, e.Reason)
	default:
		fmt.Fprintf(p.a.stderr, "redlock: notice: %s for term %d of %s\n", e.Event, e.Fence, e.Name)
	}
}
