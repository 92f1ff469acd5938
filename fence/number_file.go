//go:build unix

package fence

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
)

// numberFile is a locked file that stores a fencing token.
type numberFile struct {
	*os.File

	path    string // the file that it protects, as the caller named it
	highest uint64
	waiting *entry // our place among this process's callers
}

// numberFiles are those of one call.
type numberFiles []*numberFile

// queue lets one caller of this process at a time wait for a file's lock. flock blocks a
// thread for each that waits, and Go ends a process with 10 000 of them.
var queue Gate

// fsync is a variable for the test that cuts the power.
var fsync = (*os.File).Sync

// lockNumbers opens and locks token files. paths has the protected file of each.
func lockNumbers(paths map[string]string) (all numberFiles, err error) {
	defer func() {
		if err != nil {
			err = errors.Join(err, all.unlock())
		}
	}()

	// All callers lock the files in the same order, to avoid deadlock.
	for _, name := range slices.Sorted(maps.Keys(paths)) {
		waiting := queue.lock(name)
		f, err := os.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o600)
		if err != nil {
			queue.unlock(name, waiting)
			return all, err
		}

		one := &numberFile{File: f, path: paths[name], waiting: waiting}
		all = append(all, one)

		if err := lock(f); err != nil {
			return all, err
		}
		one.highest, err = readNumber(f)
		if err != nil {
			return all, err
		}
	}
	return all, nil
}

// unlock closes the files, which ends their locks.
func (all numberFiles) unlock() error {
	var errs []error
	for _, f := range all {
		errs = append(errs, f.Close())
		queue.unlock(f.Name(), f.waiting)
	}
	return errors.Join(errs...)
}

// raise syncs n to disk, unless a higher token is there. An equal token is written again, because its earlier writer may
// have failed before the sync, which leaves it only in the page cache.
func (all numberFiles) raise(n uint64) error {
	// Every file is checked before any is written, so that a stale write changes nothing.
	for _, f := range all {
		if n < f.highest {
			return &StaleError{Key: f.path, Fence: n, Highest: f.highest}
		}
	}

	for _, f := range all {
		if f.highest == 0 { // a new file's directory entry must be synced too
			if err := syncFolder(filepath.Dir(f.Name())); err != nil {
				return err
			}
		}

		// Overwrite in place, at a fixed length: a rename would leave the flock on the old file.
		if _, err := f.WriteAt(fmt.Appendf(nil, "%020d\n", n), 0); err != nil {
			return err
		}
		if err := fsync(f.File); err != nil {
			return err
		}
	}
	return nil
}

// lock waits for the file's lock.
func lock(f *os.File) error {
	for {
		err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX)
		if !errors.Is(err, syscall.EINTR) {
			return err
		}
	}
}

// readNumber returns the token in a token file, or 0 if the file is empty.
func readNumber(f *os.File) (uint64, error) {
	text, err := io.ReadAll(io.NewSectionReader(f, 0, 64))
	if err != nil || len(text) == 0 {
		return 0, err
	}

	n, err := strconv.ParseUint(strings.TrimSuffix(string(text), "\n"), 10, 64)
	if err != nil || len(text) != 21 { // raise writes 20 digits and a line feed
		return 0, fmt.Errorf("fence: %s: %.40q is not a fencing token; "+
			"replace it with a token at least as high as any holder's, as 20 digits", f.Name(), text)
	}
	return n, nil
}

// syncFolder syncs a directory's entries if possible: some file systems return EINVAL, and a directory may be writable
// but not readable.
func syncFolder(dir string) error {
	f, err := os.Open(dir)
	if errors.Is(err, os.ErrPermission) {
		return nil
	}
	if err != nil {
		return err
	}

	err = fsync(f)
	if errors.Is(err, syscall.EINVAL) || errors.Is(err, syscall.ENOTSUP) {
		err = nil
	}
	return errors.Join(err, f.Close())
}
