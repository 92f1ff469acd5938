package cli

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/redlock-go/redlock/internal/core/config"
)

// This file is about where passwords must not go.

// isSecret are the variables that a child never sees.
func (e environment) isSecret(name string) bool {
	switch name {
	case config.NodePassword, config.NodePassword + config.InFile, config.SentinelPassword, config.SentinelPassword + config.InFile:
		return true
	case "REDLOCK_NODES", "REDLOCK_FROM", "REDLOCK_TO", "REDLOCK_GONE", "REDLOCK_RETIRE":
		return config.HasPassword(e[name])
	}
	return false
}

// forChild is the environment of run's command.
func (e environment) forChild(more ...string) []string {
	var child []string
	hidden := e[config.Kept] != "" // by the redlock around this one
	for _, name := range slices.Sorted(maps.Keys(e)) {
		switch {
		case e.isSecret(name):
			hidden = true
		case name != config.Kept:
			child = append(child, name+"="+e[name])
		}
	}
	if hidden {
		child = append(child, config.Kept+"=credentials")
	}
	return append(child, more...)
}

// passwordHint explains a failure that comes of a password that is not there: its file is empty, or the
// redlock around this one keeps it from its command.
func (a *app) passwordHint(text string) string {
	for _, name := range []string{config.NodePassword, config.SentinelPassword} {
		// An empty file is right for servers without a password.
		if password, err := config.Variables(a.env).Password(name); a.env[name+config.InFile] != "" && err == nil && password == "" && strings.Contains(text, "NOAUTH") {
			return "; the file that " + name + config.InFile + " names is empty: save the password there"
		}
	}
	if a.env[config.Kept] == "" || !strings.Contains(text, noNodes) && !strings.Contains(text, "NOAUTH") && !strings.Contains(text, "WRONGPASS") {
		return ""
	}
	return "; " + config.WhyKept
}

// warnOfPasswords tells of passwords on the command line, which every user of
// the machine can read.
func (a *app) warnOfPasswords(args []string) {
	for _, list := range a.flags.Nodes {
		given := slices.ContainsFunc(args, func(arg string) bool { return strings.HasSuffix(arg, list) })
		if given && config.HasPassword(list) {
			fmt.Fprintln(a.stderr, "redlock: warning: a password on the command line can be read by every user of this machine; "+
				"use REDLOCK_PASSWORD or REDLOCK_PASSWORD_FILE, and for sentinels REDLOCK_SENTINEL_PASSWORD")
			return
		}
	}
}

// hidePasswords takes passwords that stand on the command line out of a text about it.
func hidePasswords(text string, args []string) string {
	for _, arg := range args {
		if config.HasPassword(arg) {
			const hidden = "(an address with a password)"
			text = strings.NewReplacer(strconv.Quote(arg), hidden, arg, hidden).Replace(text) // quoted, a line end reads otherwise
		}
	}
	return text
}
