//go:build unix

package supervise

import (
	"fmt"
	"os"
	"os/signal"
	"runtime"
	"slices"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// watchdogArg, followed by a socket's descriptor number, starts this program as a watchdog.
	watchdogArg = "--watchdog"

	// watchdogName keeps `killall redlock` from looking like a signal to all processes: see relay.
	watchdogName = "watchdog"
)

// watchdog is the state of the watchdog process, which is the job's parent.
type watchdog struct {
	link            *link[order, report]
	reports         chan report // buffered, so that a stopped supervisor does not block the watchdog
	signals         chan os.Signal
	sigchld         chan os.Signal
	tty             int // the controlling terminal; -1 for none
	supervisorGroup int // the supervisor's process group
	job             *job
	guard           *guard
}

// Watchdog runs this process as a watchdog or its starter if args request that, and reports whether they did.
func Watchdog(args []string) bool {
	if len(args) != 2 || !slices.Contains([]string{watchdogArg, starterArg}, args[0]) {
		return false
	}
	fd, err := strconv.Atoi(args[1])
	if err != nil {
		return false
	}
	if _, err := unix.Getsockname(fd); err != nil { // not a socket: a user has copied the command line from ps
		return false
	}

	if args[0] == starterArg {
		becomeCommand(newLink[order, report](fd))
		return true
	}

	_ = os.WriteFile("/proc/self/comm", []byte(watchdogName), 0)
	runtime.LockOSThread() // dieWithParent kills the command when the thread that started it exits
	becomeSubreaper()

	w := &watchdog{
		link: newLink[order, report](fd), reports: make(chan report, 64),
		signals: make(chan os.Signal, 64), sigchld: make(chan os.Signal, 1), tty: controllingTerminal(),
	}

	// The first report lets the supervisor start the command, so the signals must be caught before it.
	catch(w.signals)
	signal.Notify(w.sigchld, syscall.SIGCHLD)
	w.link.send(report{})

	started := w.start()
	if started {
		w.serve()
	}
	return true
}

// start starts the command on the supervisor's order, and reports whether it runs.
func (w *watchdog) start() bool {
	var l *launch
	for o := range w.link.in {
		if o.Start != nil {
			l = o.Start
		}
		if o.Cut || l == nil {
			return false
		}

		// The lease is about to expire, because one of the two processes was paused. The next order brings a renewal or
		// the loss.
		if now() >= o.End-KillBefore {
			continue
		}

		var err error
		w.job, err = startJob(l, w.tty)
		if err != nil {
			w.link.send(report{Errno: errnoOf(err)})
			return false
		}

		w.supervisorGroup = l.Home
		w.guard = &guard{
			Rules: l.Rules, tree: w.job, now: now, say: func(r report) { trySend(w.reports, r) },
			deadline: deadline{end: o.End, grace: l.Grace}, relay: relay{began: now()},
		}
		w.reports <- report{Started: w.job.command}
		return true
	}
	return false
}

// serve guards the job until it ends, and reports the outcome to the supervisor.
func (w *watchdog) serve() {
	// A send blocks if the supervisor is stopped and the socket is full. That must not delay the guard.
	sent := make(chan struct{})
	go func() {
		defer close(sent)
		for r := range w.reports {
			w.link.send(r)
		}
	}()

	isSupervisorAlive := w.watch()
	if !isSupervisorAlive {
		w.abandon()
		return
	}

	w.reports <- report{Outcome: w.job.outcome(w.guard.outcome)}
	close(w.reports)
	<-sent

	// The exit of this process tells the supervisor that no unkillable process is left.
	for open := true; open && w.guard.outcome.Unkillable != "" && w.job.running(withDaemons); w.job.reap() {
		select {
		case _, open = <-w.link.in:
		case <-time.After(pollInterval):
		}
	}
}

// watch returns true when the job is over, and false when the supervisor has died.
func (w *watchdog) watch() bool {
	begin := now()
	timer := time.NewTimer(0)
	defer timer.Stop()

	for {
		select {
		case o, ok := <-w.link.in:
			if !ok {
				return false
			}
			w.obey(o)
		case s := <-w.signals:
			// Stop signals are caught only so that they do not stop the watchdog.
			if sig := s.(syscall.Signal); !isStop(sig) {
				w.guard.receive(sig, byWatchdog)
			}
		case <-w.sigchld: // poll reaps the child
		case <-timer.C:
		}

		w.poll()
		wait, over := w.guard.step()
		if over {
			return true
		}

		// This follows the step, which has killed a job whose lease is over.
		w.job.resumeStarting()

		// A command that creates a process group needs the terminal moved there, and no event reports that. It usually
		// happens early, so the polls begin at a millisecond, and their interval doubles.
		if w.tty >= 0 {
			wait = min(wait, now()-begin+time.Millisecond)
		}
		timer.Reset(wait)
	}
}

// obey applies an order for a job that is running.
func (w *watchdog) obey(o order) {
	w.guard.deadline.end = o.End
	w.guard.deadline.cut = w.guard.deadline.cut || o.Cut
	w.guard.relaysTerminal = o.RelaysTerminal
	if o.Heard != 0 {
		w.guard.receive(o.Heard, bySupervisor)
	}
	if o.Urgent != 0 {
		w.guard.forward(o.Urgent)
	}

	// After the command's exit nothing is stopped; guard.forward says why.
	isForLiveCommand := o.Control != 0 && !w.guard.exited
	if o.Control == syscall.SIGCONT || isForLiveCommand {
		w.job.signal(o.Control)
	}
}

// poll reports changes in the command's state to the guard and the supervisor.
func (w *watchdog) poll() {
	if moved := w.job.updateGroup(); moved {
		trySend(w.reports, report{Group: w.job.group})
	}
	if by := w.job.reap(); by != 0 {
		trySend(w.reports, report{Stopped: by})
	}

	if w.job.command != 0 || w.guard.exited {
		return
	}

	w.guard.commandEnded(w.job.status)
	sig := w.guard.fatal
	isKeyboardSignal := sig == syscall.SIGINT || sig == syscall.SIGQUIT
	wasSentToUs := sig == w.guard.askedBy // so perhaps only the command got it
	if isKeyboardSignal && !wasSentToUs && w.jobInFront() {
		// The terminal sent the signal to the whole group, so terminateRest must not send a second one.
		w.job.signalled[w.job.group] = sig
	}
	trySend(w.reports, report{Ended: true})
}

// abandon kills the job of a supervisor that has died. It returns the terminal as the supervisor would have, since the
// supervisor's parent may read from it next.
func (w *watchdog) abandon() {
	w.returnTerminal()
	left := w.job.kill(withDaemons)
	w.returnTerminal() // again, since a shell in the job may have given it to another group
	if left != "" {
		withoutSIGTTOU(nil, func() { fmt.Fprintln(os.Stderr, "redlock: warning:", unkillableWarning(left)) })
	}
}

func (w *watchdog) returnTerminal() {
	if w.jobInFront() {
		_ = setForegroundGroup(w.tty, w.supervisorGroup, nil)
	}
}

// jobInFront reports whether the terminal's foreground is the command's process group, or one without members.
func (w *watchdog) jobInFront() bool {
	front, ok := foregroundOf(w.tty)
	return ok && front > 0 && (front == w.job.group || !hasMembers(front))
}
