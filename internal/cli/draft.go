package cli

import (
	"errors"
	"os"
)

// atomicFile is a file that takes its name when it is whole: what stood there before stays
// where a run is interrupted.
type atomicFile struct {
	file       *os.File
	path, part string // part is "" where path is no plain file, such as /dev/stdout
	committed  bool
}

func createAtomicFile(path string) (d *atomicFile, err error) {
	d = &atomicFile{path: path}
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		d.file, err = os.OpenFile(path, os.O_WRONLY, 0)
		return d, err
	}
	d.part = path + ".part"
	d.file, err = os.Create(d.part)
	return d, err
}

// commit gives the file its name.
func (d *atomicFile) commit() error {
	err := d.file.Close()
	if err == nil && d.part != "" {
		err = os.Rename(d.part, d.path)
	}
	d.committed = err == nil
	return err
}

// discard removes what did not become whole.
func (d *atomicFile) discard() {
	if d.committed {
		return
	}
	if err := d.file.Close(); d.part != "" && (err == nil || errors.Is(err, os.ErrClosed)) {
		_ = os.Remove(d.part)
	}
}
