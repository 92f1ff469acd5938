package chaos

import (
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
)

// ownProcessGroup puts a client into a process group of its own, so that an interrupt from the terminal leaves the end
// of the run to the parent. The kernel kills the client when the parent dies, which a paused client would never notice.
// The client gets no session of its own, since Linux shares the processors out by session, and the servers would
// starve.
func ownProcessGroup() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}

// killDescendants kills the processes that have inherited all these variables, in whichever process group they are.
func killDescendants(variables []string) {
	// The search is repeated, since a process may have forked meanwhile. Without variables every process would match,
	// so none is killed.
	killed := make(map[int]bool)
	for found := len(variables) > 0; found; {
		found = false
		entries, _ := os.ReadDir("/proc")
		for _, entry := range entries {
			pid, err := strconv.Atoi(entry.Name())
			if err == nil && !killed[pid] && hasInherited(pid, variables) {
				_ = syscall.Kill(pid, syscall.SIGKILL)
				killed[pid] = true
				found = true
			}
		}
	}
}

func hasInherited(pid int, variables []string) bool {
	text, _ := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/environ")
	has := strings.Split(string(text), "\x00")
	return !slices.ContainsFunc(variables, func(v string) bool { return !slices.Contains(has, v) })
}
