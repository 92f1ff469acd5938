package cli

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/redlock-go/redlock/internal/core/config"
)

// This file keeps passwords out of the child's environment and out of messages.

// isSecret reports whether a variable must be hidden from the child.
func (e environment) isSecret(name string, loaded config.Passwords) bool {
	switch name {
	case config.NodePassword, config.NodePassword + config.InFile, config.SentinelPassword, config.SentinelPassword + config.InFile:
		return true
	case "REDLOCK_NODES", "REDLOCK_FROM", "REDLOCK_TO", "REDLOCK_GONE", "REDLOCK_RETIRE":
		return loaded.MayHavePassword(e[name])
	}
	return false
}

// forChild returns the environment for the child: e without its secrets, plus more. loaded are the passwords of e.
func (e environment) forChild(loaded config.Passwords, more ...string) []string {
	var child []string
	hidden := e[config.Kept] != "" // an enclosing redlock has hidden secrets
	for _, name := range slices.Sorted(maps.Keys(e)) {
		switch {
		case e.isSecret(name, loaded):
			hidden = true
		case name != config.Kept:
			child = append(child, name+"="+e[name])
		}
	}

	// This variable lets a nested redlock explain why it has no password; see passwordHint.
	if hidden {
		child = append(child, config.Kept+"=credentials")
	}
	return append(child, more...)
}

// passwordHint returns advice to append to a failure that is caused by a missing password: the password file is empty,
// or an enclosing redlock has hidden the password. Otherwise it returns "".
func (a *app) passwordHint(text string) string {
	// An empty file is correct for servers without a password, so mention it only after NOAUTH.
	if strings.Contains(text, "NOAUTH") && a.passwords != nil {
		for _, p := range []struct{ variable, password string }{
			{config.NodePassword + config.InFile, a.passwords.Node}, {config.SentinelPassword + config.InFile, a.passwords.Sentinel},
		} {
			if a.env[p.variable] != "" && p.password == "" {
				return "; the file that " + p.variable + " names is empty: save the password there"
			}
		}
	}

	lacksCredentials := strings.Contains(text, noNodes) || strings.Contains(text, "NOAUTH") || strings.Contains(text, "WRONGPASS")
	if a.env[config.Kept] == "" || !lacksCredentials {
		return ""
	}
	return "; " + config.WhyKept
}

// warnOfPasswords warns about a password on the command line, which every user of the machine can read.
func (a *app) warnOfPasswords(args []string) {
	change := &a.flags.Reconfigure
	for _, list := range slices.Concat(a.flags.Nodes, change.From, change.To, change.Gone, a.flags.Init.Retire) {
		// A list from a variable needs no warning. The suffix matches both "--nodes LIST" and "--nodes=LIST".
		given := slices.ContainsFunc(args, func(arg string) bool { return strings.HasSuffix(arg, list) })
		if given && config.HasPassword(list) {
			fmt.Fprintln(a.stderr, "redlock: warning: a password on the command line can be read by every user of this machine; "+
				"use REDLOCK_PASSWORD or REDLOCK_PASSWORD_FILE, and for sentinels REDLOCK_SENTINEL_PASSWORD")
			return
		}
	}
}

// hidePasswords removes from text every argument that contains a password.
func hidePasswords(text string, args []string) string {
	// Longer arguments come first, or one that begins with another would keep its end.
	longestFirst := slices.SortedFunc(slices.Values(args), func(a, b string) int { return len(b) - len(a) })

	for _, arg := range longestFirst {
		// redis-cli reads redis://secret@host as a password, so users may write one that way.
		hasLoneSecret := strings.Contains(arg, "://") && strings.Contains(arg, "@")
		if hasLoneSecret || config.HasPassword(arg) {
			const hidden = "(an address with a password)"
			// kong's errors may quote the argument, and that form differs if it has a newline.
			text = strings.NewReplacer(strconv.Quote(arg), hidden, arg, hidden).Replace(text)
		}
	}
	return text
}
