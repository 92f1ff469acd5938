//go:build unix && !linux

package chaos

import "syscall"

// ofItsOwn gives a client a session of its own. Without its parent the built-in client ends as its input does.
func ofItsOwn() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setsid: true} }

// killSession kills a client's process group. Only Linux lists the other groups of its session.
func killSession(leader int) { _ = signalGroup(leader, syscall.SIGKILL) }
