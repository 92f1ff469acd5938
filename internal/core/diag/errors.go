package diag

import (
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
)

// Hinted is a refusal that may end by itself, and what ends it sooner.
type Hinted struct {
	Err error
	Do  string
}

func (e *Hinted) Error() string { return e.Err.Error() + " (" + e.Do + ")" }

func (e *Hinted) Unwrap() error { return e.Err }

// LookUp is a vote whose master could not be found out. What some of those who were
// asked said is in the text, and is not the vote's own trouble.
type LookUp struct {
	Text string
	Late bool // more time might have mended it: who asks a slow node again asks again here
}

func (e LookUp) Error() string { return e.Text }

// Timeout is as that of a net.Error.
func (e LookUp) Timeout() bool { return e.Late }

// ExplainAnnounced says of a server that cannot be reached whose word its address is: what is
// good inside a container's network, or on the server's own machine, may lead nowhere here.
func ExplainAnnounced(server, by, how string, err error) error {
	if e, ok := errors.AsType[*net.OpError](err); ok && e.Op == "dial" {
		return fmt.Errorf("%s, %s: %w; start it, or %s", server, by, e, how) // without the Advice for an address that was given
	}
	return fmt.Errorf("%s: %w", server, err)
}

// Slot is a Cluster's word that a server does not serve the slot now.
type Slot struct {
	Err   error
	What  string
	Moves bool // another server does: the connection is dropped, and the owner looked up
}

func (e *Slot) Error() string { return e.Err.Error() + " (" + e.What + ")" }
func (e *Slot) Unwrap() error { return e.Err }

// ClusterRefusal tells the refusals that only a Cluster has from others.
func ClusterRefusal(err error) error {
	if err == nil {
		return nil
	}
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
	if strings.Contains(text, "cluster support disabled") {
		return Wrong("refused", text, "the server is not a member of a Redis Cluster; use Master (redis://) for it")
	}
	if strings.Contains(text, "unknown command 'cluster'") || strings.Contains(text, "unknown command `cluster`") {
		return Wrong("refused", text, "the server has no CLUSTER command, so it may be a sentinel; give addresses of the Cluster's members")
	}
	return err
}

// IsTimeout tells silence from a connection that broke.
func IsTimeout(err error) bool {
	var t interface{ Timeout() bool }
	return errors.Is(err, os.ErrDeadlineExceeded) || errors.As(err, &t) && t.Timeout()
}

// Timeout says of an error that is silence what that may mean, and leaves others as they are.
func Timeout(err error) error {
	if _, hinted := errors.AsType[*Hinted](err); err == nil || hinted || !IsTimeout(err) || errors.Is(err, ErrSilent) {
		return err
	}
	return fmt.Errorf("%w: %w", err, ErrSilent)
}
