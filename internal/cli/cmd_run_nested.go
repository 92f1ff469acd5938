package cli

import (
	"maps"
	"slices"
	"strings"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/config"
)

// This file decides what a run passes on to a redlock inside its command. Variables that were set for a job reach that
// nested run too, where they must not skip the job's work and make that look like success.

// inheritedVariable lists, as flag=value, the variables of silencingFlags that the enclosing job had. It lets a nested
// run tell those variables from the ones that the job's script sets for it on purpose.
const inheritedVariable = "REDLOCK_INHERITED"

// silencingFlags can hide that a command did not run.
var silencingFlags = []string{"exit-held", "exit-no-quorum", "exit-lost", "exit-config", "quiet"}

// isJob reports whether the run has a schedule or a period.
func (c *runCmd) isJob() bool { return c.schedule != nil || c.OncePer != 0 }

// childEnv returns the command's environment, with REDLOCK_TICK for a scheduled job. A job omits the variables of its
// schedule and period, since a nested run would apply them to its own lock and skip its command.
func (c *runCmd) childEnv(a *app, lease *redlock.Lease) []string {
	env := maps.Clone(a.env)
	delete(env, config.Name("permits")) // a nested lock would become a semaphore
	if !c.isJob() {
		return env.forChild(*a.passwords)
	}

	delete(env, config.Name("schedule"))
	delete(env, config.Name("once-per"))

	var set []string
	for _, flag := range silencingFlags {
		if env[config.Name(flag)] != "" {
			set = append(set, env.setting(flag))
		}
	}
	if len(set) > 0 {
		env[inheritedVariable] = strings.Join(set, ",")
	}

	if c.schedule == nil {
		return env.forChild(*a.passwords) // REDLOCK_RERUN stays, for nested jobs with a period of their own
	}

	delete(env, config.Name("rerun"))
	delete(env, "REDLOCK_TICK") // the tick of an enclosing job
	run, _ := lease.Record()
	return env.forChild(*a.passwords, "REDLOCK_TICK="+stamp(run.Tick))
}

// setting returns a flag and the value of its variable, as an entry of inheritedVariable.
func (e environment) setting(flag string) string { return flag + "=" + e[config.Name(flag)] }

// isNested reports whether an enclosing redlock has started this one.
func (a *app) isNested() bool { return a.env["REDLOCK_NAME"] != "" }

// inherits reports whether a flag has its value from a variable of the enclosing job.
func (a *app) inherits(flag string) bool {
	return !a.given[flag] && slices.Contains(strings.Split(a.env[inheritedVariable], ","), a.env.setting(flag))
}

// dropInheritedSilence keeps a run inside a job from hiding that it did not do its work. For the job, a held lock means
// that another host does the work; inside the job it means that nobody does. A nested run that is a job itself is left
// alone.
func (c *runCmd) dropInheritedSilence(a *app) {
	if c.isJob() {
		return
	}

	restore := func(flag string, code *int, usual int) {
		if *code == exitOK && a.inherits(flag) {
			*code = usual
		}
	}
	restore("exit-no-quorum", &c.ExitNoQuorum, exitNoQuorum)
	restore("exit-lost", &c.ExitLost, exitLost)
	restore("exit-config", &c.ExitConfig, exitConfig)

	// A script that limits the wait by itself expects skips, and may depend on the exit code.
	if a.countWaitFlags() == 0 {
		restore("exit-held", &c.ExitHeld, exitHeld)
	}

	// A skip stays silent only if that was asked for this run itself.
	ownQuiet := c.Quiet && !a.inherits("quiet")
	ownSuccess := c.ExitHeld == exitOK && !a.inherits("exit-held")
	c.mustReportSkip = !ownQuiet && !ownSuccess
}
