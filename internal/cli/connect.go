package cli

import (
	"io"
	"log/slog"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/cli/supervise"
	"github.com/redlock-go/redlock/internal/core/config"
)

// This file turns the global flags and the password variables into nodes and a Locker, for all subcommands.

// urls splits a flag's lists of nodes into URLs, and adds the passwords from the environment.
func (a *app) urls(lists []string) ([]string, error) {
	// Read the passwords only once. They may come from a pipe, where a second read would wait for ever.
	if a.passwords == nil {
		passwords, err := config.Variables(a.env).Passwords()
		if err != nil {
			return nil, &usageError{err.Error()}
		}
		a.passwords = &passwords
	}

	return a.passwords.URLs(lists...), nil
}

// noNodes begins the error for an empty list. passwordHint recognizes that error by it.
const noNodes = "no nodes"

// nodes returns the nodes in --nodes. It reads their passwords and certificates, so a command that already catches
// signals must call it, and likewise locker and observer, through [config.AwaitFiles].
func (a *app) nodes() ([]redlock.Node, error) { return a.nodesIn(a.flags.Nodes) }

// nodesIn parses a flag's lists of nodes. An empty list is a usage error.
func (a *app) nodesIn(lists []string) ([]redlock.Node, error) {
	urls, err := a.urls(lists)
	if err != nil {
		return nil, err
	}
	if len(urls) == 0 {
		return nil, &usageError{noNodes + "; set --nodes or REDLOCK_NODES to one Redis server, as in localhost:6379, or to three, so that one may fail: redis1:6379,redis2:6379,redis3:6379" +
			config.Variables(a.env).NoNodesHint()}
	}

	return redlock.ParseNodes(urls...)
}

// locker returns a Locker for --nodes, with the options from the flags followed by more.
func (a *app) locker(more ...redlock.Option) (*redlock.Locker, error) {
	nodes, err := a.nodes()
	if err != nil {
		return nil, err
	}

	return a.open(nodes, more...)
}

// options converts the global flags to Locker options.
func (a *app) options() []redlock.Option {
	f := a.flags
	opts := []redlock.Option{
		redlock.WithTTL(time.Duration(f.TTL)), redlock.WithMaxTTL(time.Duration(f.MaxTTL)),
		redlock.WithKeyPrefix(f.Prefix), redlock.WithListVersion(f.ListVersion),
		redlock.WithLogger(logTo(a.logOutput())),
	}

	if f.QuorumWait != nil {
		opts = append(opts, redlock.WithQuorumWait(time.Duration(*f.QuorumWait)))
	}
	if f.NodeTimeout != 0 {
		opts = append(opts, redlock.WithNodeTimeout(time.Duration(f.NodeTimeout)))
	}
	if f.CacheMode {
		opts = append(opts, redlock.WithCacheMode())
	}
	if f.BestEffort {
		opts = append(opts, redlock.WithBestEffort())
	}
	if f.TestMode {
		opts = append(opts, redlock.WithUnsafeTestMode())
	}

	return opts
}

// logTo returns a logger that writes warnings and errors to w.
func logTo(w io.Writer) *slog.Logger {
	return slog.New(slog.NewTextHandler(w, &slog.HandlerOptions{Level: slog.LevelWarn}))
}

// isInteractive reports whether progress should be shown: stderr is a terminal, and --json is off.
func (a *app) isInteractive() bool { return supervise.Terminal(a.rawStderr) && !a.flags.JSON }

// connectTimeout returns how long to wait for a server to connect and answer a few requests: least, or twelve times
// --node-timeout if that is longer. least must be 3 s or more, which covers the flag's default.
func (a *app) connectTimeout(least time.Duration) time.Duration {
	return max(least, 12*time.Duration(a.flags.NodeTimeout))
}
