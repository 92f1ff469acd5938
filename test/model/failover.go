package main

import "strings"

// This file lists the searches of failover.pml. ROUTE has the masters after server 0, a digit each. FAULTS is a sum, and
// FAULTY has a bit for each server.

// The scopes that guards and assumptions are searched in.
var (
	once        = strings.Fields("ROUTE=1 EVENTS=1")
	fastClock   = strings.Fields("ROUTE=1 FAST=1")
	earlyFree   = strings.Fields("ROUTE=1 EVENTS=1 FAULTS=BACKUP BREAK=BACKLOG_LASTS")
	lateCut     = strings.Fields("ROUTE=1 EVENTS=2 FAULTS=EVICTION+LATE FAULTY=2")
	twice       = strings.Fields("ROUTE=12 PREDECESSOR=1")
	back        = strings.Fields("ROUTE=10")
	backAgain   = strings.Fields("ROUTE=101 TTL=1")
	nameMoves   = strings.Fields("ROUTE=1 MOVES=RESETS")
	movesEarly  = strings.Fields("ROUTE=1 MOVES=EARLY PREDECESSOR=1")
	shard       = strings.Fields("KIND=CLUSTER ROUTE=12")
	shardCrash  = strings.Fields("KIND=CLUSTER ROUTE=12 TTL=1 EVENTS=1 FAULTS=RESTART FAULTY=2")
	address     = strings.Fields("KIND=ADDRESS ROUTE=12")
	addressBack = strings.Fields("KIND=ADDRESS ROUTE=10 EVENTS=1 FAULTS=BACKUP")
	byHand      = strings.Fields("KIND=ADDRESS ROUTE=12 TTL=1 EVENTS=1 FAULTS=BY_HAND FAULTY=1")
)

var failoverChecks = []check{
	{model: "failover", scope: "Sentinel: 0, 1; any fault", defines: once},
	{model: "failover", scope: "Cluster: 0, 1; any fault", defines: narrowed(once, "KIND=CLUSTER TTL=1")},
	{model: "failover", scope: "Sentinel: 0, 1; a clock is ahead", defines: fastClock},
	{model: "failover", scope: "Sentinel: 0, 1; the lag that is confirmed", defines: narrowed(once, "EVENTS=0 LAG=2")},
	{model: "failover", scope: "Sentinel: 0, 1; a backlog is freed early", defines: earlyFree},
	{model: "failover", scope: "Sentinel: 0, 1; evictions, late inquiries", defines: lateCut},
	{model: "failover", scope: "Sentinel: 0, 1, 2", defines: twice},
	{model: "failover", scope: "Sentinel: 0, 1, 0", defines: back},
	{model: "failover", scope: "Sentinel: 0, 1, 0, 1", defines: backAgain},
	{model: "failover", scope: "Sentinel: 0, 1; its name moves; resets", defines: nameMoves},
	{model: "failover", scope: "Sentinel: 0, 1; its name moves early", defines: movesEarly},
	{model: "failover", scope: "Cluster: 0, 1, 2", defines: shard},
	{model: "failover", scope: "Cluster: 0, 1, 0", defines: narrowed(back, "KIND=CLUSTER TTL=1")},
	{model: "failover", scope: "address: 0, 1, 2", defines: address},
	{model: "failover", scope: "address: 0, 1, 0; a backup", defines: addressBack},

	beyond("a backlog is freed within a quarantine", addressBack, "BREAK=BACKLOG_LASTS"),
	beyond("sentinels count anew, and fail over", twice, "BREAK=EPOCHS_RISE PREDECESSOR=0"),
	beyond("a deposed master leaves its shard", shard, "BREAK=SHARD_KNOWN"),
	beyond("an address leads back to a master", addressBack, "BREAK=NO_WAY_BACK EVENTS=0"),
	beyond("an address leads to a stale replica", address, "BREAK=HEIR_FOLLOWED"),
	beyond("a master falls back, and is promoted", backAgain, "BREAK=NO_SECOND_START"),
	beyond("a master falls back, and is promoted by hand", once, "FAULTS=BY_HAND FAULTY=2 BREAK=NO_SECOND_START"),
	beyond("a holder misses a master", twice, "BREAK=NONE_UNSEEN"),
	beyond("a name moves, and leads back", nameMoves, "BREAK=NAME_STAYS"),
	beyond("a name moves, and a sentinel is reset at once", nameMoves, "BREAK=NO_QUICK_RESET"),
	beyond("a name moves to a second heir", movesEarly, "BREAK=NO_EARLY_TWIN"),

	beyond("reached: no pause after a backup", once, "REACH=RENAMED"),
	beyond("reached: a short pause after an eviction", once, "REACH=CALM"),
	beyond("reached: a short pause after a failover", once, "REACH=STOOD_DOWN EVENTS=0"),
	beyond("reached: a pause counts from the failover", once, "REACH=SPARED EVENTS=0"),
	beyond("reached: no pause, Sentinel", once, "REACH=HANDED_OVER EVENTS=0"),
	beyond("reached: no pause without a run id", movesEarly, "REACH=WHILE_BLANK"),
	beyond("reached: votes after a name moves", nameMoves, "REACH=TWIN_VOTES"),
	beyond("reached: no pause, Cluster", shard, "REACH=HANDED_OVER"),
	beyond("reached: no pause, address", address, "REACH=HANDED_OVER"),
}

// beyond is a search that drops an assumption of a scope, or denies that a pause is cut. It has to find a counterexample.
func beyond(what string, scope []string, defines string) check {
	return check{model: "failover", scope: what, defines: narrowed(scope, defines), breaks: true}
}

var longFailoverChecks = []check{
	{model: "failover", scope: "Sentinel: 0, 1; 2 faults, with snapshots", defines: narrowed(once, "TTL=1 EVENTS=2 FAULTS=RESTART+SNAPSHOT+EVICTION+BACKUP")},
	{model: "failover", scope: "Sentinel: 0, 1, 2; any fault", defines: narrowed(once, "TTL=1 ROUTE=12")},
	{model: "failover", scope: "Sentinel: 0, 1, 0; any fault", defines: narrowed(once, "TTL=1 ROUTE=10")},
	{model: "failover", scope: "Sentinel: 0, 1, 0; 2 evictions", defines: narrowed(back, "EVENTS=2 FAULTS=EVICTION FAULTY=1")},
	{model: "failover", scope: "Sentinel: 0, 1, 2; a lag above the TTL", defines: narrowed(twice, "LAG=3")},
	{model: "failover", scope: "Sentinel: 0, 1; its name moves early; resets", defines: narrowed(movesEarly, "MOVES=EARLY+RESETS")},
	{model: "failover", scope: "Cluster: 0, 1, 2; any fault", defines: narrowed(shard, "TTL=1 EVENTS=1")},
	{model: "failover", scope: "Cluster: 0, 1, 0; any fault", defines: narrowed(once, "KIND=CLUSTER TTL=1 ROUTE=10")},
	{model: "failover", scope: "address: 0, 1, 2; any fault", defines: narrowed(address, "TTL=1 EVENTS=1")},
	{model: "failover", scope: "address: 0, 1, 0; any fault", defines: narrowed(address, "TTL=1 EVENTS=1 ROUTE=10")},
	beyond("a replaced master is promoted by hand", byHand, "BREAK=NO_SECOND_HEIR"),
}

// failoverGuards has for each guard a part of a scope above.
var failoverGuards = map[string][]string{
	"term":            back,
	"lag":             narrowed(once, "EVENTS=0"),
	"since_named":     narrowed(once, "EVENTS=0"),
	"named_anew":      backAgain,
	"own_loss":        narrowed(once, "FAULTS=RESTART"),
	"heir_promoted":   narrowed(once, "FAULTS=RESTART FAULTY=2"),
	"heir_whole":      narrowed(once, "FAULTS=EVICTION"),
	"calm_renewal":    narrowed(once, "EVENTS=0"),
	"named_since":     back,
	"same_process":    nameMoves,
	"copy_renews_not": nameMoves,
	"shown_by_most":   nameMoves,
	"redials":         nameMoves,
	"blank_no_seal":   nameMoves,
	"blank_no_return": nameMoves,
	"blind_asks_name": nameMoves,
	"blind_no_memory": nameMoves,
	"since_watched":   nameMoves,
	"watched_renewal": nameMoves,
	"only_for_heir":   movesEarly,
	"same_run":        narrowed(once, "FAULTS=RESTART"),
	"never_replica":   narrowed(addressBack, "EVENTS=0"),
	"only_evicted":    narrowed(once, "EVENTS=0"),
	"calm_before":     narrowed(once, "FAULTS=EVICTION"),
	"from_origin":     address,
	"was_replica":     narrowed(once, "FAULTS=RESTART FAULTY=2"),
	"past_quarantine": narrowed(once, "FAULTS=EVICTION"),
	"next_epoch":      narrowed(twice, "PREDECESSOR=0"),
	"former_run":      narrowed(once, "FAULTS=RESTART FAULTY=1"),
	"stood_down":      narrowed(once, "EVENTS=0"),
	"others_down":     shard,
	"conditional":     lateCut,
	"leases_expire":   narrowed(once, "EVENTS=0"),
	"heir_unchanged":  earlyFree,
	"same_id":         narrowed(once, "FAULTS=BY_HAND FAULTY=1"),
	"same_id2":        narrowed(once, "EVENTS=0"),
	"former_kept":     narrowed(once, "FAULTS=EVICTION"),
	"heir_kept":       narrowed(once, "FAULTS=EVICTION"),
	"clock_behind":    fastClock,
	"others_followed": shard,
	"others_stayed":   shardCrash,
}
