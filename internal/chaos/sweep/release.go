package sweep

import (
	"regexp"
	"slices"
	"strings"

	"github.com/redlock-go/redlock/internal/chaos/wire"
)

// This file tells a release that frees nothing from a key that is kept on purpose. Both leave the key where it is, so only
// the requests show what the holder meant. Here alone the names of commands matter, and an unknown one accuses nobody.

const deletingCommands = `del|unlink|getdel|delex|delifeq|hdel|srem|zrem`

var (
	deletingCommand = regexp.MustCompile(`(?i)^(` + deletingCommands + `)$`)
	deletingScript  = regexp.MustCompile(`(?i)call\s*\(\s*['"](` + deletingCommands + `)['"]`)

	// A script that can also set a TTL may have chosen to keep the key, whatever it returns.
	keepingScript = regexp.MustCompile(`(?i)call\s*\(\s*['"](p?expire(at)?|p?setex|set)['"]`)
)

// HasRefusedRelease reports whether the copy has asked a server to delete the lock after its hold, was refused, and has
// gone on to its next acquire. So no part of the release is still to come, however slow the machine is. others are the
// requests of other copies, which may have sent a script's text.
func (r Recording) HasRefusedRelease(server int, others []Request) bool {
	deletes := deletersIn(slices.Concat(r.Requests, others))
	known := make(map[string]Operation) // the actions of the acquire and of the work
	isRefused := false

	for _, request := range r.Requests {
		named := slices.IndexFunc(request.Commands, r.namesLock)
		if request.Server != server || named < 0 {
			continue
		}
		action := actionOf(request.Commands[named])

		// A quorum lock cleans up after each refused acquire, with the same request as it releases with.
		isCleanUp := deletes(action) && request.Refused
		switch operation := r.operationOf(request); {
		case operation == Acquire && isCleanUp:
		case operation == Acquire:
			known[action] = Acquire
		case known[action] == Acquire && operation == Release:
			return isRefused
		case known[action] != "":
		case operation == Renewal:
			known[action] = Renewal
		case deletes(action):
			isRefused = request.Refused // the last counts, since a script may be sent again after NOSCRIPT
		}
	}
	return false
}

func (r Recording) namesLock(c wire.Command) bool {
	return mentions(c, r.Lock) || slices.ContainsFunc(c, func(word string) bool { return slices.Contains(r.Keys, word) })
}

// actionOf returns the hash of the script that a command runs, or else its name.
func actionOf(c wire.Command) string {
	name := strings.ToLower(c[0])
	if strings.HasPrefix(name, "eval") && len(c) > 1 {
		return hashOf(c[1])
	}
	return name
}

// deletersIn returns whether an action is there to delete a key. The requests have the texts of the scripts.
func deletersIn(requests []Request) (deletes func(action string) bool) {
	scripts := make(map[string]bool)
	for _, script := range scriptsIn(requests) {
		scripts[hashOf(script)] = deletingScript.MatchString(script) && !keepingScript.MatchString(script)
	}
	return func(action string) bool { return scripts[action] || deletingCommand.MatchString(action) }
}
