package repo_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// These tests are about the scripts in .ci: what they run, and that a failure stops them.

// needNoRun are the targets of make that neither the gate nor the release check has to run.
var needNoRun = []string{
	"help", "image", // check nothing
	"up", "down", "release", // the tests of the manual run them
	"chaos", "release-check", // only run other targets
}

// script runs a command in dir, with a make that notes its arguments and then runs the shell command recipe.
func script(t *testing.T, dir, recipe string, command ...string) (makes []string, printed string, err error) {
	t.Helper()
	bin := t.TempDir()
	testmain.WriteProgram(t, filepath.Join(bin, "make"), "#!/bin/sh\necho \"$*\" >>"+bin+"/calls\n"+recipe+"\n")
	cmd := exec.CommandContext(t.Context(), "env", append([]string{"PATH=" + bin + ":" + os.Getenv("PATH"), "NIGHTLY=", "ONLY="}, command...)...)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	calls, _ := os.ReadFile(filepath.Join(bin, "calls"))
	return slices.Collect(strings.Lines(string(calls))), string(out), err
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func folderWithCI(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, ".ci"), 0o750); err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestEveryTargetThatChecksIsRun(t *testing.T) {
	calls, printed, err := script(t, ".", "true", "NIGHTLY=1", ".ci/release-check")
	if err != nil {
		t.Fatalf("%v\n%s", err, printed)
	}
	makefile := readFile(t, "Makefile")
	calls = append(calls, regexp.MustCompile(`(?m)^(check|nice .*) make .*`).FindAllString(readFile(t, ".ci/run"), -1)...)
	calls = append(calls, regexp.MustCompile(`(?m)^lint:[^#]*`).FindString(makefile))
	covered := append(strings.Fields(strings.Join(calls, " ")), needNoRun...)
	targets := regexp.MustCompile(`(?m)^([a-z-]+):.*## `).FindAllStringSubmatch(makefile, -1)
	if len(targets) == 0 {
		t.Fatal("the Makefile has no targets")
	}
	for _, target := range targets {
		if !slices.Contains(covered, target[1]) {
			t.Errorf("nothing runs make %s: add it to .ci/run or .ci/release-check", target[1])
		}
	}
}

func TestTheGatePassesOnlyIfItRunsToItsEnd(t *testing.T) {
	testmain.Long(t)
	// With these tools, which do nothing, the gate installs, starts and clones nothing.
	dir := folderWithCI(t)
	testmain.WriteProgram(t, filepath.Join(dir, ".ci", "run"), readFile(t, ".ci/run"))
	for _, tool := range []string{"apt-get", "docker", "git", "redis-server"} {
		testmain.WriteProgram(t, filepath.Join(dir, tool), "#!/bin/sh\n")
	}

	for _, targets := range []string{"", "release-check"} {
		for recipe, passes := range map[string]bool{
			"true": true, "false": false, "kill -TERM $PPID": false,
			`case "$*" in *lint | release-check) false ;; esac`: false, // only what runs in the background fails
		} {
			_, printed, err := script(t, dir, recipe, "sh", "-c", "PATH=$PWD:$PATH exec .ci/run "+targets)
			if (err == nil) != passes || strings.Contains(printed, "CI passed") != passes {
				t.Errorf(".ci/run %s, whose make does %q: %v\n%s", targets, recipe, err, printed)
			}
		}
	}
}

func TestAFailedPartFailsTheReleaseCheckAfterTheOthers(t *testing.T) {
	calls, printed, err := script(t, ".", `[ "$2" != campaigns ]`, ".ci/release-check", "campaigns", "servers")
	if err == nil || len(calls) != 2 || !strings.Contains(printed, "PARTS='campaigns'") {
		t.Errorf("%v after %q:\n%s", err, calls, printed)
	}
}

func TestAMisspeltPartChecksNothing(t *testing.T) {
	calls, printed, err := script(t, ".", "true", ".ci/release-check", "servers", "campaign")
	if err == nil || len(calls) != 0 || !strings.Contains(printed, "no part campaign") {
		t.Errorf("%v after %q:\n%s", err, calls, printed)
	}
}

func TestACallersSizeDoesNotShrinkTheReleaseCheck(t *testing.T) {
	_, printed, err := script(t, ".", `[ -z "$TEST_SIZE" ] && [ "$CI" = true ]`, "TEST_SIZE=quick", "CI=", ".ci/release-check", "campaigns")
	if err != nil {
		t.Errorf("%v\n%s", err, printed)
	}
}

// The scheduled workflow gives each run its own seeds. An argument of make would override them.
func TestANightlyCheckPlaysTheCallersSeeds(t *testing.T) {
	calls, printed, err := script(t, ".", `[ "$FIRSTSEED" = 70000 ]`, "NIGHTLY=1", "FIRSTSEED=70000", ".ci/release-check", "interleavings")
	if err != nil || len(calls) != 1 || strings.Contains(calls[0], "FIRSTSEED") {
		t.Errorf("%v after %q:\n%s", err, calls, printed)
	}
}

func TestOnlyWhatPassedTheReleaseCheckIsTagged(t *testing.T) {
	tag, err := filepath.Abs(".ci/tag")
	if err != nil {
		t.Fatal(err)
	}
	const commit = "git -c user.name=test -c user.email=test@example.org commit -q --allow-empty -m test"
	for recipe, says := range map[string]string{
		"echo a part fails; false": "a part fails\n",
		"echo edit >>file":         "nothing was tagged\n",
		commit:                     "nothing was tagged\n",
	} {
		dir := folderWithCI(t)
		testmain.WriteProgram(t, filepath.Join(dir, ".ci", "run"), "#!/bin/sh\necho the gate\n")

		calls, printed, err := script(t, dir, recipe, "sh", "-c", "git init -q && touch file && git add file && "+commit+` && exec "$0" v1.2.3`, tag)
		ranBoth := strings.HasPrefix(printed, "the gate\n") && slices.Equal(calls, []string{"release-check\n"})
		if err == nil || !strings.HasSuffix(printed, says) || !ranBoth {
			t.Errorf("%s: %v after %q:\n%s", recipe, err, calls, printed)
		}
	}
}
