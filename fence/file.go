//go:build unix

package fence

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// numberSuffix is appended to a file's name to name its token file.
const numberSuffix = ".fence"

// File calls fn, which reads and writes the file at path. If a token higher than n was seen for that file, it returns a
// *[StaleError] instead. To read and replace a whole file, use [ReadFile] and [WriteFile].
//
// The token is stored in path.fence, which is locked with flock while fn runs. It is synced to disk before each
// call of fn, even if unchanged, so a power cut cannot lose it; that fsync typically costs a few milliseconds. path need not
// exist, but its directory must.
//
// Limit the duration of fn: the file lock has no timeout, so a hanging fn blocks all later holders. For the same reason
// fn must not call File, ReadFile or WriteFile for its path.
//
// Use File only on local file systems, since over NFS flock may be local to each host. A symbolic link shares the token
// of its target, but a hard link does not.
//
// File returns a *[NumberError] for an invalid token, and otherwise the errors of fn and the file system.
func File(path string, n uint64, fn func() error) error {
	return FileAll([]string{path}, n, fn)
}

// FileAll is [File] for the files of a lease that holds several locks. It calls fn only if n passes for all of them.
// Callers may list the paths in any order, and do not deadlock. Nothing is undone if fn fails or crashes between two writes.
func FileAll(paths []string, n uint64, fn func() error) error {
	return fenced(paths, n, func([]string) error { return fn() })
}

// fenced is FileAll with a function that gets the paths after resolving symbolic links.
func fenced(paths []string, n uint64, fn func(targets []string) error) (err error) {
	paths, err = ordered(paths, n)
	if err != nil {
		return err
	}

	targets, numbers, err := enter(paths)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, numbers.unlock()) }()

	// The token is on the disk first, or a power cut could keep the data and then let a stale write replace it.
	if err := numbers.raise(n); err != nil {
		return err
	}
	return fn(targets)
}

// enter locks the token files of paths. targets are the paths after resolving symbolic links.
func enter(paths []string) (targets []string, numbers numberFiles, err error) {
	targets, files, err := resolveAll(paths)
	for err == nil {
		numbers, err = lockNumbers(files)
		if err != nil {
			break
		}

		var now []string
		now, files, err = resolveAll(paths)
		if err == nil && slices.Equal(now, targets) {
			return targets, numbers, nil
		}
		targets = now // a link was changed while we waited
		err = errors.Join(err, numbers.unlock())
	}
	return nil, nil, err
}

// resolveAll resolves each path. files has their token files, each with a path that it protects.
func resolveAll(paths []string) (targets []string, files map[string]string, err error) {
	files = make(map[string]string)
	for _, path := range paths {
		target, numbers, err := resolve(path)
		if err == nil {
			err = noNumber(target)
		}
		if err != nil {
			return nil, nil, err
		}

		targets = append(targets, target)
		for _, name := range numbers {
			files[name] = path
		}
	}
	return targets, files, nil
}

// linksMost is how many symbolic links may follow each other, as on Linux.
const linksMost = 40

// resolve follows symbolic links, and returns the final file, which need not exist, and its token files. Callers that use
// a link and callers that do not share one of those. The link has a token file too, since the link itself may be replaced.
func resolve(path string) (target string, numbers []string, err error) {
	add := func(name string) error {
		dir, err := realFolder(filepath.Dir(name))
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

// realFolder returns the one name that all spellings of a folder share. With two names for a token file, a call would
// wait for itself, or two calls would lock their files in different orders.
func realFolder(dir string) (string, error) {
	dir, err := filepath.EvalSymlinks(dir)
	if err != nil || filepath.IsAbs(dir) {
		return dir, err
	}

	// The links are resolved first, since dir may begin with "..".
	here, err := os.Getwd()
	if err != nil {
		return "", err
	}
	here, err = filepath.EvalSymlinks(here)
	return filepath.Join(here, dir), err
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

// ReadFile returns a file's content, with the fencing check of [File]. No earlier holder can change the file afterwards, so
// the caller may decide on the content and then call [WriteFile]. That also holds if the error matches [os.ErrNotExist]
// because the file is missing from its directory.
func ReadFile(path string, n uint64) (data []byte, err error) {
	err = fenced([]string{path}, n, func(targets []string) (err error) {
		data, err = os.ReadFile(targets[0])
		return err
	})
	return data, err
}

// WriteFile atomically replaces a file's content, with the fencing check of [File]. Readers see either the old content
// or the new, even after a crash, and the new content once WriteFile has returned nil. If path is a symbolic link, its
// target is replaced. If data depends on the old content, read that with [ReadFile].
func WriteFile(path string, n uint64, data []byte, perm os.FileMode) error {
	return fenced([]string{path}, n, func(targets []string) (err error) {
		target := targets[0]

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
