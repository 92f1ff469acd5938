package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/config"
	"github.com/redlock-go/redlock/internal/core/nodeset"
)

// This file lets the seals decide about a REDLOCK_PREFIX that is empty or odd. An odd prefix looks like an accident,
// such as an unexpanded ${APP}. Releases have read such values in different ways, and clients with different prefixes
// do not exclude each other, so the command has to join the prefix that is in use.

// choosePrefix settles a.flags.Prefix for a deployment on nodes, which may be none.
func (a *app) choosePrefix(ctx context.Context, nodes []redlock.Node) error {
	if a.given[config.Prefix] {
		return nil
	}

	vars := config.Variables(a.env)
	if odd := vars.OddPrefix(); odd != nil {
		return a.requireSealed(ctx, nodes, odd)
	}

	// Release 0.1 took an empty variable for the prefix "", and later ones take it for the default. The test mode has
	// no seals to ask, and came after 0.1.
	if !vars.HasEmptyPrefix() || a.flags.TestMode {
		return nil
	}

	// The default stays unless "" is the only prefix with a seal. run and elect check again once they hold the lock;
	// see cmd_run_bothprefixes.go.
	a.eitherPrefixOn = nodes
	unprefixed := a.prefixUse(ctx, nodes, "")
	if !unprefixed.Sealed {
		return nil
	}

	if !a.prefixUse(ctx, nodes, config.DefaultPrefix).Sealed {
		a.flags.Prefix = ""
		// The nodes will refuse this client, with the advice to seal them anew. That would harm another service.
		if !unprefixed.Alike {
			fmt.Fprintln(a.stderr, `redlock: warning: REDLOCK_PREFIX is empty, so this command uses the prefix "", which is sealed `+
				"with other settings; if that is another service's, unset the variable")
		}
	} else if !a.dashes { // run and elect hold both locks
		fmt.Fprintf(a.stderr, "redlock: warning: REDLOCK_PREFIX is empty, and the nodes are sealed for both \"\" and %q; "+
			"this command uses %[1]q: unset the variable, or give --prefix=''\n", config.DefaultPrefix)
	}
	return nil
}

// requireSealed refuses an odd prefix unless it is in use, so that an accident never begins a set of locks of its own.
func (a *app) requireSealed(ctx context.Context, nodes []redlock.Node, odd *config.PrefixError) error {
	use := a.prefixUse(ctx, nodes, odd.Value)
	if use.Sealed || use.Err != nil {
		return use.Err
	}
	return &usageError{fmt.Sprintf("REDLOCK_PREFIX: %v, or if all clients use exactly this prefix, give it with %s", odd, prefixFlag(odd.Value))}
}

// prefixUse reads the seals of a prefix. With invalid settings it finds none, and the command itself reports them.
func (a *app) prefixUse(ctx context.Context, nodes []redlock.Node, prefix string) nodeset.PrefixUse {
	if isReservedPrefix(prefix) {
		return nodeset.PrefixUse{}
	}

	l, err := redlock.New(nodes, append(a.options(), redlock.WithKeyPrefix(prefix), redlock.WithLogger(logTo(io.Discard)))...)
	if err != nil {
		return nodeset.PrefixUse{}
	}
	defer l.Close()

	return nodeset.Of(l).ReadPrefixUse(ctx)
}

// isReservedPrefix reports whether every lock under prefix is refused, which New does not check. Its seals mean nothing.
func isReservedPrefix(prefix string) bool { return strings.HasPrefix(prefix, backend.OwnKeys) }

// rereadAfter is the pause between two attempts to read the seals.
const rereadAfter = 250 * time.Millisecond

// awaitQuorum repeats read while too few nodes answer it. That is part of the wait for the lock, and of that for a quorum.
func (c *runCmd) awaitQuorum(ctx context.Context, a *app, read func() error) error {
	firstBegin := time.Now()
	for first := true; ; first = false {
		begin := time.Now()
		err := read()

		// Waiting helps only in an outage, and not if wrong settings are why the quorum is missing.
		hasWaitLeft := c.Wait != nil && *c.Wait > 0
		mayWait := c.outlastsAnyOutage() || hasWaitLeft || time.Since(firstBegin) < time.Duration(a.flags.QuorumWait)
		if !errors.Is(err, redlock.ErrNoQuorum) || errors.Is(err, redlock.ErrConfig) || !mayWait {
			return err
		}

		if first && !c.Quiet && !c.shouldDeferLog() {
			fmt.Fprintln(a.stderr, "redlock: notice: waiting for the nodes:", failureOf(err).Text)
		}

		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(rereadAfter):
		}
		c.shortenWait(begin)
	}
}

// shortenWait takes the time since begin off --wait, so that all waits of a run share that limit.
func (c *runCmd) shortenWait(begin time.Time) {
	if c.Wait != nil {
		c.Wait = pointerTo(max(0, *c.Wait-duration(time.Since(begin).Round(time.Millisecond))))
	}
}
