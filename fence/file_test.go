//go:build unix

package fence

import (
	"errors"
	"os"
	"path/filepath"
	"runtime/debug"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// disk is what a power cut leaves: the files and the names that were synced.
type disk struct {
	files map[string]string // by name, their content
	names map[string]bool   // that folders have
	fail  int               // so many more syncs fail, and put nothing there
}

func newDisk(t *testing.T) *disk {
	d := &disk{files: make(map[string]string), names: make(map[string]bool)}
	was := fsync
	t.Cleanup(func() { fsync = was })
	fsync = d.sync
	return d
}

func (d *disk) sync(f *os.File) error {
	if d.fail > 0 {
		d.fail--
		return syscall.EIO
	}
	entries, err := f.Readdirnames(0)
	if err != nil { // a file
		text, err := os.ReadFile(f.Name())
		d.files[f.Name()] = string(text)
		return err
	}
	for _, name := range entries {
		d.names[filepath.Join(f.Name(), name)] = true
	}
	return nil
}

// folder is a new one, by the name that it has without symbolic links.
func folder(t *testing.T) string {
	dir, err := filepath.EvalSymlinks(t.TempDir())
	require.NoError(t, err)
	return dir
}

// The number is on the disk before the write, also where the holder's first try ended
// between writing it and the sync, and an equal number is all that is found.
func TestTheNumberIsOnTheDiskBeforeTheWrite(t *testing.T) {
	const number = "00000000000000000036\n"
	for name, before := range map[string]func(path string, d *disk){
		"a new file": func(string, *disk) {},
		"the first sync failed": func(path string, d *disk) {
			d.fail = 1
			require.ErrorIs(t, File(path, 36, func() error { panic("it ran") }), syscall.EIO)
		},
		"the second sync failed": func(path string, d *disk) {
			d.fail = 1
			fsync = func(f *os.File) error { // the folder's is sound
				if f.Name() == filepath.Dir(path) {
					return nil
				}
				return d.sync(f)
			}
			require.ErrorIs(t, File(path, 36, func() error { panic("it ran") }), syscall.EIO)
			fsync = d.sync
			d.names[path+".fence"] = true
		},
		"an older number": func(path string, _ *disk) { require.NoError(t, File(path, 35, func() error { return nil })) },
		"its process was killed before the sync": func(path string, d *disk) {
			require.NoError(t, os.WriteFile(path+".fence", []byte(number), 0o600))
			d.names[path+".fence"] = true
		},
	} {
		t.Run(name, func(t *testing.T) {
			d, path := newDisk(t), filepath.Join(folder(t), "report")
			before(path, d)

			ran := false
			require.NoError(t, File(path, 36, func() error {
				ran = true
				require.Equal(t, number, d.files[path+".fence"])
				require.True(t, d.names[path+".fence"], "a file without a name is gone")
				return nil
			}))
			require.True(t, ran)
		})
	}
}

// What WriteFile wrote is there when it returns.
func TestWriteFileIsOnTheDisk(t *testing.T) {
	d, path := newDisk(t), filepath.Join(folder(t), "report")
	require.NoError(t, WriteFile(path, 36, []byte("new"), 0o600))
	require.True(t, d.names[path])
	synced := false
	for name, text := range d.files {
		synced = synced || text == "new" && filepath.Dir(name) == filepath.Dir(path)
	}
	require.True(t, synced)
}

func TestALinkHasTheNumberOfItsFile(t *testing.T) {
	nothing := func() error { return nil }
	for name, link := range map[string]func(dir string) string{
		"relative": func(string) string { return "report" },
		"absolute": func(dir string) string { return filepath.Join(dir, "report") },
		"by another": func(dir string) string {
			require.NoError(t, os.Symlink("report", filepath.Join(dir, "between")))
			return "between"
		},
		"by its folder": func(dir string) string {
			require.NoError(t, os.Symlink(".", filepath.Join(dir, "here")))
			return "here/report"
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := folder(t)
			file, current := filepath.Join(dir, "report"), filepath.Join(dir, "current")
			require.NoError(t, os.Symlink(link(dir), current))

			require.NoError(t, WriteFile(current, 35, []byte("first"), 0o600), "there is no file yet")
			require.NoError(t, WriteFile(file, 36, []byte("new"), 0o600))
			require.ErrorIs(t, WriteFile(current, 35, []byte("late"), 0o600), ErrStale)
			require.NoError(t, WriteFile(current, 37, []byte("newer"), 0o600))
			require.ErrorIs(t, File(file, 36, nothing), ErrStale)

			text, err := os.ReadFile(file)
			require.NoError(t, err)
			require.Equal(t, "newer", string(text))
			_, err = os.Readlink(current)
			require.NoError(t, err, "the link is left")

			// A link that is itself what holders write keeps its number.
			require.NoError(t, File(current, 40, func() error {
				return errors.Join(os.Remove(current), os.Symlink("other", current))
			}))
			require.ErrorIs(t, File(current, 39, nothing), ErrStale)
		})
	}

	loop := filepath.Join(folder(t), "loop")
	require.NoError(t, os.Symlink("loop", loop))
	require.ErrorContains(t, File(loop, 1, nothing), "symbolic links")
}

func TestWriteFile_RefusesToOverwriteATokenFile(t *testing.T) {
	path := filepath.Join(folder(t), "site")

	// A file with the suffix of a token file may be written, as long as it stores no token.
	require.NoError(t, WriteFile(path+".fence", 3, []byte("a file that is called so"), 0o600))
	require.NoError(t, WriteFile(path+".fence", 4, []byte("again"), 0o600))
	require.NoError(t, os.Remove(path+".fence"))

	require.NoError(t, WriteFile(path, 36, []byte("new"), 0o600))
	require.ErrorContains(t, WriteFile(path+".fence", 5, nil, 0o600), "stores the fencing token of "+path)
	require.ErrorIs(t, WriteFile(path, 35, []byte("late"), 0o600), ErrStale)
}

// Callers that wait for a file are goroutines, and not threads as well.
func TestFile_WaitersNeedNoThreads(t *testing.T) {
	const waiters = 300
	defer debug.SetMaxThreads(debug.SetMaxThreads(200)) // beyond it Go ends the process
	path := filepath.Join(folder(t), "report")
	inside, free := make(chan struct{}), make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		_ = File(path, 36, func() error { close(inside); <-free; return nil })
	})
	<-inside

	count := 0
	for range waiters {
		wg.Go(func() {
			if err := File(path, 35, func() error { count++; return nil }); !errors.Is(err, ErrStale) {
				t.Error(err)
			}
		})
	}
	require.Eventually(t, func() bool { return queued(&queue, path+".fence") == waiters+1 }, time.Minute, time.Millisecond)

	close(free)
	wg.Wait()
	require.Zero(t, count)
	require.Zero(t, queued(&queue, path+".fence"), "nothing is kept of a file that nobody waits for")
}
