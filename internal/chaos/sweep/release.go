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

	// A quorum lock cleans up after each refused acquire, with the same request as it releases with.
	acquire := make(map[string]Answer)
	for _, a := range own {
		isCleanUp := deletes(a.name) && a.Answer == Negative
		if r.operationOf(a.Request) == Acquire && !isCleanUp {
			acquire[a.name] = a.Answer
		}
	}

	all := slices.Concat(own, r.actionsAt(server, others))
	return r.isReleaseRefused(own, acquire, deletes) && r.areAcquiresRefused(all, acquire)
}

// action is a request that names the lock.
type action struct {
	Request
	command wire.Command // the first that names it
	name    string       // the hash of that command's script, or else its name
}

func (r Recording) actionsAt(server int, requests []Request) (actions []action) {
	for _, request := range requests {
		if named := slices.IndexFunc(request.Commands, r.namesLock); named >= 0 && request.Server == server {
			command := request.Commands[named]
			actions = append(actions, action{request, command, actionName(command)})
		}
	}
	return actions
}

// isReleaseRefused reports whether a deletion of the lock was refused between the hold and the copy's next acquire.
func (r Recording) isReleaseRefused(own []action, acquire map[string]Answer, deletes func(name string) bool) bool {
	ofWork := make(map[string]bool)
	var deletion action // the last, since a script may be sent again after NOSCRIPT
	hasDoneMore := false

	for _, a := range own {
		_, isOfAcquire := acquire[a.name]
		switch operation := r.operationOf(a.Request); {
		case operation == Acquire:
		case operation == Renewal:
			ofWork[a.name] = true
		case isOfAcquire:
			// A deletion of another key is a release with the wrong key only if nothing else can have been meant.
			isOnlyGuess := !hasDoneMore && !r.namesSideKey(deletion.command)
			isRelease := r.namesKey(deletion.command) || isOnlyGuess
			return isRelease && deletion.Answer == Negative
		case deletes(a.name) && !ofWork[a.name]:
			deletion = a
		default:
			hasDoneMore = true
		}
	}
	return false
}

// areAcquiresRefused reports whether some acquire was refused after the hold, and none can have been granted. Locks differ in
// whether 0 or nil means success, so a grant is known by the answers that began this hold.
func (r Recording) areAcquiresRefused(all []action, acquire map[string]Answer) bool {
	// What a waiter is told in the first half of the hold is no grant, even if the holder was told the same, as by a counter.
	midway := (r.First + r.Last) / 2
	isToldToWaiters := func(a action) bool {
		return slices.ContainsFunc(all, func(b action) bool {
			isWhileHeld := b.At > r.First && b.At < midway
			return isWhileHeld && b.name == a.name && b.Answer == a.Answer
		})
	}

	hasRefusal := false
	for _, a := range all {
		granted, isOfAcquire := acquire[a.name]
		switch {
		case !isOfAcquire || a.At < midway:
		case a.Answer == Unknown || granted == Unknown:
			return false
		case a.Answer != granted:
			hasRefusal = hasRefusal || a.At > r.Last
		case !isToldToWaiters(a):
			return false
		}
	}
	return hasRefusal
}

func (r Recording) namesKey(c wire.Command) bool {
	return slices.ContainsFunc(c, func(word string) bool { return slices.Contains(r.Keys, word) })
}

// namesSideKey reports whether a command has a word such as job:waiters, which begins with a key of the lock.
func (r Recording) namesSideKey(c wire.Command) bool {
	return slices.ContainsFunc(c, func(word string) bool {
		return slices.ContainsFunc(r.Keys, func(key string) bool { return strings.HasPrefix(word, key) })
	})
}

func (r Recording) namesLock(c wire.Command) bool { return mentions(c, r.Lock) || r.namesKey(c) }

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
