package released_test

import (
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const sumsFile = "SHA256SUMS" // has the releases in their order

// archive is a folder that has the stored data of each release, its checksums, and what the latest manual shows.
type archive string

const testdata archive = "testdata"

func (a archive) path(parts ...string) string {
	return filepath.Join(string(a), filepath.Join(parts...))
}

func (a archive) glob(t *testing.T, parts ...string) []string {
	t.Helper()
	paths, err := filepath.Glob(a.path(parts...))
	require.NoError(t, err)
	return paths
}

func (a archive) lines(t *testing.T, file string) []string {
	t.Helper()
	return lines(read(t, a.path(file)))
}

func (a archive) releases(t *testing.T) (names []string) {
	t.Helper()
	for _, sum := range a.lines(t, sumsFile) {
		name, _, _ := strings.Cut(fileOf(sum), "/")
		names = append(names, name)
	}
	return slices.Compact(names)
}

func fileOf(sum string) string {
	_, file, _ := strings.Cut(sum, "  ")
	return file
}

// sums returns what sha256sum prints for the stored data of the releases that match a pattern.
func (a archive) sums(t *testing.T, releases string) (all []string) {
	t.Helper()
	for _, path := range a.glob(t, releases, "data", "[^.]*") {
		file, err := filepath.Rel(a.path(), path)
		require.NoError(t, err)
		all = append(all, fmt.Sprintf("%x  %s", sha256.Sum256([]byte(read(t, path))), filepath.ToSlash(file)))
	}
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
	recorded, present := a.lines(t, sumsFile), a.sums(t, "*")
	unlisted := without(present, recorded)
	seen := make(map[string]bool)
	for _, line := range lines(history) {
		if file := fileOf(line); line[0] == '+' && strings.Contains(file, "/data/") && !seen[file] {
			seen[file] = true
			recorded = append(recorded, line[1:])
		}
	}
	for _, sum := range append(unlisted, without(recorded, present)...) {
		problems = append(problems, fileOf(sum)+" was edited, added or removed after its release: undo that")
	}
	return sortedSet(problems)
}

func TestStoredDataIsUnchanged(t *testing.T) {
	a := testdata
	require.NotEmpty(t, a.releases(t))
	// Without git or a history, the checksums alone decide.
	history, _ := exec.CommandContext(t.Context(), "git", "log", "--reverse", "--format=", "--no-color", "-p", "--", a.path(sumsFile)).Output()
	report(t, a.edits(t, string(history)))
}

func TestChecksumsRejectBadInput(t *testing.T) {
	for name, edit := range map[string]func(archive){
		"edited":  func(a archive) { write(t, a.path("v1/data/a.txt"), "other") },
		"added":   func(a archive) { write(t, a.path("v1/data/more.txt"), "") },
		"removed": func(a archive) { os.RemoveAll(a.path("v1")) },
		"edited with its checksum": func(a archive) {
			write(t, a.path("v1/data/a.txt"), "other")
			write(t, a.path(sumsFile), "")
			a.appendSums(t, "v1")
		},
	} {
		a := archive(t.TempDir())
		write(t, a.path("v1/data/a.txt"), "fact")
		a.appendSums(t, "v1")
		write(t, a.path(commandsFile), "editable")
		history := "+++ b/SHA256SUMS\n+" + read(t, a.path(sumsFile))
		require.Empty(t, a.edits(t, history))
		edit(a)
		require.Len(t, a.edits(t, history), 1, name)
		require.Equal(t, name == "edited with its checksum", len(a.edits(t, "")) == 0, "%s, without a history", name)
	}
}
