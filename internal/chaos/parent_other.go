//go:build unix && !linux

package chaos

import "syscall"

// ownProcessGroup puts a client into a process group of its own. Without its parent the built-in client
// ends as its input does.
func ownProcessGroup() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }

// killDescendants does nothing, since only Linux shows the variables of other processes.
func killDescendants([]string) {}
