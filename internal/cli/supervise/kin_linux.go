package supervise

import (
	"bytes"
	"fmt"
	"os"
	"os/user"
	"strconv"
	"strings"
	"syscall"
	"unicode"
)

// processes are all that this user can see.
func processes() (all []process) {
	dir, err := os.Open("/proc")
	if err != nil {
		return nil
	}
	defer dir.Close()
	names, _ := dir.Readdirnames(-1)
	for _, name := range names {
		if pid, err := strconv.Atoi(name); err == nil {
			if p, ok := processOf(pid); ok {
				all = append(all, p)
			}
		}
	}
	return all
}

// processOf reads /proc/PID/stat. The name in it may contain anything, also ") ".
func processOf(pid int) (p process, ok bool) {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	open, closed := bytes.IndexByte(stat, '('), bytes.LastIndexByte(stat, ')')
	if err != nil || open < 0 || closed < open {
		return p, false
	}
	fields := strings.Fields(string(stat[closed+1:]))
	if len(fields) < 20 {
		return p, false
	}
	name := strings.Map(func(r rune) rune { // it is for notices, and anybody's text
		if unicode.IsPrint(r) {
			return r
		}
		return '?'
	}, string(stat[open+1:closed]))
	p = process{pid: pid, name: name, ended: fields[0] == "Z" || fields[0] == "X", stopped: fields[0] == "T"}
	p.parent, _ = strconv.Atoi(fields[1])
	p.group, _ = strconv.Atoi(fields[2])
	p.began, _ = strconv.ParseUint(fields[19], 10, 64)
	return p, true
}

// zombie reports whether a process has ended and waits to be reaped.
func zombie(pid int) bool {
	p, _ := processOf(pid)
	return p.ended
}

// beganAt is when a process did.
func beganAt(pid int) uint64 {
	p, _ := processOf(pid)
	return p.began
}

// marked says whether a process, or one that it descends from, was started with a variable.
func marked(pid int, variable string) bool {
	env, err := os.ReadFile(fmt.Sprintf("/proc/%d/environ", pid))
	return err == nil && bytes.Contains(append([]byte{0}, env...), []byte("\x00"+variable+"\x00"))
}

// userOf names the user of a process if it is not this one.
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
