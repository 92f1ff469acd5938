package cli

import (
	"github.com/alecthomas/kong"
)

// grammar is what can be said on the command line. The first sentence of a command's help is its line in the
// list of commands; its examples are in examples.go.
type grammar struct {
	Nodes       []string `help:"The Redis servers: host:port, or a URL. Separate them by commas, or repeat the flag. redis:// is a server, rediss:// one over TLS, unix:// a socket, redis+endpoint://host an address that fails over, redis+sentinel://h1,h2/name a Sentinel group, redis+cluster://h1,h2?votes=3 a Cluster." placeholder:"URL" sep:"none"`
	TTL         duration `help:"How long a lease lives without renewal, so how soon a crashed holder is noticed." default:"10s" placeholder:"10s"`
	MaxTTL      duration `help:"The longest TTL that any client uses. It must be the same for all clients." default:"10s" placeholder:"10s" name:"max-ttl"`
	Prefix      string   `help:"What stands before the name in a lock's key. It must be the same for all clients." default:"lock:" placeholder:"lock:"`
	NodeTimeout duration `help:"How long one server may take to answer. 0s stands for a tenth of the TTL, from 5ms to 250ms." default:"0s" placeholder:"D"`
	ListVersion int      `help:"The version of the list of servers. Each reconfigure adds one. It must be the same for all clients." default:"0" placeholder:"0"`
	BestEffort  bool     `help:"Count servers that may have forgotten their locks. After a restart two clients may hold one lock."`
	TestMode    bool     `help:"For tests: new, restarted and flushed servers grant locks at once. Servers of a real deployment are refused." name:"unsafe-test-mode"`
	JSON        bool     `help:"Print JSON instead of text." name:"json"`

	ShowVersion versionFlag `help:"Print the version." name:"version"`

	Demo        demoCmd        `cmd:"" help:"Show a sale without and with the lock, while nodes fail. Many buyers want few items. It needs no server."`
	Run         runCmd         `cmd:"" help:"Run a command under a lock, on one host at a time. The lease is renewed while the command runs, and the command is stopped if the lease is lost. Exit code: the command's, or that of an --exit flag."`
	Elect       electCmd       `cmd:"" help:"Keep a command running on one host of many (leader election). The other hosts wait, and one of them takes over when the leader ends."`
	Inspect     inspectCmd     `cmd:"" help:"Show the holder of a lock, node by node, and its waiters. Exit code: 0 held, 1 free, 69 unknown."`
	Ls          lsCmd          `cmd:"" help:"List the locks that are held or have waiters. It shows the holder, since when, how many callers wait, and who is next. With --jobs it lists the jobs and their last runs."`
	History     historyCmd     `cmd:"" help:"Show the last runs of a job, and the ticks that it missed. Exit code: 0, or 1 if no run is recorded."`
	Top         topCmd         `cmd:"" help:"Show the locks live, those with most waiting callers first. Press q to quit. In a pipe it prints a line for each poll."`
	Break       breakCmd       `cmd:"" help:"Take a lock from the holder with the given token. No other holder is affected. A foreign client is not told, and a key without a token, such as Redisson's hash, is never deleted. Exit code: 0 released, 1 not held, 75 held by another."`
	Reset       resetCmd       `cmd:"" help:"End a job's period or a crash pause early. Exit code: 0 ended, 1 nothing to end, 75 the lock is held."`
	Init        initCmd        `cmd:"" help:"Prepare new servers, once, before anybody locks anything."`
	Reconfigure reconfigureCmd `cmd:"" help:"Move to another list of servers. Meanwhile no lock is granted, for 12 seconds or more."`
	Check       checkCmd       `cmd:"" help:"Say what is wrong with each server, and what to do. Exit code: 0 all can vote, 1 not."`
	ACL         aclCmd         `cmd:"" name:"acl" help:"Print the ACL SETUSER command for the lock's Redis user. The user gets the rights that the lock needs, and no others."`
	Bench       benchCmd       `cmd:"" help:"Measure the lock's latency and throughput on your servers. It uses lock names of its own. Exit code: 0, or 1 if two callers held one lock."`
	Chaos       chaosCmd       `cmd:"" help:"Inject faults, and judge whether two clients ever held one lock. It uses keys of its own. Exit code: 0 as the profile wants, 1 not."`
	Version     versionCmd     `cmd:"" variable:"json" help:"Print the version, the commit and the version of Go."`
	Completion  completionCmd  `cmd:"" variable:"" help:"Print the completion script for bash, zsh or fish."`
	Man         manCmd         `cmd:"" variable:"" help:"Print the man page."`
	Help        helpCmd        `cmd:"" variable:"" help:"Show the help of a command, with examples."`
}

// parser reads the command line into the flags.
func (a *app) parser() (*kong.Kong, error) {
	return kong.New(a.flags,
		kong.Name("redlock"),
		kong.Description("A distributed lock on Redis. One process at a time holds a lock, on any host. "+
			"The algorithm is Redlock, which works while most of the servers do."),
		kong.Writers(a.out, a.stderr), // help is our own text, and needs no escaping
		kong.Help(printHelp), kong.Exit(func(c int) { panic(exitError(c)) }),
		kong.Resolvers(kong.ResolverFunc(a.resolve)), kong.Bind(a),
	)
}

// resolve gives kong the value of a flag's variable. A command with the tag "variable" reads only the one that the tag
// names, if any, so that help and version work while a variable is wrong.
func (a *app) resolve(ctx *kong.Context, path *kong.Path, flag *kong.Flag) (any, error) {
	if command := ctx.Selected(); command != nil && command.Tag.Has("variable") && command.Tag.Get("variable") != flag.Name {
		return nil, nil //nolint:nilnil // kong reads it as: no value here
	}
	return a.env.Resolve(ctx, path, flag)
}
