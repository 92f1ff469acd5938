package main

import "strings"

// This file lists the searches of shared.pml.

// The scopes that guards are searched in. The default scope is a part of each.
var (
	addressMoves  = strings.Fields("MOVES=1 COPIES=1")
	clockBack     = strings.Fields("BACK=2")
	clockForward  = strings.Fields("FORWARD=2")
	movedAndBack  = strings.Fields("MOVES=1 COPIES=1 BACK=1 EARLY=0")
	staleProbers  = strings.Fields("MOVES=1 STALE=1")
	staleFailover = strings.Fields("MOVES=1 STALE=1 PROMOTES=1 OWN=2")
)

var sharedChecks = []check{
	{model: "shared", scope: "the address moves", defines: addressMoves},
	{model: "shared", scope: "the probers have a stale name", defines: staleProbers},
	{model: "shared", scope: "a stale name beside a promoted replica", defines: staleFailover},
	{model: "shared", scope: "the same in a large fleet, own name right", defines: narrowed(staleFailover, "DOUBT=1 NAME_RIGHT=1")},
	{model: "shared", scope: "the successor's clock is set back", defines: movedAndBack},
	{model: "shared", scope: "2 probers, and the clock is set back", defines: narrowed(clockBack, "PROBERS=2 BACK=1")},
	{model: "shared", scope: "the clock is set back by 2 ticks", defines: clockBack},
	{model: "shared", scope: "the clock jumps forward", defines: clockForward},
	{model: "shared", scope: "a running server gets an older record", defines: strings.Fields("COPIES=1 RESTORES=1")},

	{model: "shared", scope: "a stale name, and the usual lag", defines: narrowed(staleProbers, "LAG=2"), breaks: true},
	{model: "shared", scope: "a stale name in a large fleet, own name late", defines: narrowed(staleFailover, "DOUBT=1"), breaks: true},
	{model: "shared", scope: "a stale name, and a replica that was not seen", defines: narrowed(staleFailover, "BREAK=REPLICA_SEEN"), breaks: true},
	{model: "shared", scope: "the clock jumps forward, and is set back", defines: strings.Fields("FORWARD=1 BACK=1"), breaks: true},
	{model: "shared", scope: "an older record, and a clock that is set back", defines: strings.Fields("COPIES=1 RESTORES=1 BACK=1"), breaks: true},
	{model: "shared", scope: "reached: a batch counts by another's probe", defines: []string{"REACH=1"}, breaks: true},
}

var longSharedChecks = []check{
	{model: "shared", scope: "larger: a move, and a clock that is set back", defines: narrowed(addressMoves, "BACK=1 COPIES=0")},
	{model: "shared", scope: "larger: confirmations of 2 ticks, set back", defines: narrowed(clockBack, "CONFIRM=2")},
}

// sharedGuards has nil for the guards that the default scope needs.
var sharedGuards = map[string][]string{
	"turn_first":    nil,
	"turn_stamp":    nil,
	"only_passed":   nil,
	"only_reached":  addressMoves,
	"per_address":   nil,
	"names_process": movedAndBack,
	"future_turn":   clockBack,
	"report_series": clockBack,
	"anchor_series": movedAndBack,
	"after_anchor":  clockBack,
	"by_anchor":     clockBack,
	"by_age":        clockForward,
	"own_read":      addressMoves,
	"own_probes":    staleProbers,
	"own_result":    staleProbers,
	"lost_replica":  staleFailover,
	"short_doubt":   staleFailover,
	"last_heard":    staleFailover,
	"check_first":   staleFailover,
	"stays_lost":    staleFailover,
}
