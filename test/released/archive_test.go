package released_test

import (
	"crypto/sha256"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	next     = "next"       // the folder of the coming release, which is not frozen yet
	sumsFile = "SHA256SUMS" // has the releases in their order
)

// archive is a folder that has one folder for each release, and their checksums.
type archive string

func (a archive) path(parts ...string) string {
	return filepath.Join(string(a), filepath.Join(parts...))
}

func (a archive) glob(t *testing.T, parts ...string) []string {
	t.Helper()
	paths, err := filepath.Glob(a.path(parts...))
	require.NoError(t, err)
	return paths
}

// facts returns the lines that these releases have in one file.
func (a archive) facts(t *testing.T, file string, releases ...string) (all []string) {
	t.Helper()
	for _, release := range releases {
		all = append(all, lines(read(t, a.path(release, file)))...)
	}
	return all
}

func (a archive) releases(t *testing.T) (names []string) {
	t.Helper()
	for _, sum := range lines(read(t, a.path(sumsFile))) {
		name, _, _ := strings.Cut(fileOf(sum), "/")
		names = append(names, name)
	}
	return slices.Compact(names)
}

func fileOf(sum string) string {
	_, file, _ := strings.Cut(sum, "  ")
	return file
}

// sums returns what sha256sum prints for the frozen files below a folder.
func (a archive) sums(t *testing.T, folder string) (all []string) {
	t.Helper()
	require.NoError(t, fs.WalkDir(os.DirFS(a.path()), folder, func(file string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
		case file == next:
			return fs.SkipDir
		case entry.IsDir(), file == sumsFile, strings.HasPrefix(entry.Name(), "."):
		default:
			all = append(all, fmt.Sprintf("%x  %s", sha256.Sum256([]byte(read(t, a.path(file)))), file))
		}
		return err
	}))
	return all
}

func (a archive) appendSums(t *testing.T, release string) {
	t.Helper()
	write(t, a.path(sumsFile), read(t, a.path(sumsFile))+strings.Join(a.sums(t, release), "\n")+"\n")
}

// edits returns the files that differ from their checksums. history has the patches of the checksums, oldest first. The
// first checksum of a file counts, so that editing both does not pass.
func (a archive) edits(t *testing.T, history string) (problems []string) {
	t.Helper()
	recorded, present := lines(read(t, a.path(sumsFile))), a.sums(t, ".")
	unlisted := without(present, recorded)
	seen := make(map[string]bool)
	for _, line := range lines(history) {
		if file := fileOf(line); line[0] == '+' && file != "" && !seen[file] {
			seen[file] = true
			recorded = append(recorded, line[1:])
		}
	}
	for _, sum := range append(unlisted, without(recorded, present)...) {
		problems = append(problems, fileOf(sum)+" was edited, added or removed after its release: undo that")
	}
	return sortedSet(problems)
}

func TestFrozenFilesAreUnchanged(t *testing.T) {
	a := archive("testdata")
	require.NotEmpty(t, a.releases(t))
	// Without git or a history, the checksums alone decide.
	history, _ := exec.CommandContext(t.Context(), "git", "log", "--reverse", "--format=", "--no-color", "-p", "--", a.path(sumsFile)).Output()
	report(t, a.edits(t, string(history)))
}

func TestChecksumsRejectBadInput(t *testing.T) {
	for name, edit := range map[string]func(archive){
		"edited":  func(a archive) { write(t, a.path("v1/api.txt"), "other") },
		"added":   func(a archive) { write(t, a.path("v1/more.txt"), "") },
		"removed": func(a archive) { os.RemoveAll(a.path("v1")) },
		"edited with its checksum": func(a archive) {
			write(t, a.path("v1/api.txt"), "other")
			write(t, a.path(sumsFile), "")
			a.appendSums(t, "v1")
		},
	} {
		a := archive(t.TempDir())
		write(t, a.path("v1/api.txt"), "fact")
		a.appendSums(t, "v1")
		write(t, a.path(next, "commands.txt"), "draft")
		history := "+++ b/SHA256SUMS\n+" + read(t, a.path(sumsFile))
		require.Empty(t, a.edits(t, history))
		edit(a)
		require.Len(t, a.edits(t, history), 1, name)
		require.Equal(t, name == "edited with its checksum", len(a.edits(t, "")) == 0, "%s, without a history", name)
	}
}
