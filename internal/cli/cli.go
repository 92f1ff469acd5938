package cli

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/chaos/builtin"
	"github.com/redlock-go/redlock/internal/cli/supervise"
	"github.com/redlock-go/redlock/internal/core/config"
	"github.com/redlock-go/redlock/internal/core/diag"
)

// This file is the entry point. It sets up the streams, parses the command line, and calls the subcommand.

// Exit codes, following sysexits.h where it has one. run has flags to change exitNoQuorum, exitLost, exitHeld and
// exitConfig, so that they need not collide with the exit codes of its command.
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

// app is the state of one invocation of the command.
type app struct {
	ctx            context.Context //nolint:containedctx // an app lives for one call of Run
	env            environment
	passwords      *config.Passwords // those of env; nil until they have been read
	command        []string          // the arguments after "--"
	dashes         bool              // the command line has a "--"
	given          map[string]bool   // the flags that are on the command line
	stdin          io.Reader
	stdout, stderr io.Writer // lineWriters, for all text
	out            *output   // the stream under stdout, for JSON and the child
	errs           io.Writer // the stream under stderr, for JSON and progress lines
	rawStderr      io.Writer // the stream passed to Run, for the child and for terminal checks
	flags          *grammar
	asyncStderr    *supervise.AsyncWriter // the stream under stderr in run and elect, which must never block on output
	interrupt      int                    // groupInterrupted or commandInterrupted if SIGINT ended the work, else 0
	finalError     bytes.Buffer           // what exit prints on stderr, after the Lockers are closed
	prefix         prefixWatch
}

// lockedWriter serializes writes, so that the log and the child can share a stream.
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

// exitError carries an exit code for which nothing more has to be printed.
type exitError int

func (e exitError) Error() string { return fmt.Sprintf("exit code %d", int(e)) }

// silenceRedis turns off the log of go-redis, once: before 9.23 its logger is a variable without a lock.
var silenceRedis = sync.OnceFunc(func() { redis.SetLogger(noLog{}) })

// Run runs a command line and returns its exit code. args excludes the program's name, and environ has the form that
// os.Environ returns.
func Run(ctx context.Context, args, environ []string, stdin io.Reader, stdout, stderr io.Writer) (code int) {
	silenceRedis()
	diag.AdviseCommand()

	// chaos, run and elect start this binary again, as a client or as the watchdog.
	if builtin.Main() || supervise.Watchdog(args) {
		return exitOK
	}

	// The child inherits a file directly. Any other writer is fed by a goroutine, which would race with our notices.
	if _, ok := stderr.(*os.File); !ok {
		stderr = &lockedWriter{w: stderr}
	}
	out := &output{w: stdout}
	a := &app{ctx: ctx, env: newEnvironment(environ), stdin: stdin, out: out, rawStderr: stderr, flags: &grammar{}}
	a.stdout = lineWriter{afterPrefixWarning{a, out}}
	a.setStderr(&lockedWriter{w: stderr})

	if asksToComplete(args) {
		return a.exit(a.complete(args))
	}

	if i := beforeCommand(args); i >= 0 {
		// The arguments after "--" belong to the child, and are not parsed.
		a.command = args[i+1:]
		a.dashes = true
		args = args[:i]
	}
	if a.dashes && runsJob(args) {
		// A stalled reader of the standard error must not delay the code that stops the command in time.
		a.asyncStderr = supervise.NewAsyncWriter(stderr)
		a.setStderr(a.asyncStderr)
		defer a.asyncStderr.Flush(flushTimeout) // unless dieOfInterrupt has flushed everything already
	}

	// After --help or --version kong expects the process to exit. Its exit hook panics with the code, so that Run can
	// return instead.
	defer func() {
		if p := recover(); p != nil {
			exit, ok := p.(exitError)
			if !ok {
				panic(p)
			}
			code = a.checkOutput(int(exit))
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

	// kong would replace invalid bytes, so two different names could become the same lock.
	if i := slices.IndexFunc(args, func(arg string) bool { return !utf8.ValidString(arg) }); i >= 0 {
		return a.exit(&usageError{fmt.Sprintf("%q is not valid UTF-8, so it could not be told apart from other invalid text; retype it. "+
			"To give inspect, break, ls or top such a name, write --quoted %s", args[i], shellWord(strconv.Quote(args[i])))})
	}

	parsed, err := parser.Parse(args)
	if err != nil {
		// Parsing failed, so look for --json by hand: the error has to be printed as JSON, too.
		a.flags.JSON = a.flags.JSON || slices.Contains(args, "--json")
		return a.exit(&usageError{a.env.nameVariable(hidePasswords(err.Error(), args), args) + a.dashesHint(args, err) + "; see redlock --help"})
	}
	if err := a.env.refuseTypos(parsed); err != nil {
		return a.exit(err)
	}
	a.given = given(parsed)
	a.adjustDefaults()

	if a.isInteractive() {
		line := &statusLine{w: a.errs}
		a.setStderr(line)
		a.ctx = withProgress(a.ctx, line.show)
	}

	a.warnOfPasswords(args)
	if a.flags.TestMode {
		fmt.Fprintln(a.stderr, "redlock: warning:", config.TestModeWarning)
	}

	err = parsed.Run()
	a.warnOfPrefix() // the command may have printed only JSON, or nothing
	code = a.checkOutput(a.exit(err))
	a.dieOfInterrupt()
	return code
}

// setStderr sends errors, notices and the log to w.
func (a *app) setStderr(w io.Writer) {
	a.stderr = lineWriter{afterPrefixWarning{a, w}}
	a.errs = w
}

// adjustDefaults lowers the default TTL to the max TTL, so that a short --max-ttl alone also frees a crashed holder's
// lock sooner.
func (a *app) adjustDefaults() {
	if !a.given["ttl"] && a.env[config.Name("ttl")] == "" {
		a.flags.TTL = min(a.flags.TTL, a.flags.MaxTTL)
	}
}

// validity returns how long a lease lasts after a renewal, and the flag that limits it.
func (a *app) validity() (d time.Duration, flag string) {
	followsMaxTTL := a.flags.TTL == a.flags.MaxTTL && a.isSet("max-ttl") && !a.isSet("ttl") // see adjustDefaults
	if a.flags.TTL > a.flags.MaxTTL || followsMaxTTL {
		return time.Duration(a.flags.MaxTTL), "--max-ttl"
	}
	return time.Duration(a.flags.TTL), "--ttl"
}

// dashesHint returns advice for a run, elect or chaos that may lack the "--" before its command, and otherwise "".
func (a *app) dashesHint(args []string, err error) string {
	switch {
	case a.dashes:
		return ""
	case runsJob(args):
		return "; the command to run goes after --, as in NAME -- CMD ARG…"
	case slices.Contains(args, "chaos") && strings.Contains(err.Error(), "unexpected argument"):
		return "; the program to test goes after --, as in chaos -- PROGRAM ARG…"
	}
	return ""
}

// flushTimeout is how long run and elect wait at exit for a stalled reader of the standard error. It limits no request
// to a node.
const flushTimeout = 300 * time.Millisecond

// runsJob reports whether the arguments are of run or elect, whose command shares our standard output.
func runsJob(args []string) bool {
	return slices.Contains(args, "run") || slices.Contains(args, "elect")
}

// beforeCommand returns the index of the "--" that precedes the command of run, elect or chaos, or -1. An earlier "--" may
// protect a lock name that begins with a dash, as in: run -- -x -- CMD.
func beforeCommand(args []string) int {
	i := slices.Index(args, "--")
	if i < 0 {
		return -1
	}
	if !runsJob(args[:i]) && !slices.Contains(args[:i], "chaos") {
		return -1
	}

	rest := args[i+1:]
	hasSecondDashes := len(rest) > 1 && rest[1] == "--"
	if hasSecondDashes && strings.HasPrefix(rest[0], "-") && rest[0] != "--" {
		return i + 2
	}
	return i
}

// noLog discards go-redis's own log. Failures are reported once, as errors.
type noLog struct{}

// Printf implements go-redis's logger.
func (noLog) Printf(context.Context, string, ...any) {}
