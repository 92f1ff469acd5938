package seal

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/diag"
)

// This file puts seals into words, and advises a client that finds one with other settings. The reader of a message is
// either a Go programmer, who needs the name of an option, or a user of the command, who needs a flag.

// phrases returns a phrase for each setting, always in the same order.
func (s Spec) phrases() []string {
	mode := s.Mode
	switch s.Mode {
	case Strict:
		mode = "the default mode"
	case Cache:
		mode = "cache mode"
	case BestEffort:
		mode = "best effort"
	}

	nodes := fmt.Sprintf("%d nodes", s.N)
	if s.N == 1 {
		nodes = "1 node"
	}

	place := fmt.Sprintf("database %d", s.DB)
	if s.Votes > 0 {
		place = fmt.Sprintf("%d votes of one Cluster", s.Votes)
	}

	return []string{mode, nodes, fmt.Sprintf("list version %d", s.List), fmt.Sprintf("max TTL %v", s.MaxTTL), place}
}

// String lists the settings, except a list version or a database of 0, which are all that s can share with Spec{N: -1}.
func (s Spec) String() string { return s.Unlike(Spec{N: -1}) }

// Unlike lists the settings in which s differs from other.
func (s Spec) Unlike(other Spec) string {
	theirs := other.phrases()
	own := slices.DeleteFunc(s.phrases(), func(phrase string) bool { return slices.Contains(theirs, phrase) })

	// Join them as "a, b and c".
	if last := len(own) - 1; last > 0 {
		return strings.Join(own[:last], ", ") + " and " + own[last]
	}
	return strings.Join(own, "")
}

// Describe returns a description of s for error messages. text is the raw seal, which is quoted if it did not parse.
func (s Seal) Describe(text string) string {
	switch s.Mode {
	case Void:
		return "a closed seal (" + ResealName() + " was begun and not finished)"
	case Moving:
		return fmt.Sprintf("a closed seal (a move to %s with list version %d was begun and not finished)", s.phrases()[1], s.List)
	case Retired:
		return "a closed seal (the node was retired from its list)"
	case "":
		return fmt.Sprintf("a seal that this version does not know (%.80q)", text)
	}
	return s.String()
}

// Contrast says how the foreign seal s, whose raw form is text, differs from the settings want. who has those settings,
// as in "this client has". A closed or unreadable seal is only described.
func (s Seal) Contrast(text, who string, want Spec) string {
	if !s.IsInForce() {
		return "it has " + s.Describe(text)
	}
	return fmt.Sprintf("it has %s, but %s %s", s.Unlike(want), who, want.Unlike(s.Spec))
}

// ResealName returns the reader's name for the operation that changes a deployment's settings.
func ResealName() string { return diag.ForReader("Locker.Reseal", "redlock init --replace") }

// ResealCaution follows every advice to reseal. A stale name may lead to another application's server, whose locks a
// Reseal would end.
const ResealCaution = "First check where the addresses lead: the server may be somebody else's"

// MoveName returns the reader's name for the operation that moves a deployment to another list of nodes.
func MoveName() string { return diag.ForReader("Locker.Reconfigure", "redlock reconfigure") }

// Advice returns the remedy for a client with the settings want that finds s, a seal that is closed, unreadable or has
// other settings. It recommends Reseal only for settings that Reseal can change. The text has no semicolon, since
// diag.Advice splits there.
func (s Seal) Advice(want Spec, r diag.Reader) string {
	// goal has the settings that the client should have in the end. Nobody turns cache mode on by accident, so such a
	// client is told how to switch the deployment, and not to drop the option.
	goal := s.Spec
	switchesToCache := s.Mode == Strict && want.Mode == Cache
	if switchesToCache {
		goal.Mode = Cache
	}

	switch {
	case s.Mode == Moving:
		return "repeat " + MoveName() + " until it succeeds, or revert it with " +
			diag.ForReader("UndoReconfigure on a Locker of the old list", "--undo and the old list's --list-version")
	case s.Mode == Void:
		return "repeat " + ResealName() + " until it succeeds, or run it with the old nodes and settings. " + ResealCaution
	case s.Mode == Retired:
		return "take the node off the list, or give this client the current list"
	case s.Mode == "": // the seal did not parse
		return "a newer version wrote it: upgrade this client to the version that the other clients run"

	// The list comes before the other settings, since only a move changes its version or shrinks it.
	case s.List > want.List:
		return "this client's list of nodes is out of date: give it the current list and " + goal.settingsFor(want, r)
	case s.List < want.List:
		return "give this client the current list and " + goal.settingsFor(want, r) + ", until " + MoveName() + " has moved the deployment to the new list"
	case s.N > want.N && s.Votes == want.Votes:
		return "give this client all nodes of the current list. To use fewer, move the deployment with " + MoveName()
	case s.N != want.N, s.Votes != want.Votes, s.DB != want.DB:
		return "give this client the same nodes as the other clients. To change the deployment instead, " + want.ResealStep()
	case switchesToCache && s.MaxTTL == want.MaxTTL:
		return "to switch the deployment to cache mode, " + want.ResealStep()
	case switchesToCache: // a Reseal would change the max TTL, too
		return "give this client " + goal.settingsFor(want, r) + ". Then, to switch the deployment to cache mode, " + goal.ResealStep()
	}
	return "give this client " + s.settingsFor(want, r) + ". To change the deployment instead, " + want.ResealStep()
}

// settingsFor returns the settings that give a client with the settings have the mode, max TTL and list version of s.
func (s Spec) settingsFor(have Spec, r diag.Reader) string {
	var all []string
	if s.MaxTTL != have.MaxTTL {
		all = append(all, diag.ForReader("WithMaxTTL("+goDuration(s.MaxTTL)+")", "--max-ttl "+s.MaxTTL.String()))
	}
	if s.List != have.List {
		all = append(all, listSetting(s.List))
	}

	// Strict is the default, so it has no option to add or to remove.
	if s.Mode != have.Mode && s.Mode != Strict {
		all = append(all, modeSetting(s.Mode))
	}
	if s.Mode != have.Mode && have.Mode != Strict {
		all = append(all, "no "+modeSetting(have.Mode))
	}

	text := strings.Join(all, " and ")
	return r.Setting(text, text) // adds a hint for users of package redsync, who cannot pass options
}

// listSetting returns the option or the flag that chooses a list version.
func listSetting(version int) string {
	return fmt.Sprintf(diag.ForReader("WithListVersion(%d)", "--list-version %d"), version)
}

// modeSetting returns the option or the flag that chooses Cache or BestEffort.
func modeSetting(mode string) string {
	if mode == Cache {
		return diag.ForReader("WithCacheMode()", "--cache-mode")
	}
	return diag.ForReader("WithBestEffort()", "--best-effort")
}

// CacheSetting returns the words by which r chooses cache mode.
func CacheSetting(r diag.Reader) string { return r.Setting(modeSetting(Cache), modeSetting(Cache)) }

// ResealStep returns the step that gives a deployment the settings s. The command line spells them out, since a setting
// that it left to the defaults would change.
func (s Spec) ResealStep() string {
	flags := ""
	if s.Mode != Strict {
		flags = " " + modeSetting(s.Mode)
	}
	if s.List > 0 {
		flags += " " + listSetting(s.List)
	}

	return diag.ForReader("call Reseal once on a Locker with the new settings",
		fmt.Sprintf("run redlock init --replace --max-ttl %v%s with this client's nodes and prefix", s.MaxTTL, flags)) +
		", which ends all leases and begins a quarantine. " + ResealCaution
}

// goDuration writes d as a Go expression.
func goDuration(d time.Duration) string {
	if d%time.Second == 0 {
		return fmt.Sprintf("%d*time.Second", d/time.Second)
	}
	return fmt.Sprintf("%d*time.Millisecond", d/time.Millisecond)
}

// Keys describes the keys that a node's user must be allowed, for the advice on a refusal.
func (s *Settings) Keys(inCluster bool) diag.Keys {
	return diag.Keys{Prefix: strings.TrimPrefix(s.SealKey, backend.SealPrefix), Cluster: inCluster}
}

// CacheAdvice returns the steps that make a deployment fit for servers that evict keys.
func (s *Settings) CacheAdvice() string {
	inCacheMode := s.Spec(0)
	inCacheMode.Mode = Cache
	return "to lock on a server that is also a cache, give all clients " + CacheSetting(s.Reader) + ", and " + inCacheMode.ResealStep()
}
