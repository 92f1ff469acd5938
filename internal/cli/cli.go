package cli

import (
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/chaos"
	"github.com/redlock-go/redlock/internal/cli/supervise"
	"github.com/redlock-go/redlock/internal/core/config"
)

// Exit codes, after sysexits.h where there is one. run moves the middle four by
// flags, so that they do not collide with those of its command.
const (
	exitOK       = 0
	exitFailed   = 1
	exitUsage    = 64
	exitNoQuorum = 69
	exitLost     = 70
	exitHeld     = 75
	exitConfig   = 78
	exitSignal   = 128 // plus the signal's number
)

// app is one invocation.
type app struct {
	ctx            context.Context //nolint:containedctx // an invocation is a call
	env            environment
	command        []string // what stands after "--"
	dashes         bool     // there was a "--"
	given          map[string]bool
	stdin          io.Reader
	stdout, stderr io.Writer // lineWriters, for all text
	out            *output   // what stands behind stdout, for JSON and the child
	errs           io.Writer // what stands behind stderr, for JSON and lines of progress
	rawStderr      io.Writer // as it was given, for the child and the terminal
	flags          *grammar
	asyncStderr    *supervise.AsyncWriter // what stderr is beside a command, which nothing may hold up
	interrupt      int                    // what an interrupt from the terminal ended: 0 nothing, else who is still to hear of it
}

// lockedWriter lets the log and the command write to one stream.
type lockedWriter struct {
	mu sync.Mutex
	w  io.Writer
}

func (l *lockedWriter) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.w.Write(p)
}

// usageError is a mistake on the command line.
type usageError struct{ text string }

func (e *usageError) Error() string { return e.text }

// exitError carries an exit code that has been explained already.
type exitError int

func (e exitError) Error() string { return fmt.Sprintf("exit code %d", int(e)) }

// Run runs the command line and returns the exit code. args are without the
// program's name, environ as os.Environ gives it.
func Run(ctx context.Context, args, environ []string, stdin io.Reader, stdout, stderr io.Writer) (code int) {
	redis.SetLogger(noLog{})
	if chaos.ChildMain() || supervise.Watchdog(args) {
		return exitOK
	}
	if _, ok := stderr.(*os.File); !ok {
		stderr = &lockedWriter{w: stderr} // which a command and its notices share
	}
	out := &output{w: stdout}
	a := &app{
		ctx: ctx, env: newEnvironment(environ), stdin: stdin, stdout: lineWriter{out}, out: out,
		rawStderr: stderr, flags: &grammar{},
	}
	a.setStderr(&lockedWriter{w: stderr})
	if asksToComplete(args) {
		return a.exit(a.complete(args))
	}
	if i := beforeCommand(args); i >= 0 {
		// The command after it is nobody's business but the child's.
		args, a.command, a.dashes = args[:i], args[i+1:], true
		a.asyncStderr = supervise.NewAsyncWriter(stderr)
		a.setStderr(a.asyncStderr)
		defer a.asyncStderr.Flush(flushTimeout) // what dieOfInterrupt did not wait for
	}
	defer func() {
		if p := recover(); p != nil {
			helped, ok := p.(exitError) // kong prints help, or we the version, and exits
			if !ok {
				panic(p)
			}
			code = a.checkOutput(int(helped))
		}
	}()
	parser, err := a.parser()
	if err != nil {
		fmt.Fprintln(a.stderr, "redlock:", err)
		return exitConfig
	}
	if len(args) == 0 && !a.dashes {
		args = []string{"--help"}
	}
	if i := slices.IndexFunc(args, func(arg string) bool { return !utf8.ValidString(arg) }); i >= 0 {
		return a.exit(&usageError{fmt.Sprintf("%q is not valid UTF-8, so it could not be told apart from other invalid text; retype it", args[i])})
	}
	parsed, err := parser.Parse(args)
	if err != nil {
		// A mistake after --json has not kept it from being read.
		a.flags.JSON = a.flags.JSON || slices.Contains(args, "--json")
		return a.exit(&usageError{a.env.nameVariable(hidePasswords(err.Error(), args), args) + a.dashesHint(args) + "; see redlock --help"})
	}
	a.given = given(parsed)
	a.adjustDefaults()
	if a.isInteractive() {
		line := &statusLine{w: a.errs}
		a.setStderr(line)
		a.ctx = withProgress(a.ctx, line.show)
	}
	a.warnOfPasswords(args)
	for _, text := range a.env.misspelt(parsed.Model) {
		fmt.Fprintln(a.stderr, "redlock: warning:", text)
	}
	if a.flags.TestMode {
		fmt.Fprintln(a.stderr, "redlock: warning:", config.TestModeWarning)
	}
	code = a.checkOutput(a.exit(parsed.Run()))
	a.dieOfInterrupt()
	return code
}

// setStderr sends errors, notices and the log to w.
func (a *app) setStderr(w io.Writer) { a.stderr, a.errs = lineWriter{w}, w }

// adjustDefaults sees to it that a default breaks no rule.
func (a *app) adjustDefaults() {
	if !a.given["ttl"] && a.env[config.Name("ttl")] == "" {
		a.flags.TTL = min(a.flags.TTL, a.flags.MaxTTL)
	}
}

// dashesHint is for who left out the dashes before a command.
func (a *app) dashesHint(args []string) string {
	if a.dashes || !slices.Contains(args, "run") && !slices.Contains(args, "elect") {
		return ""
	}
	return "; the command to run goes after --, as in NAME -- CMD ARG…"
}

// flushTimeout is how long the end of run and elect may wait for a reader that stands still. The reader is
// that of the standard error, and no node.
const flushTimeout = 300 * time.Millisecond

// beforeCommand is where the "--" stands that begins the command of run and elect; -1 for
// none. One may stand before a name that begins with a dash, too: run -- -x -- CMD.
func beforeCommand(args []string) int {
	i := slices.Index(args, "--")
	if i < 0 || !slices.Contains(args[:i], "run") && !slices.Contains(args[:i], "elect") {
		return -1
	}
	if rest := args[i+1:]; len(rest) > 1 && strings.HasPrefix(rest[0], "-") && rest[0] != "--" && rest[1] == "--" {
		return i + 2
	}
	return i
}

// noLog keeps go-redis from writing lines of its own: what fails is told as an
// error, once.
type noLog struct{}

// Printf is for go-redis.
func (noLog) Printf(context.Context, string, ...any) {}
