package testbed

import (
	"log/slog"
	"time"

	"github.com/redlock-go/redlock"
)

// Spec says which servers a testbed has, and how they may be broken.
type Spec struct {
	Nodes       int        // how many votes servers are started for; 0 with URLs
	Deployment  Deployment // what those servers are started as
	URLs        []string   // a user's nodes
	Settings    Settings   // for which the nodes are sealed
	KeepsPrefix bool       // Settings.Prefix is used in place of a random prefix

	AOF        func(node int) AOFMode // the persistence of each plain server
	SetsClocks bool                   // the clocks of plain servers can be set, if the machine allows it
	IsCache    bool                   // the masters have an eviction policy from the start
	IsCalm     bool                   // no failover happens unless a fault orders it
	HasSpares  bool                   // a Cluster can grow, unless it is calm
	UpgradeTo  string                 // the server binary that a rolling upgrade starts; "" for the same again

	NodeCommand string       // the shell command that breaks a user's nodes
	MayKill     bool         // NodeCommand knows the actions "kill" and "start"
	Notice      func(string) // is told of keys that may be left on a user's nodes; may be nil
}

// AOFMode says whether a self-hosted server has an append-only file, and how often that is synced.
type AOFMode int

// The modes of persistence.
const (
	AOFOff      AOFMode = iota // no file
	AOFEverySec                // synced once a second
	AOFAlways                  // synced at each write
)

// Settings are what all clients of a run share with the Locker that prepares the nodes.
type Settings struct {
	Prefix      string        `json:"prefix"`
	TTL         time.Duration `json:"ttl"`
	MaxTTL      time.Duration `json:"max_ttl"`
	NodeTimeout time.Duration `json:"node_timeout"`
	BestEffort  bool          `json:"best_effort"`
	CacheMode   bool          `json:"cache_mode"`
}

// Options returns the options of a Locker with these settings, which logs nothing.
func (s Settings) Options() []redlock.Option {
	quiet := slog.New(slog.DiscardHandler)
	opts := []redlock.Option{redlock.WithKeyPrefix(s.Prefix), redlock.WithTTL(s.TTL), redlock.WithMaxTTL(s.MaxTTL), redlock.WithLogger(quiet)}
	if s.NodeTimeout > 0 {
		opts = append(opts, redlock.WithNodeTimeout(s.NodeTimeout))
	}
	if s.BestEffort {
		opts = append(opts, redlock.WithBestEffort())
	}
	if s.CacheMode {
		opts = append(opts, redlock.WithCacheMode())
	}
	return opts
}
