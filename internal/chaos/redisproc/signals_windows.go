package redisproc

import "syscall"

// Windows has no such signals, and says so when they are sent.
const sigStop, sigCont = syscall.Signal(19), syscall.Signal(18)
