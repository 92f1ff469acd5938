package released_test

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/testing/releases"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// The files of an archive that hold what the latest release's manual shows.
const (
	manualPackage = "manual"
	commandsFile  = "manual/commands.txt"
	flagsFile     = "manual/flags.txt"
	namesFile     = "manual/names.txt"
	examplesPatch = "manual/examples.patch"
)

func TestManual_Calls(t *testing.T) {
	testmain.Long(t)
	watchSources(t)
	goCommand(t, ".", "test", "-vet=off", "-count=1", "-skip=^TestScene", "./"+testdata.path(manualPackage))
}

func TestManual_Commands(t *testing.T) {
	testmain.Long(t)
	bin := build(t, manualPackage)
	tests := make(map[string]func(*testing.T))
	for name, s := range testdata.scenes(t, commandsFile) {
		tests[name] = func(t *testing.T) {
			sh, _ := bin.start(t, s)
			report(t, s.play(t, sh))
		}
	}
	together(t, tests)
}

var (
	helpCommands = regexp.MustCompile(`(?m)^Commands:\n((?: .*\n)+)`)
	helpCommand  = regexp.MustCompile(`(?m)^  (\w+)`)
	helpFlag     = regexp.MustCompile(`(?m)^  (?:(-\w), |    )(--\S+)`)
)

// listFlags returns the commands, and the flags as the help shows them: with their default or the kind of their value.
func listFlags(t *testing.T, sh *shell) (all []string) {
	t.Helper()
	add := func(command, help string) {
		all = append(all, command)
		for _, m := range helpFlag.FindAllStringSubmatch(help, -1) {
			all = append(all, strings.TrimSpace(command+" "+m[2]+" "+m[1]))
		}
	}

	help := sh.output(t, "redlock help")
	add("redlock", help)
	for _, command := range matches(helpCommand, strings.Join(matches(helpCommands, help), "")) {
		own, _, _ := strings.Cut(sh.output(t, "redlock help "+command), "\nGlobal flags:")
		add("redlock "+command, own)
	}
	return sortedSet(all)
}

// typedFlag matches a flag that takes no value, a number or a duration. Any text is valid for the others, so the scenes test
// their variables.
var typedFlag = regexp.MustCompile(`^redlock ?(\w*) --([\w-]+)(?:=(?:[DNS]|\d\S*))?(?: -\w)?$`)

func TestManual_Flags(t *testing.T) {
	testmain.Long(t)
	sh, shown := build(t, manualPackage).newShell(t), testdata.lines(t, flagsFile)
	require.NotEmpty(t, shown)
	report(t, missing(shown, listFlags(t, sh)))

	for _, flag := range shown {
		m := typedFlag.FindStringSubmatch(flag)
		if m == nil || m[2] == "help" || m[2] == "version" {
			continue
		}

		variable := "REDLOCK_" + strings.ToUpper(strings.ReplaceAll(m[2], "-", "_"))
		got := sh.run(t, variable+"=nonsense redlock "+cmp.Or(m[1], "check"))
		isNamed := strings.Contains(got.stderr, variable) || strings.Contains(got.stderr, "--"+m[2])
		if got.code == 0 || !isNamed {
			t.Errorf("%s no longer reads %s. An invalid value gives %s", flag, variable, got)
		}
	}
}

func TestManual_HasAStepForEveryCommand(t *testing.T) {
	steps := strings.Join(testdata.lines(t, commandsFile), " ") + " "
	for _, command := range testdata.lines(t, flagsFile) {
		if !strings.Contains(command, " --") {
			require.Contains(t, steps, command+" ", "add a step to %s", commandsFile)
		}
	}
}

// The release's examples run against today's code, and its example programs compile.
func TestManual_Examples(t *testing.T) {
	testmain.Long(t)
	watchSources(t)
	tree := releases.Unpack(t)
	if read(t, testdata.path(examplesPatch)) != "" {
		out, err := exec.CommandContext(t.Context(), "git", "-C", tree, "apply", absolute(t, testdata.path(examplesPatch))).CombinedOutput()
		require.NoError(t, err, "%s", out)
	}

	examples := listExamples(t, tree)
	require.Contains(t, examples, ".")
	require.Contains(t, examples, "examples/first")
	for dir, files := range examples {
		t.Run(dir, func(t *testing.T) {
			// Files that are named on the command line get their imports from the module in which go runs.
			if strings.HasSuffix(files[0], "_test.go") {
				goCommand(t, filepath.Join(checkout, dir), "test", append([]string{"-vet=off", "-count=1", "-run=^Example"}, files...)...)
			} else {
				goCommand(t, filepath.Join(checkout, dir), "build", append([]string{"-o", os.DevNull}, files...)...)
			}
		})
	}
}

// listExamples returns the Go files of a tree's examples, by folder. It leaves out a folder whose examples need an internal
// package, which may change, and the modules under test/, which nobody imports.
func listExamples(t *testing.T, tree string) map[string][]string {
	t.Helper()
	all := make(map[string][]string)
	for _, file := range filesIn(t, tree) {
		dir, name := filepath.Dir(file), filepath.Base(file)
		isExample, _ := filepath.Match("example*_test.go", name)
		isExample = isExample && !private.MatchString(dir)
		isProgram := strings.HasPrefix(file, "examples/") && filepath.Ext(name) == ".go" && !strings.HasSuffix(name, "_test.go")
		if isExample || isProgram {
			all[dir] = append(all[dir], filepath.Join(tree, file))
		}
	}

	for dir, files := range all {
		if slices.ContainsFunc(files, func(file string) bool { return strings.Contains(read(t, file), `"`+library+"/internal/") }) {
			delete(all, dir)
		}
	}
	delete(all, "plugs/asynqlock") // its examples get their server from an internal package, through a helper in another file
	return all
}
