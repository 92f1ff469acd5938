package cli

import (
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/redlock-go/redlock/internal/chaos"
	"github.com/redlock-go/redlock/internal/core/config"
)

// grammar declares the global flags and the commands for kong. The first sentence of a command's help is its line in
// the list of commands; its examples are in cmd_help_examples.go.
type grammar struct {
	Nodes       []string  `help:"The Redis servers, as host:port or URLs. Separate them with commas, or repeat the flag. The URLs are redis://host, rediss://host (TLS), unix:///path, redis+endpoint://host (a managed primary that hides its replicas), redis+sentinel://h1,h2/name (Sentinel) and redis+cluster://h1,h2?votes=3 (Cluster)." placeholder:"URL" sep:"none"`
	TTL         duration  `help:"How long a lock lasts without renewal. The lock of a crashed holder is free after this time. The TTL may exceed the max TTL." default:"10s" placeholder:"10s"`
	MaxTTL      duration  `help:"The longest time for which a holder goes on without a renewal, whatever its TTL. A server that has lost its data is in quarantine, and does not vote, for a little longer than this. All clients need the same value." default:"10s" placeholder:"10s" name:"max-ttl"`
	Prefix      string    `help:"The prefix of the locks' keys. All clients need the same value." default:"lock:" placeholder:"lock:"`
	NodeTimeout duration  `help:"How long one server may take to answer. By default 250ms, or a tenth of the TTL or the max TTL if that is less (at least 5ms)." default:"0s" placeholder:"D"`
	QuorumWait  *duration `help:"How long to go on while too few servers vote, as after a restart, even if --wait is over. 0s gives up at once. A release also waits this long. With default settings, 90s covers a restart or a failover, also under Sentinel." placeholder:"D"`
	ListVersion int       `help:"The version of the server list. Raise it by one with each reconfigure. All clients need the same value." default:"0" placeholder:"0"`
	CacheMode   bool      `help:"Keep locks safe from eviction, on servers that are also a cache. All clients need the same value."`
	BestEffort  bool      `help:"Count the votes of servers that may have lost their locks. After a restart, two clients may then hold the same lock."`
	TestMode    bool      `help:"For tests: new, restarted and flushed servers grant locks immediately. Servers of a real deployment are refused." name:"unsafe-test-mode"`
	JSON        bool      `help:"Print JSON instead of text." name:"json"`

	ShowVersion versionFlag `help:"Print the version." name:"version"`

	Demo        demoCmd        `cmd:"" help:"Simulate a sale with and without the lock, while nodes fail. Many buyers compete for a few items. No server is needed."`
	Run         runCmd         `cmd:"" help:"Run a command under a lock, on one host at a time. The lease is renewed while the command runs, and the command is stopped if the lease is lost. redlock exits with the command's exit code. The --exit flags list the codes for a command that did not run to its end."`
	Elect       electCmd       `cmd:"" help:"Keep a command running on one of many hosts (leader election). The other hosts wait, and one of them takes over when the leader exits."`
	Inspect     inspectCmd     `cmd:"" help:"Show a lock's holder, its state on each node, and its waiters. Exit code: 0 held, 1 free, 69 unknown."`
	Ls          lsCmd          `cmd:"" help:"List the locks that are held or have waiters. A holder or waiter is shown if a majority of the nodes knows it. The column WAITING counts the waiting callers, and has a + if a lock has more than 1000. Without a quorum the list may be incomplete, and the exit code is 69. Names and labels are shortened to fit a terminal, but not in a pipe."`
	History     historyCmd     `cmd:"" help:"Show a job's recent runs and missed ticks. Exit code: 0 runs are shown, 1 no run is recorded, 69 no quorum."`
	Top         topCmd         `cmd:"" help:"Watch the locks live, the most contended first. Press q to quit. In a pipe it prints one line per poll, which names the first ten locks."`
	Break       breakCmd       `cmd:"" help:"Force the release of a lock, given its holder's token. A later holder is not affected, unless the token was handed over to it: up to nine callers of one Go process share a token, if each but the last holds the lock for at most a second. A holder that uses another lock library is not notified. A key without a token, such as Redisson's hash, is never deleted. Exit code: 0 released, 1 not held, 75 held with another token."`
	Reset       resetCmd       `cmd:"" help:"End a job's period or a crash pause early, and forget its time zone. Exit code: 0 ended, 1 nothing to end, 75 the lock is held."`
	Init        initCmd        `cmd:"" help:"Prepare the servers, and wait until they grant locks. It writes a seal to each: a key whose absence later shows that the server has lost its data."`
	Reconfigure reconfigureCmd `cmd:"" help:"Move to another list of servers. No lock is granted during the move, which takes 12 seconds or more."`
	Check       checkCmd       `cmd:"" help:"Check each server, and explain how to fix its problems. Without --max-ttl it reads the max TTL from the servers' seals. A finding that begins with 'not checked' names a check that could not be made. The last line says whether locks are granted now, and how many more nodes may fail. Scripts should use --json. Exit code: 0 if all servers can vote, otherwise 1."`
	ACL         aclCmd         `cmd:"" name:"acl" help:"Print the ACL SETUSER command for the lock's Redis user. The user gets only the permissions that the lock needs."`
	Bench       benchCmd       `cmd:"" help:"Measure the lock's latency and throughput on your servers. It uses its own lock names. It puts load only on servers that you give with --nodes, and ignores REDLOCK_NODES. Exit code: 1 if two callers held the same lock, otherwise 0."`
	Chaos       chaosCmd       `cmd:"" help:"Inject faults, and check that no lock ever has two holders. It first plays scenarios, each of which aims one fault at one holder, and then injects random faults. It tests its own client or your program, and uses its own keys. By default the TTL and the max TTL are 10s in scenarios, and 1s under random faults. Exit code: 0 if the result is what --profile expects, and 1 if it is not, or if too little happened to tell."`
	Version     versionCmd     `cmd:"" variable:"json" help:"Print the version, the commit and the Go version."`
	Completion  completionCmd  `cmd:"" variable:"" help:"Print the completion script for bash, zsh or fish. It completes commands and flags, but not lock names. The .deb package installs it."`
	Man         manCmd         `cmd:"" variable:"" help:"Print the man page. The .deb package installs it. To install it and the completion scripts from a release archive, run: sudo tar -C /usr/local -xzf FILE share"`
	Help        helpCmd        `cmd:"" variable:"" help:"Show a command's help, with examples."`
}

// parser returns a kong parser that fills in a.flags.
func (a *app) parser() (*kong.Kong, error) {
	return kong.New(a.flags,
		kong.Name("redlock"),
		kong.Description("A distributed lock on Redis. One process at a time holds a lock, across all hosts. "+
			"The algorithm is Redlock, which works while a quorum (a majority) of the servers is up."),
		kong.Writers(a.out, a.stderr), // help is our own text, and needs no escaping
		// Run recovers this panic, and returns its exit code.
		kong.Help(printHelp), kong.Exit(func(c int) { panic(exitError(c)) }),
		kong.Vars{"scenarios": strings.Join(chaos.ScenarioChoices(), ", ")},
		kong.Resolvers(kong.ResolverFunc(a.resolve)), kong.Bind(a),
	)
}

// resolve returns the value of a flag's environment variable to kong. A command with the tag "variable" reads only the
// variable that the tag names, if any, so that help and version work even when another variable is invalid.
func (a *app) resolve(ctx *kong.Context, path *kong.Path, flag *kong.Flag) (any, error) {
	if command := ctx.Selected(); command != nil && command.Tag.Has("variable") && command.Tag.Get("variable") != flag.Name {
		return nil, nil //nolint:nilnil // to kong, this means no value
	}
	if flag.Name == config.Prefix && a.ignoresPrefix(ctx) {
		return nil, nil //nolint:nilnil // as above
	}
	return a.env.Resolve(ctx, path, flag)
}

// ignoresPrefix reports whether the command needs no prefix of the user, so that a doubtful variable is no reason to refuse it.
func (a *app) ignoresPrefix(ctx *kong.Context) bool {
	switch ctx.Command() {
	case "demo":
		return true
	case "acl": // the rules of a sentinel name no keys; the value counts, since --sentinel=false asks for those of a server
		return slices.ContainsFunc(ctx.Flags(), func(f *kong.Flag) bool { return f.Name == "sentinel" && ctx.FlagValue(f) == true })
	case "bench":
		return given(ctx)["self-hosted"]
	case "chaos": // only a user's program on self-hosted servers gets the user's prefix
		return len(a.command) == 0 || given(ctx)["nodes"]
	}
	return false
}
