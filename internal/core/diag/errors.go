package diag

import (
	"errors"
	"fmt"
	"net"
	"os"
	"strings"

	"github.com/redlock-go/redlock/internal/core/errtype"
)

// This file has the errors that may pass by themselves, such as timeouts and moved slots. It also marks the errors of
// the user's callbacks, so that they are not taken for a server's.

// Hinted is an error that may go away by itself, with advice on how to fix it sooner.
type Hinted struct {
	Err error
	Do  string
}

func (e *Hinted) Error() string { return e.Err.Error() + " (" + e.Do + ")" }

func (e *Hinted) Unwrap() error { return e.Err }

// Is matches ErrSilent for a timeout, whose general advice Do replaces.
func (e *Hinted) Is(target error) bool { return target == ErrSilent && IsTimeout(e.Err) }

// guess is a Hinted whose advice suspects the port or the choice of TLS.
type guess struct {
	*Hinted
	amongPeers string
}

func (e guess) Unwrap() error { return e.Hinted }

// Guess returns err with the advice do, which suspects the port or the choice of TLS. amongPeers is the advice for
// [AmongPeers].
func Guess(err error, do, amongPeers string) error { return guess{&Hinted{err, do}, amongPeers} }

// AmongPeers returns the error of a server whose peers, such as the other members of its Cluster, have answered a client
// with the same settings. Advice to change those would mislead, and is replaced.
func AmongPeers(err error) error {
	if e, ok := errtype.As[guess](err); ok {
		return &Hinted{e.Err, e.amongPeers}
	}
	return err
}

// LookUp reports that the master of a vote could not be determined. The errors of individual sentinels or Cluster
// members appear only in Text and are not wrapped, because they are not errors of the vote itself.
type LookUp struct {
	Text string
	Do   string
	Late bool // a server timed out, so callers that retry slow nodes should retry this one too
}

func (e LookUp) Error() string { return e.Text + "; " + e.Do }

// Timeout reports whether the lookup might have succeeded with more time, as in net.Error.
func (e LookUp) Timeout() bool { return e.Late }

// Is matches ErrSilent for a late lookup, whose general advice Do replaces.
func (e LookUp) Is(target error) bool { return target == ErrSilent && e.Late }

// Announced returns err with the advice do if a dial has failed, and unchanged otherwise. It is for a server whose
// address may come from a sentinel or a Cluster member, not from the user. An address that works inside a container
// network, or on the server's own machine, may be unreachable for this client.
func Announced(err error, do string) error {
	if e, ok := errtype.As[*net.OpError](err); ok && e.Op == "dial" {
		if e.Timeout() {
			do += ", or for a distant server " + MoreTime()
		}
		return &Hinted{e, do} // wraps e, not err, to drop the advice meant for a configured address
	}
	return err
}

// ExplainAnnounced is [Announced], and also names the server. If the dial failed, it says who announced the address
// (by) and how to change it (how).
func ExplainAnnounced(server, by, how string, err error) error {
	if e, ok := errtype.As[*net.OpError](err); ok && e.Op == "dial" {
		server += ", " + by
	}
	return fmt.Errorf("%s: %w", server, Announced(err, "if it has stopped, wait for a failover or start it, and otherwise "+how))
}

// Slot is a Cluster's reply that the server does not currently serve the slot.
type Slot struct {
	Err   error
	What  string // the problem and the advice, separated by "; "
	Moves bool   // the slot may have another master now: drop the connection and look that master up
}

func (e *Slot) Error() string { return e.Err.Error() + " (" + e.What + ")" }
func (e *Slot) Unwrap() error { return e.Err }

// ClusterRefusal converts an error that is specific to a Cluster into a Slot or a Config. It returns other errors
// unchanged.
func ClusterRefusal(err error) error {
	if err == nil {
		return nil
	}

	// These replies pass when the failover or the migration is over.
	text := err.Error()
	for _, rule := range [...]struct {
		word, what string
		moves      bool
	}{
		{"MOVED ", "the slot has another owner now, which is being looked up; the node votes again when the new owner is out of quarantine", true},
		{"CLUSTERDOWN ", "the Cluster does not serve the slot; the node votes again when it does, and with cluster-require-full-coverage set to no, the other slots are served meanwhile", true},
		{"ASK ", "the slot is being moved to another master; the node votes again when the migration is done", false},
		{"TRYAGAIN ", "the slot is being moved to another master; the node votes again when the migration is done", false},
	} {
		if strings.HasPrefix(text, rule.word) {
			return &Slot{Err: err, What: rule.what, Moves: rule.moves}
		}
	}

	// These replies show that the server is no member of a Cluster, which waiting does not fix.
	if strings.Contains(text, "cluster support disabled") {
		return WrongTopology.Refused(err, "the server is not a member of a Redis Cluster; "+AsServer())
	}
	if strings.Contains(text, "unknown command 'cluster'") || strings.Contains(text, "unknown command `cluster`") {
		return WrongTopology.Refused(err, "the server has no CLUSTER command, so it may be a sentinel; give addresses of the Cluster's members, or "+AsGroup()+", or "+ProxyAdvice)
	}
	return err
}

// IsTimeout reports whether err is a timeout, as opposed to a broken connection or an error reply.
func IsTimeout(err error) bool {
	var t interface{ Timeout() bool }
	return errors.Is(err, os.ErrDeadlineExceeded) || errors.As(err, &t) && t.Timeout()
}

// ExplainTimeout adds ErrSilent, with its advice, to a timeout that has no advice yet. It returns other errors unchanged.
func ExplainTimeout(err error) error {
	if err == nil || !IsTimeout(err) || errors.Is(err, ErrSilent) {
		return err
	}
	return &timeoutError{err}
}

// timeoutError is a timeout with the advice of ErrSilent. Its text is made when it is read, because a package's
// variable may hold it from before the redlock command has called AdviseCommand.
type timeoutError struct{ cause error }

func (e *timeoutError) Error() string   { return e.cause.Error() + ": " + ErrSilent.Error() }
func (e *timeoutError) Unwrap() []error { return []error{e.cause, ErrSilent} }

// callbackError is an error that the user's code has returned. Its words do not mean what they would from a server.
type callbackError struct {
	from string
	err  error
}

func (e *callbackError) Error() string { return e.from + " failed: " + e.err.Error() }
func (e *callbackError) Unwrap() error { return e.err }

// FromCallback marks err as returned by the named function of the user, unless it passes on a server's reply.
func FromCallback(name string, err error) error {
	var reply interface{ RedisError() }
	if errors.As(err, &reply) {
		return err
	}
	return &callbackError{name, err}
}

// IsFromCallback reports whether [FromCallback] has marked err.
func IsFromCallback(err error) bool {
	_, ok := errtype.As[*callbackError](err)
	return ok
}

// MayBeReply reports whether the text of err may be from a server, and not from the user's code or the network.
func MayBeReply(err error) bool {
	_, network := errtype.As[*net.OpError](err)
	return !network && !IsFromCallback(err)
}
