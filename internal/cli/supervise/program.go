//go:build unix

package supervise

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/redlock-go/redlock/internal/core/errtype"
)

// This file finds and starts a program as a shell would, so that a command behaves the same under redlock run.

// Startable returns the error that starting program would give now, or nil. With it, a typo is reported before the wait
// for the lock.
func Startable(program string) error {
	path, err := find(program)
	if err != nil {
		return err
	}

	// A directory passes the check for X_OK, but cannot be executed.
	err = unix.Faccessat(unix.AT_FDCWD, path, unix.X_OK, unix.AT_EACCESS)
	if info, _ := os.Stat(path); err == nil && info != nil && info.IsDir() {
		err = syscall.EACCES
	}
	if err != nil {
		return startError(path, err)
	}
	return nil
}

// startError returns the error that package exec gives for a program that cannot be started.
func startError(path string, err error) error {
	return &os.PathError{Op: "fork/exec", Path: path, Err: err}
}

// find looks for a program as execvp(3) does.
func find(program string) (string, error) {
	if strings.Contains(program, "/") {
		return program, nil
	}

	// Without a PATH, execvp searches these directories, whereas exec.LookPath searches none.
	if _, set := os.LookupEnv("PATH"); !set {
		for _, dir := range []string{"/bin", "/usr/bin"} {
			if path, err := exec.LookPath(filepath.Join(dir, program)); err == nil {
				return path, nil
			}
		}
	}

	path, err := exec.LookPath(program)
	if errors.Is(err, exec.ErrDot) { // the user has put the working directory in PATH
		return path, nil
	}
	return path, err
}

// ownProgram returns a path from which this program can be started again. It prefers the link in /proc, which stays
// valid after an upgrade has replaced the file.
func ownProgram() (string, error) {
	const link = "/proc/self/exe"
	if _, err := os.Stat(link); err == nil {
		return link, nil
	}
	if path, err := os.Executable(); err == nil {
		return path, nil
	}
	return find(os.Args[0])
}

// execute starts a program with this process's standard streams, and the other descriptors that it has inherited.
func execute(path string, argv, env []string, sys *syscall.SysProcAttr) (pid int, err error) {
	attr := &syscall.ProcAttr{Env: env, Files: []uintptr{0, 1, 2}, Sys: sys}
	err = orByShell(path, argv, func(path string, argv []string) (err error) {
		pid, err = syscall.ForkExec(path, argv, attr)
		return err
	})
	return pid, err
}

// orByShell calls start for a program. A file whose format the kernel does not know is run by sh, as execvp(3) and shells
// do.
func orByShell(path string, argv []string, start func(path string, argv []string) error) error {
	const shell = "/bin/sh"
	err := start(path, argv)
	if errors.Is(err, syscall.ENOEXEC) {
		return start(shell, append([]string{shell, path}, argv[1:]...))
	}
	return err
}

// errnoOf returns the reason for a failed start in the form that a report can carry.
func errnoOf(err error) syscall.Errno {
	if errno, ok := errtype.As[syscall.Errno](err); ok {
		return errno
	}
	return syscall.EINVAL
}
