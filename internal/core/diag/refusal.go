package diag

import (
	"errors"
	"strings"

	"github.com/redlock-go/redlock/internal/core/errtype"
)

// This file turns error replies from servers into advice that the user can act on.

// CommandLead precedes a Redis command at the end of an advice. The command must be printed on one line, to be pasted.
const CommandLead = ", enter in redis-cli: "

// CommandAdvice is the advice for a server on which a command was disabled or renamed.
const CommandAdvice = "the server does not know this command, or has it under another name (rename-command); " +
	"enable the commands that redlock acl lists, and restrict other users with ACLs instead"

// notRedisAdvice is the advice for a server that speaks the Redis protocol but lacks a feature that voting needs.
const notRedisAdvice = "a node must be a Redis server, or one that answers as Redis does; in unit tests use redlocktest.NewLocker, which needs none"

// ScriptRefused reports whether an error text says that a script used a command, key or channel that the ACL denies.
func ScriptRefused(text string) bool {
	return strings.Contains(text, "user executing the script") || strings.Contains(text, "ACL failure in script")
}

// HidesCommand reports whether an error text says that a script used a missing or denied command, but not which. No server
// names a missing one, and Redis names a denied one from 7.2 on.
func HidesCommand(text string) bool {
	return strings.Contains(text, unknownInScript) || strings.Contains(text, deniedInScript)
}

// The words of these errors that all versions of Redis and Valkey share.
const (
	unknownInScript = "command called from"
	deniedInScript  = "can't run this command"
)

// Explain adds advice to an error from a server. A known error becomes a Config if waiting does not fix it, and
// otherwise a Hinted. An unknown one is returned unchanged. Explain returns an error even for nil.
func Explain(err error) error {
	if err == nil {
		return errors.New("refused")
	}

	// These errors have their advice already. A Slot's MOVED or a sentinel's reply inside a LookUp would match the
	// rules below, and be taken for a permanent error of this server.
	if e, ok := errtype.As[*Slot](err); ok {
		return e
	}
	if e, ok := errtype.As[LookUp](err); ok {
		return e
	}
	if _, ok := errtype.As[*Config](err); ok {
		return err
	}

	// An error of the network or of the user's code may have the same words as a reply, so MayBeReply is checked too.
	text := err.Error()
	isDenied := strings.Contains(text, "NOPERM") || ScriptRefused(text)
	if isDenied && MayBeReply(err) {
		return NoRight.Refused(err, serverRightsAdvice(text))
	}

	// Waiting fixes none of these. "nknown" matches both "Unknown" and "unknown".
	for _, rule := range [...]struct {
		word string
		kind Kind
		do   string
	}{
		{"WRONGPASS", NoAccess, "give the node's user and password; the password goes " + wherePassword() + LateSecret()},
		{"NOAUTH", NoAccess, "the node requires a password; give it " + wherePassword()},
		{"invalid password", NoAccess, "give the node's password " + wherePassword() + LateSecret()},
		{"without any password configured", NoAccess, "the node has no password; give none"},
		{"unknown command", NoCommand, CommandAdvice + ", or " + ProxyAdvice},
		{"unsupported command", NoCommand, ProxyAdvice},
		{"not supported", 0, notRedisAdvice},
		{"nknown subcommand", NoCommand, CommandAdvice},
		{unknownInScript, NoCommand, CommandAdvice},
		{"DB index is out of range", 0, noSuchDatabaseAdvice},
		{"SELECT is not allowed in cluster mode", WrongTopology, noClusterDatabasesAdvice},
		{"in protected mode", NoAccess, "give the server a password (requirepass) or a user, or turn protected-mode off where nobody else can reach it"},
		{"MOVED ", WrongTopology, ClusterMember()},
		{"CLUSTERDOWN", WrongTopology, ClusterMember()},
		{"CROSSSLOT", WrongTopology, ClusterMember()},
	} {
		if strings.Contains(text, rule.word) && MayBeReply(err) {
			return rule.kind.Refused(err, rule.do)
		}
	}
	if do, ok := TLSAdvice(text); ok {
		return WrongTLS.Refused(err, do)
	}

	// These may pass by themselves, so callers keep retrying.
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

// LacksRight reports whether err is a Config for a missing ACL right or a missing command. A server's raw error must
// pass through Explain first.
func LacksRight(err error) bool { return KindOf(err).Has(NoRight | NoCommand) }

// RefusesLocks reports whether err is from a server that takes no locks from anybody for now, although it keeps its
// connections and may answer reads. Such a node is reported as down. err must have passed through Explain.
func RefusesLocks(err error) bool {
	hinted, ok := errtype.As[*Hinted](err)
	if !ok {
		return false
	}

	switch code, _, _ := strings.Cut(hinted.Err.Error(), " "); code {
	case "OOM", "MISCONF", "NOREPLICAS", "BUSY":
		return true
	}
	_, isDoubt := errtype.As[doubt](hinted.Err)
	return isDoubt
}

// doubt is a sign that another server may grant the same locks.
type doubt string

func (d doubt) Error() string { return string(d) }

// Doubt returns the error of a node whose answers do not count because of such a sign. [RefusesLocks] is true of it.
func Doubt(sign, do string) error { return &Hinted{Err: doubt(sign), Do: do} }

// DropsConn reports whether a server's error means that the connection leads to the wrong server, or to one that is not
// ready. A new connection may reach a different server.
func DropsConn(err error) bool {
	if err == nil {
		return false
	}
	if e, ok := errtype.As[*Slot](err); ok {
		return e.Moves
	}

	text := err.Error()
	for _, word := range [...]string{"READONLY", "LOADING", "MOVED", "CLUSTERDOWN", "MASTERDOWN", "NOAUTH"} {
		if strings.HasPrefix(text, word) {
			return true
		}
	}
	return false
}
