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

// HasRefusedRelease reports whether the copy has asked a server in vain to delete the lock after its hold, and has gone on
// to its next acquire, while that server has granted the lock to nobody. So no part of the release is still to come, and no
// new holder is merely slow to log. others are the requests of the other copies.
func (r Recording) HasRefusedRelease(server int, others []Request) bool {
	deletes := deletersIn(slices.Concat(r.Requests, others))
	own := r.actionsAt(server, r.Requests)
	grant, isRefused := r.readRelease(own, deletes)

	// Locks differ in whether 0 or nil means success, so a grant is known by the answer that began this hold.
	mayBeGrant := func(a action) bool {
		isLikeGrant := a.Answer == grant.Answer || a.Answer == Unknown || grant.Answer == Unknown
		return a.At > r.First && a.name == grant.name && isLikeGrant
	}
	return isRefused && !slices.ContainsFunc(slices.Concat(own, r.actionsAt(server, others)), mayBeGrant)
}

// action is a request that names the lock.
type action struct {
	Request
	name string // the hash of its script, or else its command
}

func (r Recording) actionsAt(server int, requests []Request) (actions []action) {
	for _, request := range requests {
		if named := slices.IndexFunc(request.Commands, r.namesLock); named >= 0 && request.Server == server {
			actions = append(actions, action{request, actionName(request.Commands[named])})
		}
	}
	return actions
}

// readRelease returns the last action of the acquire, and whether a refused release lies between the hold and the next acquire.
func (r Recording) readRelease(actions []action, deletes func(name string) bool) (grant action, isRefused bool) {
	known := make(map[string]Operation) // the actions of the acquire and of the work
	for _, a := range actions {
		// A quorum lock cleans up after each refused acquire, with the same request as it releases with.
		isCleanUp := deletes(a.name) && a.Answer == Negative

		switch operation := r.operationOf(a.Request); {
		case operation == Acquire && isCleanUp:
		case operation == Acquire:
			known[a.name] = Acquire
			grant = a
		case known[a.name] == Acquire && operation == Release:
			return grant, isRefused
		case known[a.name] != "":
		case operation == Renewal:
			known[a.name] = Renewal
		case deletes(a.name):
			isRefused = a.Answer == Negative // the last counts, since a script may be sent again after NOSCRIPT
		}
	}
	return grant, false
}

func (r Recording) namesLock(c wire.Command) bool {
	return mentions(c, r.Lock) || slices.ContainsFunc(c, func(word string) bool { return slices.Contains(r.Keys, word) })
}

func actionName(c wire.Command) string {
	name := strings.ToLower(c[0])
	if strings.HasPrefix(name, "eval") && len(c) > 1 {
		return hashOf(c[1])
	}
	return name
}

// deletersIn returns whether an action is there to delete a key. The requests have the texts of the scripts.
func deletersIn(requests []Request) (deletes func(name string) bool) {
	scripts := make(map[string]bool)
	for _, script := range scriptsIn(requests) {
		scripts[hashOf(script)] = deletingScript.MatchString(script) && !keepingScript.MatchString(script)
	}
	return func(name string) bool { return scripts[name] || deletingCommand.MatchString(name) }
}
