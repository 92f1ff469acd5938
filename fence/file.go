//go:build unix

package fence

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// numberSuffix is appended to a file's name to name its token file.
const numberSuffix = ".fence"

// File calls write for the file at path. If a token higher than n was seen for that file, it returns a *[StaleError]
// instead. To replace a whole file, use [WriteFile].
//
// The token is stored in path.fence, which is locked with flock during the write. It is synced to disk before each
// write, even if unchanged, so a power cut cannot lose it; that fsync typically costs a few milliseconds. path need not
// exist, but its directory must.
//
// Limit the duration of write: the file lock has no timeout, so a hanging write blocks all later holders.
//
// Use File only on local file systems, since over NFS flock may be local to each host. A symbolic link shares the token
// of its target, but a hard link does not.
//
// File returns a *[NumberError] for an invalid token, and otherwise the errors of write and the file system.
func File(path string, n uint64, write func() error) error {
	return fenced(path, n, func(string) error { return write() })
}

// fenced is File with a write that gets the path after resolving symbolic links.
func fenced(path string, n uint64, write func(target string) error) (err error) {
	if err := Check(path, n); err != nil {
		return err
	}

	target, numbers, err := enter(path)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, numbers.unlock()) }()

	// The token is on the disk first, or a power cut could keep the data and then let a stale write replace it.
	if err := numbers.raise(path, n); err != nil {
		return err
	}
	return write(target)
}

// enter locks the token files of path. target is the path after resolving symbolic links.
func enter(path string) (target string, numbers numberFiles, err error) {
	target, files, err := resolve(path)
	for err == nil {
		err = noNumber(target)
		if err != nil {
			break
		}

		numbers, err = lockNumbers(files)
		if err != nil {
			break
		}

		var now string
		now, files, err = resolve(path)
		if err == nil && now == target {
			return target, numbers, nil
		}
		target = now // the link was changed while we waited
		err = errors.Join(err, numbers.unlock())
	}
	return "", nil, err
}

// linksMost is how many symbolic links may follow each other, as on Linux.
const linksMost = 40

// resolve follows symbolic links, and returns the final file, which need not exist, and its token files. Callers that use
// a link and callers that do not share one of those. The link has a token file too, since the link itself may be replaced.
func resolve(path string) (target string, numbers []string, err error) {
	add := func(name string) error {
		dir, err := filepath.EvalSymlinks(filepath.Dir(name))
		numbers = append(numbers, filepath.Join(dir, filepath.Base(name)))
		return err
	}

	if err := add(path + numberSuffix); err != nil {
		return "", nil, err
	}

	target = path
	for range linksMost {
		to, err := os.Readlink(target)
		if err != nil { // no link, or nothing there
			if target != path {
				err = add(target + numberSuffix)
			} else {
				err = nil
			}
			return target, numbers, err
		}

		if !filepath.IsAbs(to) {
			dir, err := filepath.EvalSymlinks(filepath.Dir(target)) // or its .. would be another folder's
			if err != nil {
				return "", nil, err
			}
			to = filepath.Join(dir, to)
		}
		target = to
	}
	return "", nil, fmt.Errorf("fence: %s: more than %d symbolic links, one after the other", path, linksMost)
}

// noNumber returns an error if target is another file's token file, which a write would destroy.
func noNumber(target string) error {
	name, ok := strings.CutSuffix(target, numberSuffix)
	if !ok {
		return nil
	}

	f, err := os.Open(target)
	if err != nil {
		return nil // nothing is there to be lost, or the write will say so
	}
	defer f.Close()

	if n, err := readNumber(f); err != nil || n == 0 {
		return nil // another file that happens to be called so
	}
	return fmt.Errorf("fence: %s stores the fencing token of %s, which a write would destroy; give the file another name", target, name)
}

// WriteFile atomically replaces a file's content, with the fencing check of [File]. Readers see either the old content
// or the new, even after a crash, and the new content once WriteFile has returned nil. If path is a symbolic link, its
// target is replaced.
func WriteFile(path string, n uint64, data []byte, perm os.FileMode) error {
	return fenced(path, n, func(target string) (err error) {
		// The temporary file is in the target's directory, since a rename cannot cross file systems.
		dir := filepath.Dir(target)
		tmp, err := os.CreateTemp(dir, filepath.Base(target)+".tmp*")
		if err != nil {
			return err
		}

		_, err = tmp.Write(data)
		err = errors.Join(err, tmp.Chmod(perm), fsync(tmp), tmp.Close())
		if err == nil {
			err = os.Rename(tmp.Name(), target)
		}
		if err != nil {
			_ = os.Remove(tmp.Name())
			return err
		}

		return syncFolder(dir) // or a power cut could undo the rename
	})
}
