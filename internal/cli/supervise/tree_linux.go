package supervise

import (
	"bytes"
	"fmt"
	"os"
	"os/user"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
	"unicode"

	"golang.org/x/sys/unix"
)

// This file reads the processes of a job from /proc, and signals them through pidfds.

// treeVisible reports whether /proc lists children, and uses the PIDs of this process's PID namespace.
var treeVisible = sync.OnceValue(func() bool {
	pid := strconv.Itoa(os.Getpid())
	self, _ := os.Readlink("/proc/self")
	_, err := os.Stat("/proc/" + pid + "/task/" + pid + "/children")
	return self == pid && err == nil
})

// childrenOf returns the children of all threads of a process.
func childrenOf(pid int) (children []int) {
	if !treeVisible() {
		return nil
	}

	// Errors are ignored, since the process or one of its threads may exit at any moment.
	dir := fmt.Sprintf("/proc/%d/task/", pid)
	threads, _ := os.ReadDir(dir)
	for _, thread := range threads {
		text, _ := os.ReadFile(dir + thread.Name() + "/children")
		for field := range strings.FieldsSeq(string(text)) {
			if child, err := strconv.Atoi(field); err == nil {
				children = append(children, child)
			}
		}
	}
	return children
}

// processOf reads /proc/PID/stat.
func processOf(pid int) (p process, ok bool) {
	if !treeVisible() {
		return p, false
	}
	stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	return parseStat(pid, stat)
}

// isAloneInGroup reports whether /proc shows that this process is the only member of its process group.
func isAloneInGroup() bool {
	entries, err := os.ReadDir("/proc")
	if err != nil || !treeVisible() {
		return false
	}

	return !slices.ContainsFunc(entries, func(entry os.DirEntry) bool {
		pid, err := strconv.Atoi(entry.Name())
		if err != nil || pid == os.Getpid() {
			return false
		}
		group, err := syscall.Getpgid(pid)
		return err == nil && group == syscall.Getpgrp()
	})
}

// parseStat parses the fields that proc_pid_stat(5) describes. The process name may contain anything, even ") ".
func parseStat(pid int, stat []byte) (p process, ok bool) {
	open, closed := bytes.IndexByte(stat, '('), bytes.LastIndexByte(stat, ')')
	fields := strings.Fields(string(stat[closed+1:]))
	if open < 0 || closed < open || len(fields) < 32 {
		return p, false
	}

	// n is a field's number in the manual. fields begins with number 3, and its 32nd is number 34, the last one needed.
	field := func(n int) uint64 {
		v, _ := strconv.ParseUint(fields[n-3], 10, 64)
		return v
	}

	// The process chooses its name, and notices print it, so control characters are replaced.
	name := strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return '?'
	}, string(stat[open+1:closed]))

	const exiting = 0x4 // PF_EXITING
	isFirstThreadDead := fields[0] == "Z" || fields[0] == "X"
	threads := field(20)
	return process{
		pid: pid, name: name, parent: int(field(4)), group: int(field(5)), began: field(22), ignored: field(33), caught: field(34),
		exiting: field(9)&exiting != 0, stopped: fields[0] == "T",
		ended: isFirstThreadDead && threads <= 1, // other threads may outlive the first
	}, true
}

// isStarting reports whether p is less than a second old. Its signal handlers may then still be its parent's, which it can
// drop at any moment. The flag PF_FORKNOEXEC would not tell, since exec clears it before it resets the handlers.
func (p process) isStarting() bool {
	const tick = 10 * time.Millisecond // the unit of times in /proc

	var sinceBoot unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_BOOTTIME, &sinceBoot) // every kernel that Go supports has this clock
	age := time.Duration(sinceBoot.Nano()) - time.Duration(p.began)*tick
	return age < time.Second
}

// pidfd refers to one process, even if its PID is reused.
type pidfd int

// pin opens a pidfd for p. It fails with ESRCH if p's PID has been reused.
func pin(p process) (pidfd, error) {
	if p.began == 0 {
		return 0, syscall.EPERM // /proc hides the process, so its identity cannot be checked
	}

	fd, err := unix.PidfdOpen(p.pid, 0)
	if err != nil {
		return 0, err
	}

	// The start time is compared after the pidfd is open. In the other order, the PID could be reused in between.
	if again, _ := processOf(p.pid); again.began != p.began {
		pidfd(fd).close()
		return 0, syscall.ESRCH
	}
	return pidfd(fd), nil
}

func (fd pidfd) signal(sig syscall.Signal) error { return unix.PidfdSendSignal(int(fd), sig, nil, 0) }

func (fd pidfd) close() { _ = unix.Close(int(fd)) }

// userOf returns the name of the user who runs a process, or "" if that is the current user or unknown.
func userOf(pid int) string {
	info, err := os.Stat(fmt.Sprintf("/proc/%d", pid))
	if err != nil {
		return ""
	}
	stat, ok := info.Sys().(*syscall.Stat_t)
	if !ok || int(stat.Uid) == os.Geteuid() {
		return ""
	}

	id := strconv.Itoa(int(stat.Uid))
	if u, err := user.LookupId(id); err == nil {
		return u.Username
	}
	return "user " + id
}
