package cli

import (
	"github.com/alecthomas/kong"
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
