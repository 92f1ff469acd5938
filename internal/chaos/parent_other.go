//go:build unix && !linux

package chaos

import "syscall"

// ofItsOwn puts a client into a process group of its own. Without its parent the built-in client
// ends as its input does.
func ofItsOwn() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }

// killHeirs does nothing, since only Linux shows the variables of other processes.
func killHeirs([]string) {}
