//go:build unix

package supervise

import (
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
)

// This file makes the command the addressee of what a service manager passes to a unit's main process. The manager puts
// that process's PID into variables, and a program with another PID ignores its sockets.
//
// The command's PID is known only after the fork, and Go runs no code between fork and exec. So the watchdog forks a
// starter: a copy of this program, which fills in its PID and replaces itself with the command.

// starterArg, followed by a socket's descriptor number, starts this program as a starter.
const starterArg = "--starter"

// mainPIDVariables hold the PID of a unit's main process; see systemd.exec(5).
var mainPIDVariables = []string{"LISTEN_PID", "WATCHDOG_PID", "SYSTEMD_EXEC_PID"}

// variablesNaming returns those of mainPIDVariables that have the value pid in env. The others were meant for another
// process, and the command would ignore them without redlock too.
func variablesNaming(pid int, env []string) []string {
	return slices.DeleteFunc(slices.Clone(mainPIDVariables), func(name string) bool {
		return !slices.Contains(env, name+"="+strconv.Itoa(pid))
	})
}

// withPID returns env with the named variables set to pid.
func withPID(env, names []string, pid int) (changed []string) {
	for _, variable := range env {
		switch name, _, _ := strings.Cut(variable, "="); {
		case slices.Contains(names, name):
			changed = append(changed, name+"="+strconv.Itoa(pid))
		case name == "LISTEN_PIDFDID" && slices.Contains(names, "LISTEN_PID"):
			// It identifies the supervisor a second time. Without it, a program goes by LISTEN_PID.
		default:
			changed = append(changed, variable)
		}
	}
	return changed
}

// executeThroughStarter is like execute, but the variables of l.PIDVariables get the command's PID.
func executeThroughStarter(l *launch, sys *syscall.SysProcAttr) (pid int, err error) {
	sockets, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err != nil {
		return 0, err
	}
	starter := newLink[report, order](sockets[0])
	defer starter.close()

	pid, err = execute(l.Self, []string{watchdogName, starterArg, strconv.Itoa(sockets[1])}, os.Environ(), sys)
	_ = syscall.Close(sockets[1]) // or the starter's exec would cause no EOF
	if err != nil {
		return 0, err
	}

	starter.send(order{Start: l})
	if failure, hasFailed := <-starter.in; hasFailed {
		_, _ = wait(pid, 0)
		return 0, failure.Errno
	}
	return pid, nil
}

// becomeCommand is the starter's work. It returns only if the command cannot be started.
func becomeCommand(watchdog *link[order, report]) {
	o, ok := <-watchdog.in
	if !ok {
		return
	}
	env := withPID(o.Start.Env, o.Start.PIDVariables, os.Getpid())

	// The effect of dieWithParent belongs to the first thread, but the command continues the one that calls exec.
	runtime.LockOSThread()
	dieWithParentFromNow()

	err := orByShell(o.Start.Path, o.Start.Argv, func(path string, argv []string) error { return syscall.Exec(path, argv, env) })
	watchdog.send(report{Errno: errnoOf(err)})
}
