package main

import "strings"

// This file lists the searches of confirm.pml and slot.pml.

// The scopes that guards and assumptions are searched in.
var (
	stray         = strings.Fields("STRAYS=1")
	quorumOfOne   = strings.Fields("STRAYS=1 QUORUM=1 SETTING=1")
	groupBack     = strings.Fields("ROUTE=10 OVERLAP=0")
	plain         = strings.Fields("KIND=ADDRESS") // a part of plainBack
	plainBack     = strings.Fields("KIND=ADDRESS ROUTE=10")
	plainCut      = strings.Fields("KIND=ADDRESS CUT=WITH_REPLICA SETTING=1")
	plainEmpty    = strings.Fields("KIND=ADDRESS EMPTY=1 CONFIRM=3 MARGIN=1") // a tick is 2 s
	plainDelayed  = narrowed(plain, "DELAYS=1")
	outlived      = narrowed(plain, "EMPTY=1 MARGIN=1") // a lease can outlast its confirmation, and end within a margin
	emptyBack     = narrowed(plainBack, "EMPTY=1")
	endpoint      = strings.Fields("KIND=ADDRESS ENDPOINT=1") // a part of endpointBack
	endpointBack  = narrowed(endpoint, "ROUTE=10")
	endpointCut   = narrowed(plainCut, "ENDPOINT=1")
	endpointProxy = narrowed(endpoint, "SETTING=1")
	endpointEmpty = narrowed(endpoint, "EMPTY=1")
	endpointLate  = narrowed(endpoint, "DELAYS=1")
)

var confirmChecks = []check{
	{model: "confirm", scope: "Sentinel: a stray sentinel", defines: stray},
	{model: "confirm", scope: "Sentinel: the same, quorum 1, min-replicas", defines: quorumOfOne},
	{model: "confirm", scope: "address: 0, 1, 0", defines: plainBack},
	{model: "confirm", scope: "address: cut off with a replica", defines: plainCut},
	{model: "confirm", scope: "address: masters refuse writes", defines: narrowed(plain, "SETTING=1")},
	{model: "confirm", scope: "address: batches are delayed", defines: plainDelayed},
	{model: "confirm", scope: "address: an empty server", defines: plainEmpty},
	{model: "confirm", scope: "address: an empty server, delayed batches", defines: narrowed(plain, "EMPTY=1 DELAYS=1")},
	{model: "confirm", scope: "address: an empty server, longer leases", defines: outlived},
	{model: "confirm", scope: "address: a copy that refuses writes", defines: narrowed(outlived, "SETTING=1")},
	{model: "confirm", scope: "address: an empty server, and back", defines: emptyBack},
	{model: "confirm", scope: "Endpoint: 0, 1, 0", defines: endpointBack},
	{model: "confirm", scope: "Endpoint: cut off with a replica", defines: endpointCut},
	{model: "confirm", scope: "Endpoint: masters refuse writes", defines: endpointProxy},
	{model: "confirm", scope: "Endpoint: batches are delayed", defines: endpointLate},
	{model: "confirm", scope: "Endpoint: an empty server", defines: endpointEmpty},

	leftOpen("a stray sentinel has a quorum of 1", quorumOfOne, "BREAK=NO_STRAY_QUORUM SETTING=0"),
	leftOpen("some reach an empty server later than others", plainEmpty, "BREAK=AT_ONCE"),
	leftOpen("a holder on a copy cannot mark the original", plainEmpty, "BREAK=MARK_ARRIVES"),
	leftOpen("a holder misses the mark on its server", emptyBack, "BREAK=MARK_SEEN"),
	leftOpen("a silent replica is dropped unseen", plainCut, "BREAK=SILENCE_SEEN"),
	leftOpen("an address leads back unawares", endpointBack, "BREAK=HEIR_NOTICED"),
	{model: "confirm", scope: "reached: a lease outlives a move to a copy", defines: narrowed(plainEmpty, "REACH=1"), breaks: true},
	{model: "confirm", scope: "reached: a lease outlives SENTINEL FAILOVER", defines: []string{"REACH=1"}, breaks: true},

	{model: "slot", scope: "2 shards, 1 failover"},
	{model: "slot", scope: "a slot moves back soon after a failover", defines: []string{"BREAK=NO_QUICK_RETURN"}, breaks: true},
}

// leftOpen is a search that drops an assumption of a scope, or widens it. It has to find two holders.
func leftOpen(what string, scope []string, defines string) check {
	return check{model: "confirm", scope: what, defines: narrowed(scope, defines), breaks: true}
}

var longConfirmChecks = []check{
	{model: "confirm", scope: "Sentinel: 0, 1, 2", defines: narrowed(groupBack, "ROUTE=12")},
	{model: "confirm", scope: "Sentinel: 0, 1, 0", defines: groupBack},
	{model: "confirm", scope: "Sentinel: a TTL of 3", defines: []string{"TTL=3"}},
	{model: "confirm", scope: "address: cut off alone, min-replicas", defines: narrowed(plainCut, "CUT=ALONE")},
	{model: "confirm", scope: "address: an empty server, ticks of 2 s, delays", defines: narrowed(plainEmpty, "DELAYS=1")},
	leftOpen("two stray sentinels have a quorum of 2", stray, "BREAK=NO_STRAY_QUORUM STRAYS=2"),
	leftOpen("a sentinel is two failovers behind", groupBack, "BREAK=NONE_TWO_BEHIND"),
	{model: "slot", scope: "epochs compared: a slot moves back", defines: strings.Fields("COMPARED=1 BREAK=NO_QUICK_RETURN")},
}

// confirmGuards has for each guard a part of a scope above. The default scope is stray without its stray sentinel.
var confirmGuards = map[string][]string{
	"expires":         endpoint,
	"from_start":      nil,
	"majority":        nil,
	"peers":           narrowed(quorumOfOne, "STRAYS=0"),
	"quorum":          stray,
	"outlasts":        nil,
	"from_end":        nil,
	"at_reply":        nil,
	"only_sentinel":   endpoint,
	"at_send":         endpointLate,
	"same_process":    plain,
	"still_same":      plainDelayed,
	"only_passed":     plain,
	"promoted_long":   plain,
	"endpoint_long":   endpointEmpty,
	"within_margin":   plainEmpty,
	"silent_replica":  plainCut,
	"despite_setting": plainCut,
	"remembered":      plainCut,
	"in_check":        plainCut,
	"mute_no_proof":   endpointProxy,
	"mute_no_heir":    endpointProxy,
	"led_back":        plainBack,
	"marks_older":     endpointBack,
	"marks_first":     plainEmpty,
	"marks_ancestor":  endpointBack,
	"spares_newer":    endpointBack,
	"marked_long":     plainBack,
}
