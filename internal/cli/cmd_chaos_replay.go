package cli

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/chaos"
	"github.com/redlock-go/redlock/internal/chaos/testbed"
	"github.com/redlock-go/redlock/internal/chaos/wire"
	"github.com/redlock-go/redlock/internal/core/config"
)

// This file writes the command lines that repeat a run of chaos. They go into a report that is meant to be shared, so
// they omit the user's nodes and whatever else may contain a password.

// omitted stands for an argument that is not shown.
const omitted = "…"

// replayCommand returns a command line that injects the same faults again. It is "" for --judge.
func (c *chaosCmd) replayCommand(out *chaos.Result) string {
	if c.Judge != "" {
		return ""
	}

	var what []string
	if len(c.Scenario) > 0 {
		what = append(what, "--scenario", strings.Join(c.Scenario, ","))
	}
	if c.chosen.ScenariosOnly {
		return c.commandLine(out, what...)
	}

	if len(c.Faults) > 0 {
		what = append(what, "--faults", strings.Join(c.Faults, ","))
	}
	if c.UpgradeTo != "" {
		what = append(what, "--upgrade-to", c.UpgradeTo)
	}
	return c.commandLine(out, append(what, "--for", time.Duration(c.For).String(), "--profile", string(out.Profile),
		"--seed", strconv.FormatUint(out.Seed, 10), "--clients", strconv.Itoa(c.Clients))...)
}

// scenarioCommand returns a command line that plays only one scenario of the run.
func (c *chaosCmd) scenarioCommand(out *chaos.Result, name string) string {
	alone := *c
	alone.chosen.Scenarios = []string{name}
	alone.chosen.ScenariosOnly = true
	return alone.commandLine(out, "--scenario", name)
}

// commandLine returns a command line with the run's servers, settings and program, and with the flags in what.
func (c *chaosCmd) commandLine(out *chaos.Result, what ...string) string {
	words := []string{"redlock", "chaos", "--self-hosted", strconv.Itoa(out.Nodes)}
	switch {
	case out.Theirs && c.chosen.UsesNodeCommand(): // a run that would not use the flag refuses it
		words = []string{"redlock", "--nodes", omitted, "chaos", "--allow-node-faults", omitted, "--node-faults", strings.Join(c.NodeFaults, ",")}
	case out.Theirs:
		words = []string{"redlock", "--nodes", omitted, "chaos"}
	case out.Deployment != testbed.Masters:
		words = append(words, "--as", string(out.Deployment))
	}
	words = append(words, what...)

	cfg := &c.chosen
	if cfg.TTL != 0 {
		words = append(words, "--ttl", cfg.TTL.String(), "--max-ttl", cfg.MaxTTL.String())
	}
	if cfg.NodeTimeout != 0 {
		words = append(words, "--node-timeout", cfg.NodeTimeout.String())
	}
	if cfg.BestEffort {
		words = append(words, "--best-effort")
	}
	if cfg.CacheMode {
		words = append(words, "--cache-mode")
	}

	if cfg.Program != nil {
		// On the user's servers a run has a random prefix, and ignores the flag.
		if cfg.Prefix != "lock:" && !out.Theirs {
			words = append(words, "--prefix="+cfg.Prefix)
		}
		words = append(append(words, "--"), withoutSecretArgs(cfg.Program, out.Secrets)...)
	}

	for i, word := range words {
		words[i] = shellWord(word)
	}
	return strings.Join(words, " ")
}

// secretName matches a flag or variable whose value is likely a secret, up to that value.
var secretName = regexp.MustCompile(`(?i)^(-[\w-]*(pass|secret|token|auth|key)[\w-]*(=|$)|\w*(pass|secret|token|auth|key)\w*=)`)

// withoutSecretArgs replaces the arguments that look like secrets.
func withoutSecretArgs(args []string, secrets wire.Passwords) (shown []string) {
	isSecretValue := false
	for _, arg := range args {
		name := secretName.FindString(arg)
		if strings.HasSuffix(name, "=") {
			arg = name + omitted
		}

		// Hide takes whatever follows "password=" for a password, so it gets the argument without the omitted value.
		rest := strings.TrimSuffix(arg, omitted)
		if isSecretValue || config.HasPassword(rest) || secrets.Hide(rest) != rest {
			arg = omitted
		}
		shown = append(shown, arg)

		// After a flag such as --password without "=", the secret is the next argument.
		isSecretValue = name != "" && !strings.HasSuffix(name, "=")
	}
	return shown
}

// bareWord matches what a shell takes as it is.
var bareWord = regexp.MustCompile(`^[\w…@%+=:,./-]+$`)

// shellWord quotes a word for a shell, if it needs that.
func shellWord(word string) string {
	if bareWord.MatchString(word) {
		return word
	}
	return fmt.Sprintf("'%s'", strings.ReplaceAll(word, "'", `'\''`))
}
