package cli

// examples appear at the top of each help text, and in the man page. The key is the command; "redlock" is the top level.
var examples = map[string][]helpRow{
	"redlock": {
		{"redlock demo", "See the lock at work. This needs no server."},
		{"export REDLOCK_NODES=localhost:6379; redlock init", "List your servers, and wait until they grant locks."},
		{"redlock run backup -- ./backup.sh", "Run a command on one host at a time."},
	},
	"demo": {
		{"redlock demo", "Use in-memory nodes."},
		{"redlock demo --self-hosted 5", "Start five real servers, and use them."},
	},
	"run": {
		{"redlock run backup -- ./backup.sh --full", `Wait for the lock "backup", then run the script.`},
		{"redlock run -n backup -- ./backup.sh", "Exit with 75 immediately if the lock is held."},
		{"redlock run -w 5 -v backup -- ./backup.sh", "Wait at most 5 s, and log when the lock is acquired and released."},
		{"redlock run --permits 3 encode -- ./encode.sh", "Run on at most three hosts at a time."},
		{"redlock run --schedule @daily --wait 1m --exit-held 0 nightly -- ./report.sh", "As a daily job in every host's crontab: only one host runs it."},
	},
	"elect": {
		{"redlock elect scheduler -- ./scheduler", "Start this on every host. Only the leader runs the program."},
		{"redlock elect --max-term 1d scheduler -- ./scheduler", "Resign after a day, and campaign again."},
	},
	"inspect": {
		{"redlock inspect backup", "Show the holder, its token and the waiters."},
		{"redlock inspect --json backup | jq -r .token", "Print only the holder's token."},
	},
	"ls": {
		{"redlock ls", "List all locks."},
		{"redlock ls 'invoice:*'", `List the locks whose names begin with "invoice:".`},
		{"redlock ls --jobs", "List the jobs, each with its last run."},
	},
	"history": {
		{"redlock history nightly", "Show when the job ran, on which host, and how it ended."},
	},
	"top": {
		{"redlock top", "Watch all locks."},
		{"redlock top --every 10s --count 6 'invoice:*'", "Poll the matching locks six times, and exit."},
	},
	"break": {
		{"redlock inspect backup", "Find the holder's token."},
		{"redlock break backup --token TOKEN --yes", "Take the lock from that holder. Put its token in place of TOKEN."},
	},
	"reset": {
		{"redlock reset nightly --yes", "Let a job with --once-per run again before its period is over."},
	},
	"init": {
		{"redlock init --nodes redis1:6379,redis2:6379,redis3:6379", "Prepare three servers, and wait until they vote."},
		{"redlock init --replace --max-ttl 1m", "Change the max TTL. All clients then need the new value."},
	},
	"reconfigure": {
		{"redlock reconfigure --list-version 1 --from a,b,c --to d,e,f", "Move from the hosts a, b and c to the hosts d, e and f."},
	},
	"check": {
		{"redlock check", "Check the servers in REDLOCK_NODES."},
		{"redlock check --seal --no-defaults --wait 30s", "After a server's restart, begin its quarantine now."},
	},
	"acl": {
		{"redlock acl --server-version 7.0", "Print the rules for Redis 7.0."},
		{"redlock acl --cluster --user locks", `Print the rules for the user "locks" in a Cluster.`},
	},
	"bench": {
		{`redlock bench --nodes "$REDLOCK_NODES"`, "Measure the servers in REDLOCK_NODES."},
		{"redlock bench --self-hosted 3 --for 10s", "Start three servers on this machine, and measure them."},
	},
	"chaos": {
		{"redlock chaos --self-hosted 5 --for 30s --html chaos.html", "Start five servers, inject faults for 30 seconds, and write a report."},
		{"redlock chaos --self-hosted 1 --scenario bugs -- python3 lock.py", "Look for bugs in your own lock, on one server. A correct lock exits with 0."},
		{"redlock chaos --as cluster --scenario failover -- ./worker", "Play one scenario on a Cluster."},
		{"redlock chaos --judge work.log", "Look for two holders in a log that your own setup has written."},
		{"redlock chaos --self-hosted 3 --as sentinel --seed 7", "Use Sentinel groups, with a reproducible sequence of faults."},
	},
	"version": {
		{"redlock version --json | jq -r .version", "Print only the version."},
	},
	"completion": {
		{"source <(redlock completion bash)", "In ~/.bashrc."},
		{"source <(redlock completion zsh)", "In ~/.zshrc, after compinit."},
		{"redlock completion fish | source", "In ~/.config/fish/config.fish."},
	},
	"man": {
		{"redlock man | man -l -", "Read the page without installing it."},
	},
	"help": {
		{"redlock help run", "Show the examples and flags of run."},
	},
}
