package cli

import (
	"context"
	"errors"
	"os"

	"github.com/redlock-go/redlock/internal/core/config"
)

// atomicFile is written under a temporary name and renamed when it is complete, so an interrupted run leaves the
// previous file intact. chaos uses it for its HTML report.
type atomicFile struct {
	file       *os.File
	path, part string // part is the temporary name, or "" if path is not a regular file, such as /dev/stdout
	committed  bool
}

func createAtomicFile(path string) (d *atomicFile, err error) {
	d = &atomicFile{path: path}

	// A rename would replace a device or a pipe, so write to it directly.
	if isSpecialFile(path) {
		d.file, err = os.OpenFile(path, os.O_WRONLY, 0)
		return d, err
	}

	d.part = path + ".part"
	d.file, err = os.Create(d.part)
	return d, err
}

// isSpecialFile reports whether path exists and is not a regular file.
func isSpecialFile(path string) bool {
	info, err := os.Stat(path)
	return err == nil && !info.Mode().IsRegular()
}

// awaitOutput calls use, which opens or writes path. A pipe waits for its reader, so there ctx ends the wait. A regular
// file is always waited for, or its temporary file could be left behind.
func awaitOutput(ctx context.Context, path string, use func() error) error {
	if !isSpecialFile(path) {
		return use()
	}
	_, err := config.AwaitFiles(ctx, func() (struct{}, error) { return struct{}{}, use() })
	return err
}

// commit closes the file and renames it to its final name.
func (d *atomicFile) commit() error {
	err := d.file.Close()
	if err == nil && d.part != "" {
		err = os.Rename(d.part, d.path)
	}
	d.committed = err == nil
	return err
}

// discard removes the temporary file, unless commit has succeeded.
func (d *atomicFile) discard() {
	if d.committed {
		return
	}

	// A commit that failed has closed the file already.
	err := d.file.Close()
	isClosed := err == nil || errors.Is(err, os.ErrClosed)
	if d.part != "" && isClosed {
		_ = os.Remove(d.part)
	}
}
