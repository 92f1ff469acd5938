package diag

import (
	"errors"
	"strings"
)

// This file makes of what a server said what its reader can act on.

// RightsAdvice is what a user does who lacks some.
const RightsAdvice = "give the user the rights that redlock acl prints, with this prefix (and --cluster for members of a Cluster, --db for a database other than 0)"

// ClusterMember is what is wrong with such a server: it answers only for its own slots, and hands them over to
// another server at any time.
const ClusterMember = "the server is a member of a Redis Cluster, not an independent master; configure it with Cluster (redis+cluster://), or list standalone masters"

// CommandAdvice is what an operator does whose server was told to hide a command.
const CommandAdvice = "the server does not know this command, or has it under another name (rename-command); " +
	"enable the commands that redlock acl lists, and restrict other users with ACLs instead"

// passwordHint says where a node's password is given.
const passwordHint = " (Options.Password, or REDLOCK_PASSWORD for the command)" // #nosec G101 -- the words alone

// TestMode is the line that makes a throw-away server vote at once.
const TestMode = "WithUnsafeTestMode() or REDLOCK_UNSAFE_TEST_MODE=true"

// notRedisAdvice is for servers that speak like Redis and lack what a vote rests on.
const notRedisAdvice = "a node must be a Redis server, or one that answers as Redis does; in unit tests use redlocktest.NewLocker, which needs none"

// ScriptRefused tells that a script met a command, key or channel that its user lacks.
func ScriptRefused(text string) bool {
	return strings.Contains(text, "user executing the script") || strings.Contains(text, "ACL failure in script")
}

// Explain adds to a server's refusal what the reader can do. Refusals that
// waiting does not mend become a Config.
func Explain(err error) error {
	if err == nil {
		return errors.New("refused")
	}
	if e, ok := errors.AsType[*Slot](err); ok {
		return e
	}
	if e, ok := errors.AsType[LookUp](err); ok {
		return e
	}
	if _, ok := errors.AsType[*Config](err); ok {
		return err
	}
	text := err.Error()
	for _, rule := range [...]struct{ word, do string }{
		{"WRONGPASS", "give the node's user and password" + passwordHint},
		{"NOAUTH", "the node requires a password; give one" + passwordHint},
		{"NOPERM", RightsAdvice},
		{"user executing the script", RightsAdvice}, // …can't run, access or publish: Redis 7.0
		{"ACL failure in script", RightsAdvice},
		{"invalid password", "give the node's password" + passwordHint},
		{"without any password configured", "the node has no password; give none"},
		{"unknown command", CommandAdvice},
		{"not supported", notRedisAdvice},
		{"nknown subcommand", CommandAdvice},
		{"nknown Redis command", CommandAdvice}, // in a script
		{"DB index is out of range", "the server has no database with this number; give a number below its databases setting, which is 16 by default"},
		{"SELECT is not allowed in cluster mode", ClusterMember},
		{"in protected mode", "give the server a password (requirepass) or a user, or turn protected-mode off where nobody else can reach it"},
		{"MOVED ", ClusterMember},
		{"CLUSTERDOWN", ClusterMember},
		{"CROSSSLOT", ClusterMember},
	} {
		if strings.Contains(text, rule.word) {
			return Wrong("refused", text, rule.do)
		}
	}
	if do, ok := TLSAdvice(text); ok {
		return Wrong("refused", text, do)
	}
	for _, hint := range [...]struct{ word, do string }{
		{"OOM ", "raise maxmemory, or free some memory"},
		{"LOADING ", "wait: the server is loading its data"},
		{"BUSY ", "another client's script or function blocks the server: wait, or end it with SCRIPT KILL or FUNCTION KILL"},
		{"MISCONF ", "the server cannot save; see its log and disk"},
		{"NOREPLICAS ", "bring its replicas back, or lower min-replicas-to-write"},
		{"ERR max number of clients", "raise maxclients, or close unused connections"},
		{"redis: invalid reply", "the reply is not from a Redis server; check what listens at that address"},
		{"WRONGTYPE ", "a foreign client has written a key of another type where the lock keeps its own (docs/reference.md#keys); stop that client, then delete its key"},
	} {
		if strings.HasPrefix(text, hint.word) {
			return &Hinted{err, hint.do}
		}
	}
	return err
}

// LacksRight tells a refusal for want of a right, or of the command itself.
func LacksRight(err error) bool {
	e, ok := errors.AsType[*Config](err)
	return ok && (e.Rule == RightsAdvice || e.Rule == CommandAdvice)
}
