package cli

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// This file compares what a signal does to a program that runs alone, and to the same program under redlock.

const (
	signalAllFlag = "--no-signal-command-only"

	firstRealTime = syscall.Signal(34) // the C library keeps 32 and 33 for itself
	lastRealTime  = syscall.Signal(64)

	// markerSignal follows each signal of the table. A program that logs it has survived that signal, and runs.
	markerSignal = lastRealTime - 1
)

// effect is what a signal has done to testdata/signals.py.
type effect struct {
	command, worker []syscall.Signal // the signals that these processes logged, sorted
	isStopped       bool             // all its processes are stopped, and redlock too
	exitCode        int              // as a shell reports it; 0 if the program still runs
}

// needsNewRun reports whether the next signal needs a new run of the program. One that was resumed may log a marker late.
func (e effect) needsNewRun() bool { return e.exitCode != 0 || e.isStopped }

// underRedlock returns the effect that a signal has under redlock, given the one that it has without. Each difference is a
// row of the table "Signals" in docs/design/supervision.md.
func underRedlock(alone effect, sig syscall.Signal, handles, commandOnly bool) effect {
	const exitOfGoCrash = 2
	switch sig {
	case syscall.SIGILL, syscall.SIGTRAP, syscall.SIGABRT, syscall.SIGBUS, syscall.SIGFPE, syscall.SIGSEGV, syscall.SIGSTKFLT, syscall.SIGSYS:
		return effect{exitCode: exitOfGoCrash}
	case firstRealTime:
		return effect{exitCode: exitSignal + int(sig)}
	case syscall.SIGPIPE, syscall.SIGCHLD, syscall.SIGURG, syscall.SIGXCPU, syscall.SIGXFSZ, syscall.SIGPROF:
		return effect{}
	case syscall.SIGHUP, syscall.SIGINT, syscall.SIGQUIT, syscall.SIGTERM:
		if handles {
			alone.command = append(slices.Clone(alone.command), syscall.SIGCONT)
		}
	}

	if !commandOnly {
		alone.worker = alone.command
	}
	return alone
}

// tableSignals returns the signals that can be caught. A program that handles none needs a new process for most of them, so
// it gets only the real-time signals at both ends of their range.
func tableSignals(handles bool) (all []syscall.Signal) {
	for sig := syscall.SIGHUP; sig <= lastRealTime; sig++ {
		isReserved := sig > syscall.SIGSYS && sig < firstRealTime
		isUncatchable := sig == syscall.SIGKILL || sig == syscall.SIGSTOP || isReserved
		isMidRange := sig > firstRealTime+1 && sig < lastRealTime
		isSpared := isMidRange && !handles
		if !isUncatchable && !isSpared && sig != markerSignal {
			all = append(all, sig)
		}
	}
	return all
}

// launcher starts a program as some kind of parent would, and ends it with the test.
type launcher func(t *testing.T, cmd *exec.Cmd)

func launchWith(attributes syscall.SysProcAttr) launcher {
	return func(t *testing.T, cmd *exec.Cmd) {
		t.Helper()
		cmd.SysProcAttr = &attributes
		require.NoError(t, cmd.Start())
		t.Cleanup(func() {
			_ = cmd.Process.Kill()
			_ = cmd.Wait()
		})
	}
}

func launchInTerminal(t *testing.T, cmd *exec.Cmd) {
	t.Helper()
	newConsole(t, cmd)
}

// signalledProgram is a run of testdata/signals.py.
type signalledProgram struct {
	cmd  *exec.Cmd // the program itself, or redlock
	pids []int     // of the program's processes
	log  func() string
	read int // how much of the log belongs to earlier signals
	seen int // how much of it observe has read
}

// startSignalled starts the program, as the command that wrap returns, and waits until it has set up its handlers.
func startSignalled(t *testing.T, launch launcher, wrap func(program ...string) *exec.Cmd, handles bool) *signalledProgram {
	t.Helper()
	file, log := streamFile(t)
	program := []string{testmain.NeedProgram(t, "/usr/bin/python3"), "-I", "-S", "testdata/signals.py", file.Name(), fmt.Sprint(int(markerSignal))}
	processes := 1
	if handles {
		program = append(program, "handles")
		processes = 3
	}

	p := &signalledProgram{cmd: wrap(program...), log: log}
	launch(t, p.cmd)
	require.Eventually(t, func() bool { return strings.Count(log(), "\n") == processes }, 4*waitFor, tick)

	p.read = len(log())
	for line := range strings.Lines(log()) {
		var name string
		var pid int
		_, err := fmt.Sscanf(line, "%s has the PID %d", &name, &pid)
		require.NoError(t, err)
		p.pids = append(p.pids, pid)

		child, err := os.FindProcess(pid) // which has a pidfd, and so cannot hit a later process
		require.NoError(t, err)
		t.Cleanup(func() { _ = child.Kill() })
	}
	return p
}

// isSuspended reports whether a signal has stopped a process.
func isSuspended(pid int) bool {
	stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	return strings.Contains(string(stat), ") T ")
}

func isAwake(pid int) bool { return !isSuspended(pid) }

// observe returns the effect of the last signal so far, and whether the program has reacted: it has exited, has stopped, or
// has logged the marker.
func (p *signalledProgram) observe() (e effect, hasReacted bool) {
	if hasExited(p.cmd.Process.Pid) {
		_ = p.cmd.Wait()
		status := p.cmd.ProcessState.Sys().(syscall.WaitStatus)
		if status.Signaled() {
			return effect{exitCode: exitSignal + int(status.Signal())}, true
		}
		return effect{exitCode: status.ExitStatus()}, true
	}

	log := p.log()
	p.seen = len(log)
	for line := range strings.Lines(log[p.read:]) {
		var name string
		var sig syscall.Signal
		_, _ = fmt.Sscan(line, &name, &sig)
		switch {
		case sig == markerSignal:
			hasReacted = hasReacted || name == "command"
		case name == "command":
			e.command = append(e.command, sig)
		default:
			e.worker = append(e.worker, sig)
		}
	}
	slices.Sort(e.command)
	slices.Sort(e.worker)

	// A child that is stopped while the program goes on is no settled state: nobody would resume it.
	e.isStopped = isSuspended(p.cmd.Process.Pid) && !slices.ContainsFunc(p.pids, isAwake)
	hasReacted = hasReacted && !slices.ContainsFunc(p.pids, isSuspended)
	return e, hasReacted || e.isStopped
}

// signal sends a signal, and returns the first effect that isFinal accepts. A stopped program is then resumed.
func (p *signalledProgram) signal(t *testing.T, sig syscall.Signal, isFinal func(effect) bool) effect {
	t.Helper()
	require.NoError(t, p.cmd.Process.Signal(sig))
	_ = p.cmd.Process.Signal(markerSignal) // the program may have exited

	e := p.await(t, fmt.Sprintf("signal %d (%v)", sig, sig), isFinal)
	if e.isStopped {
		require.NoError(t, p.cmd.Process.Signal(syscall.SIGCONT))
		require.NoError(t, p.cmd.Process.Signal(markerSignal))
		p.await(t, "CONT", func(e effect) bool { return !e.isStopped })
	}
	return e
}

// await waits for an effect that isFinal accepts. A line that is logged later spoils the effect of the next signal.
func (p *signalledProgram) await(t *testing.T, of string, isFinal func(effect) bool) effect {
	t.Helper()
	for end := time.Now().Add(4 * waitFor); ; time.Sleep(tick) {
		e, hasReacted := p.observe()
		if hasReacted && isFinal(e) {
			p.read = p.seen
			return e
		}
		require.True(t, time.Now().Before(end), "after %s: %+v; has reacted: %v", of, e, hasReacted)
	}
}

// Each signal that can be caught is sent to a program that handles it, and to one that does not. Under redlock it has the
// same effect as without, apart from the documented differences.
func TestSignals_HaveTheEffectThatTheyHaveWithoutRedlock(t *testing.T) {
	testmain.Long(t)
	t.Parallel()

	for parent, launch := range map[string]launcher{
		"systemd":     launchWith(syscall.SysProcAttr{Setsid: true}),  // no terminal, and the kernel discards stops
		"supervisord": launchWith(syscall.SysProcAttr{Setpgid: true}), // no terminal, but a parent that could resume it
		"terminal":    launchInTerminal,
	} {
		for _, handles := range []bool{true, false} {
			t.Run(fmt.Sprintf("%s/handles=%v", parent, handles), func(t *testing.T) {
				t.Parallel()
				f := longFleet(t)
				alone := effectsAlone(t, launch, handles)
				for _, line := range []string{"run", "run " + signalAllFlag, "elect", "elect " + signalAllFlag} {
					t.Run(line, func(t *testing.T) { compareEffects(t, f, launch, strings.Fields(line), handles, alone) })
				}
			})
		}
	}
}

// effectsAlone returns the effect of each signal on the program without redlock.
func effectsAlone(t *testing.T, launch launcher, handles bool) map[syscall.Signal]effect {
	t.Helper()
	bare := func(program ...string) *exec.Cmd { return exec.Command(program[0], program[1:]...) }

	effects := map[syscall.Signal]effect{}
	var p *signalledProgram
	for _, sig := range tableSignals(handles) {
		if p == nil {
			p = startSignalled(t, launch, bare, handles)
		}

		// The handlers of the signal and of the marker may run in either order.
		effects[sig] = p.signal(t, sig, func(e effect) bool { return !handles || len(e.command) > 0 })
		if effects[sig].needsNewRun() {
			p = nil
		}
	}
	return effects
}

// compareEffects sends each signal to redlock, which runs the program, and waits for the expected effect.
func compareEffects(t *testing.T, f *fleet, launch launcher, args []string, handles bool, alone map[syscall.Signal]effect) {
	t.Helper()

	var p *signalledProgram
	for _, sig := range tableSignals(handles) {
		if p == nil {
			name := fmt.Sprint(strings.Join(args, ""), int(sig)) // an earlier run may still have its lock
			p = startSignalled(t, launch, func(program ...string) *exec.Cmd {
				return process(t, f.env, slices.Concat(args, []string{name, "--"}, program)...)
			}, handles)
		}

		want := underRedlock(alone[sig], sig, handles, !slices.Contains(args, signalAllFlag))
		p.signal(t, sig, func(e effect) bool { return assert.ObjectsAreEqual(want, e) })
		if want.exitCode != 0 {
			for _, pid := range p.pids {
				require.Eventually(t, func() bool { return hasExited(pid) }, waitFor, tick, "a process outlives redlock after signal %d", sig)
			}
		}

		if want.needsNewRun() {
			p = nil
		}
	}
}
