package cli

import (
	"cmp"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/config"
	"github.com/redlock-go/redlock/internal/core/nodeset"
)

// This file lets read-only commands take the max TTL from the seals. The nodes do not vote for a client with another
// max TTL, so an operator would otherwise need the clients' value just to list the locks.

// defaultNodeTimeout is the node timeout that goes with the default TTL. A short max TTL in the seals must not shorten
// it, or a distant host could no longer read.
const defaultNodeTimeout = duration(250 * time.Millisecond)

// observer is [app.locker] for a command that only reads. Unless the user has set the max TTL, it changes
// a.flags.MaxTTL to that of the seals. The Locker must not be used for Health or to lock: both seal empty nodes.
func (a *app) observer(more ...redlock.Option) (*redlock.Locker, error) {
	nodes, err := a.nodes() // only once, since a password may come from a pipe
	if err != nil {
		return nil, err
	}

	// A seal holds whole milliseconds, so round this host's value alike.
	sealed := a.sealedMaxTTL(nodes)
	own := clock.CeilMillis(time.Duration(a.flags.MaxTTL))
	switch {
	case sealed == 0, sealed == own:
	case a.isSet("max-ttl"):
		fmt.Fprintf(a.stderr, "redlock: warning: the nodes are sealed for a max TTL of %v, not %v; correct --max-ttl or REDLOCK_MAX_TTL\n", sealed, own)
	case a.isSet("ttl") && a.flags.TTL <= duration(sealed): // the user's TTL still decides the node timeout
		a.flags.MaxTTL = duration(sealed)
	default:
		a.flags.MaxTTL = duration(sealed)
		a.flags.TTL = duration(sealed)
		a.flags.NodeTimeout = cmp.Or(a.flags.NodeTimeout, defaultNodeTimeout)
	}

	return a.open(nodes, more...)
}

// isSet reports whether the user has set a flag, on the command line or by its variable.
func (a *app) isSet(flag string) bool {
	value, _ := config.Variables(a.env).Value(flag) // an invalid value has already been rejected
	return a.given[flag] || value != ""
}

// sealedMaxTTL returns the max TTL that the nodes are sealed for, or 0 if no node shows one. It ignores errors, since
// the command itself will get the same ones.
func (a *app) sealedMaxTTL(nodes []redlock.Node) time.Duration {
	// Every lock under this prefix is refused, which New does not check. Its seals mean nothing.
	if strings.HasPrefix(a.flags.Prefix, backend.OwnKeys) {
		return 0
	}

	l, err := redlock.New(nodes, append(a.options(), redlock.WithLogger(slog.New(slog.DiscardHandler)))...)
	if err != nil {
		return 0
	}
	defer l.Close()

	return nodeset.Of(l).ReadSealedTTL(a.ctx)
}
