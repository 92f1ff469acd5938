package released_test

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// functions are those that a scene may call. README.md describes them.
const functions = `
await() { until "$@" >/dev/null 2>&1; do [ $SECONDS -lt 60 ] || exit 99; sleep 0.05; done; }
hold() {
	local file=held.$((++holders))
	redlock run "$@" -- sh -c "touch $file; while [ -e $file ]; do sleep 0.05; done" >/dev/null &
	await test -e $file
}
redis() { local reply; { echo "${*:2}" >&3; read -r reply <&3; } 3<>"/dev/tcp/${1/://}" && [[ $reply != -* ]]; }
program() { local out; out=$(frozen -test.v -test.run "^Test$1\$" 2>&1) && [[ $out == *"--- PASS"* ]] || { echo "$out" >&2; false; }; }
trap 'rm -f held.*; wait' EXIT
trap 'kill $(jobs -p); exit 99' TERM
`

// shell runs lines in one folder, with none of the user's settings.
type shell struct {
	dir   string
	env   []string
	setup string // precedes each line
}

func (bin binaries) newShell(t *testing.T) *shell {
	t.Helper()
	_, err := exec.LookPath("bash")
	testmain.Need(t, err)
	return &shell{dir: t.TempDir(), env: []string{
		"PATH=" + string(bin) + string(os.PathListSeparator) + os.Getenv("PATH"), "TMPDIR=" + os.TempDir(), "TZ=UTC",
	}}
}

type result struct {
	code           int
	stdout, stderr string
}

func (r result) String() string { return fmt.Sprintf("exit code %d\n%s%s", r.code, r.stdout, r.stderr) }

func (s *shell) run(t *testing.T, line string) result {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	var stdout, stderr strings.Builder
	cmd := exec.CommandContext(ctx, "bash", "-c", functions+s.setup+line)
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = s.dir, s.env, &stdout, &stderr
	cmd.Cancel, cmd.WaitDelay = func() error { return cmd.Process.Signal(syscall.SIGTERM) }, 10*time.Second
	err := cmd.Run()
	require.NotNil(t, cmd.ProcessState, err)
	return result{cmd.ProcessState.ExitCode(), stdout.String(), stderr.String()}
}

// output returns what a line prints that has to succeed.
func (s *shell) output(t *testing.T, line string) string {
	t.Helper()
	got := s.run(t, line)
	require.Zero(t, got.code, "%s\n%s", line, got)
	return got.stdout
}

func (s *shell) path(file string) string { return filepath.Join(s.dir, file) }

var objectStart = regexp.MustCompile(`(?m)^{`)

// facts returns exit=CODE, and PATH:TYPE and PATH=VALUE for everything in the JSON that was printed. On stderr, which run
// and elect use, JSON stands among other lines, and its paths begin with "stderr".
func (r result) facts() []string {
	all := []string{fmt.Sprint("exit=", r.code)}
	for _, at := range objectStart.FindAllStringIndex(r.stderr, -1) {
		var value any
		if json.NewDecoder(strings.NewReader(r.stderr[at[0]:])).Decode(&value) == nil {
			all = append(all, jsonFacts("stderr", value)...)
		}
	}
	var printed []string
	for decoder := json.NewDecoder(strings.NewReader(r.stdout)); decoder.More(); {
		var value any
		if decoder.Decode(&value) != nil {
			return all // a script could not parse it either
		}
		printed = append(printed, jsonFacts("", value)...)
	}
	return append(all, printed...)
}

func jsonFacts(path string, value any) (all []string) {
	switch value := value.(type) {
	case map[string]any:
		for key, inner := range value {
			all = append(all, jsonFacts(strings.TrimPrefix(path+"."+key, "."), inner)...)
		}
		return append(all, path+":object")
	case []any:
		for _, inner := range value {
			all = append(all, jsonFacts(path+"[]", inner)...)
		}
		return append(all, path+":array")
	case float64:
		return []string{path + ":number", fmt.Sprintf("%s=%.16g", path, value)}
	case nil:
		return []string{path + ":null"}
	}
	text, _ := json.Marshal(value) //nolint:errchkjson // it was JSON a moment ago
	return []string{fmt.Sprintf("%s:%T", path, value), path + "=" + string(text)}
}

func TestResultsRejectBadInput(t *testing.T) {
	const good = `{"held": [{"name": "x", "ms": 5}], "new": true}`
	released := []string{"exit=0", `held[].name="x"`, "held[].ms:number"}
	require.Empty(t, missing(released, result{stdout: good}.facts()))
	for name, bad := range map[string]result{
		"another exit code": {code: 1, stdout: good},
		"on stderr":         {stderr: good},
		"followed by text":  {stdout: good + " done"},
		"renamed":           {stdout: `{"held": [{"Name": "x", "ms": 5}]}`},
		"moved":             {stdout: `{"held": [{"name": "x"}], "ms": 5}`},
		"another type":      {stdout: `{"held": [{"name": "x", "ms": "5"}]}`},
		"another value":     {stdout: `{"held": [{"name": "y", "ms": 5}]}`},
	} {
		require.NotEmpty(t, missing(released, bad.facts()), name)
	}
}
