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

	"github.com/alecthomas/kong"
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

// grammar is what can be said on the command line.
type grammar struct {
	Nodes       []string `help:"The Redis servers: host:port, or a URL. Separate them by commas, or repeat the flag. redis:// is a server, rediss:// one over TLS, unix:// a socket, redis+endpoint://host an address that fails over, redis+sentinel://h1,h2/name a Sentinel group, redis+cluster://h1,h2?votes=3 a Cluster." placeholder:"URL" sep:"none"`
	TTL         duration `help:"How long a lease lives without renewal, so how soon a crashed holder is noticed." default:"10s" placeholder:"10s"`
	MaxTTL      duration `help:"The longest TTL that any client uses. It must be alike for all clients." default:"10s" placeholder:"10s" name:"max-ttl"`
	Prefix      string   `help:"What stands before the name in a lock's key. It must be alike for all clients." default:"lock:" placeholder:"lock:"`
	NodeTimeout duration `help:"How long one server may take to answer. 0s stands for a tenth of the TTL, from 5ms to 250ms." default:"0s" placeholder:"D"`
	ListVersion int      `help:"The version of the list of servers. Each reconfigure adds one. It must be alike for all clients." default:"0" placeholder:"0"`
	BestEffort  bool     `help:"Count servers that may have forgotten their locks. Two may hold one name after a restart."`
	JSON        bool     `help:"Print JSON instead of text." name:"json"`

	ShowVersion versionFlag `help:"Print the version." name:"version"`

	Demo        demoCmd        `cmd:"" help:"Show a sale of few items to many buyers, without and with the lock, while nodes fail. It needs no server."`
	Run         runCmd         `cmd:"" help:"Run a command on one host at a time: redlock run NAME -- CMD…"`
	Elect       electCmd       `cmd:"" help:"Keep a command running on one host of many: redlock elect NAME -- CMD…"`
	Inspect     inspectCmd     `cmd:"" help:"Show the holder of a lock, node by node, and its waiters. Exit status: 0 held, 1 free, 69 unknown."`
	Ls          lsCmd          `cmd:"" help:"List the locks that are held or have waiters: the holder, since when, how many callers wait, and who is next. With --jobs, the jobs and their last runs."`
	History     historyCmd     `cmd:"" help:"Show the last runs of a job, and the ticks that it missed. Exit status: 0, or 1 if no run is recorded."`
	Top         topCmd         `cmd:"" help:"Show the locks live, those with most waiting callers first. q ends it. In a pipe it prints a line for each look."`
	Break       breakCmd       `cmd:"" help:"Take a name from the holder with the given token, and from no other."`
	Reset       resetCmd       `cmd:"" help:"End a job's period or a crash pause early. Exit status: 0 ended, 1 nothing to end, 75 the lock is held."`
	Init        initCmd        `cmd:"" help:"Prepare new servers, once, before anybody locks anything."`
	Reconfigure reconfigureCmd `cmd:"" help:"Move to another list of servers. Meanwhile nobody gets a new lease, for 12 seconds or more."`
	Check       checkCmd       `cmd:"" help:"Say what is wrong with each server, and what to do. Exit status: 0 all can vote, 1 not."`
	ACL         aclCmd         `cmd:"" name:"acl" help:"Print the command that makes a Redis user with the rights that the lock needs, and no others."`
	Bench       benchCmd       `cmd:"" help:"Measure how fast the lock is on your servers, with names of its own. Exit status: 0, or 1 if two held one name."`
	Version     versionCmd     `cmd:"" help:"Print the version, the commit and the version of Go."`
	Chaos       chaosCmd       `cmd:"" help:"Attack the lock, with keys of its own, and judge whether two ever held one name. Exit status: 0 as the profile wants, 1 not."`
}

// app is one invocation.
type app struct {
	ctx            context.Context //nolint:containedctx // an invocation is a call
	env            environment
	command        []string // what stands after "--"
	dashes         bool     // there was a "--"
	given          map[string]bool
	stdin          io.Reader
	stdout, stderr io.Writer
	out            *output   // what stdout is
	rawStderr      io.Writer // as it was given, for the child and the terminal
	flags          *grammar
	aside          *supervise.Aside // what stderr is beside a command, which nothing may hold up
	interrupt      int              // what an interrupt from the terminal ended: 0 nothing, else who is still to hear of it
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

// duration is a time.Duration that insists on its unit.
type duration time.Duration

// UnmarshalText reads a duration with a unit, as 300ms or 1m30s.
func (d *duration) UnmarshalText(text []byte) error {
	v, err := config.Duration(string(text))
	if err != nil {
		return err
	}
	*d = duration(v)
	return nil
}

// usageError is a mistake on the command line.
type usageError struct{ text string }

func (e *usageError) Error() string { return e.text }

// exitError carries an exit code that has been explained already.
type exitError int

func (e exitError) Error() string { return fmt.Sprintf("exit status %d", int(e)) }

// Run runs the command line and returns the exit code. args are without the
// program's name, environ as os.Environ gives it.
func Run(ctx context.Context, args, environ []string, stdin io.Reader, stdout, stderr io.Writer) (code int) {
	redis.SetLogger(noLog{})
	if chaos.ChildMain() || supervise.Watchdog(args, stdin, stdout, stderr) {
		return exitOK
	}
	if _, ok := stderr.(*os.File); !ok {
		stderr = &lockedWriter{w: stderr} // which a command and its notices share
	}
	out := &output{w: stdout}
	a := &app{
		ctx: ctx, env: newEnvironment(environ), stdin: stdin, stdout: out, out: out,
		stderr: &lockedWriter{w: stderr}, rawStderr: stderr, flags: &grammar{},
	}
	if i := beforeCommand(args); i >= 0 {
		// The command after it is nobody's business but the child's.
		args, a.command, a.dashes = args[:i], args[i+1:], true
		a.aside = supervise.NewAside(stderr)
		a.stderr = a.aside
		defer a.aside.Flush(lastWords) // what dieOfInterrupt did not wait for
	}
	defer func() {
		if p := recover(); p != nil {
			helped, ok := p.(exitError) // kong prints help, or we the version, and exits
			if !ok {
				panic(p)
			}
			code = a.written(int(helped))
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
		return a.exit(&usageError{fmt.Sprintf("%q is no valid UTF-8: it would be the same as others that are not; type it anew", args[i])})
	}
	parsed, err := parser.Parse(args)
	if err != nil {
		// A mistake after --json has not kept it from being read.
		a.flags.JSON = a.flags.JSON || slices.Contains(args, "--json")
		return a.exit(&usageError{a.env.blame(hide(err.Error(), args), args) + a.beforeDashes(args) + "; see redlock --help"})
	}
	a.given = given(parsed)
	a.defaults()
	if a.live() {
		line := &statusLine{w: a.stderr}
		a.stderr, a.ctx = line, withProgress(a.ctx, line.show)
	}
	a.warnOfPasswords(args)
	for _, text := range a.env.misspelt(parsed.Model) {
		fmt.Fprintln(a.stderr, "redlock: warning:", text)
	}
	code = a.written(a.exit(parsed.Run()))
	a.dieOfInterrupt()
	return code
}

// defaults sees to it that a default breaks no rule.
func (a *app) defaults() {
	if !a.given["ttl"] && a.env[config.Name("ttl")] == "" {
		a.flags.TTL = min(a.flags.TTL, a.flags.MaxTTL)
	}
}

// beforeDashes is for who left out the dashes before a command.
func (a *app) beforeDashes(args []string) string {
	if a.dashes || !slices.Contains(args, "run") && !slices.Contains(args, "elect") {
		return ""
	}
	return "; the command to run stands after --, as in NAME -- CMD ARG…"
}

// lastWords is how long the end of run and elect may wait for a reader that stands still. The reader is
// that of the standard error, and no node.
const lastWords = 300 * time.Millisecond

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

// parser reads the command line into the flags.
func (a *app) parser() (*kong.Kong, error) {
	return kong.New(a.flags,
		kong.Name("redlock"),
		kong.Description("A lock for programs on several hosts: one of them at a time holds a name. "+
			"It works while most of the Redis servers do.\n\n"+
			"Begin with: redlock demo\n\n"+
			"Each flag has a variable: --nodes is REDLOCK_NODES. "+
			"Keep passwords off the command line: put them into a file, and its name into REDLOCK_PASSWORD_FILE, "+
			"or for sentinels into REDLOCK_SENTINEL_PASSWORD_FILE. "+
			"REDLOCK_PASSWORD and REDLOCK_SENTINEL_PASSWORD hold the password itself; the file comes first."),
		kong.UsageOnError(), kong.ConfigureHelp(kong.HelpOptions{Compact: true}),
		kong.Writers(a.stdout, a.stderr), kong.Exit(func(c int) { panic(exitError(c)) }),
		kong.Resolvers(a.env), kong.Bind(a),
	)
}

// noLog keeps go-redis from writing lines of its own: what fails is told as an
// error, once.
type noLog struct{}

// Printf is for go-redis.
func (noLog) Printf(context.Context, string, ...any) {}
