package main

import "strings"

// This file lists the searches of confirm.pml and slot.pml.

// The scopes that guards and assumptions are searched in.
var (
	stray         = strings.Fields("STRAYS=1")
	quorumOfOne   = strings.Fields("STRAYS=1 QUORUM=1 SETTING=1")
	groupBack     = strings.Fields("ROUTE=10 OVERLAP=0")
	endpointCut   = strings.Fields("KIND=ENDPOINT CUT=WITH_REPLICA SETTING=1")
	endpointProxy = strings.Fields("KIND=ENDPOINT SETTING=1")
	plainProxy    = strings.Fields("KIND=UNDECLARED SETTING=1")
	plainBack     = strings.Fields("KIND=UNDECLARED ROUTE=10")
	plain         = strings.Fields("KIND=UNDECLARED") // a part of plainBack
)

var confirmChecks = []check{
	{model: "confirm", scope: "Sentinel: a stray sentinel", defines: stray},
	{model: "confirm", scope: "Sentinel: the same, quorum 1, min-replicas", defines: quorumOfOne},
	{model: "confirm", scope: "endpoint: cut off with a replica", defines: endpointCut},
	{model: "confirm", scope: "endpoint: masters refuse writes", defines: endpointProxy},
	{model: "confirm", scope: "undeclared: masters refuse writes", defines: plainProxy},
	{model: "confirm", scope: "undeclared: 0, 1, 0", defines: plainBack},
	{model: "confirm", scope: "undeclared: batches are delayed", defines: narrowed(plain, "DELAYS=1")},

	leftOpen("a stray sentinel has a quorum of 1", quorumOfOne, "BREAK=NO_STRAY_QUORUM SETTING=0"),
	leftOpen("undeclared: cut off with the old master", plain, "BREAK=NOT_CUT_OFF CUT=ALONE"),
	leftOpen("undeclared: a probe fails after the move", plain, "BREAK=PROBES_ARRIVE"),
	leftOpen("undeclared: a move to an empty server", plain, "BREAK=NOT_EMPTY"),
	leftOpen("undeclared: led back unawares", plainBack, "BREAK=ALL_SAW_HEIR"),
	{model: "confirm", scope: "reached: a lease outlives SENTINEL FAILOVER", defines: []string{"REACH=1"}, breaks: true},

	{model: "slot", scope: "2 shards, 1 failover"},
	{model: "slot", scope: "a slot moves back soon after a failover", defines: []string{"BREAK=NO_QUICK_RETURN"}, breaks: true},
}

// leftOpen is a search that drops an assumption of a scope. It has to find two holders.
func leftOpen(what string, scope []string, defines string) check {
	return check{model: "confirm", scope: what, defines: narrowed(scope, defines), breaks: true}
}

var longConfirmChecks = []check{
	{model: "confirm", scope: "Sentinel: 0, 1, 2", defines: narrowed(groupBack, "ROUTE=12")},
	{model: "confirm", scope: "Sentinel: 0, 1, 0", defines: groupBack},
	{model: "confirm", scope: "Sentinel: a TTL of 3", defines: []string{"TTL=3"}},
	{model: "confirm", scope: "undeclared: cut off alone, min-replicas", defines: narrowed(plainProxy, "CUT=ALONE")},
	leftOpen("two stray sentinels have a quorum of 2", stray, "BREAK=NO_STRAY_QUORUM STRAYS=2"),
	leftOpen("a sentinel is two failovers behind", groupBack, "BREAK=NONE_TWO_BEHIND"),
	{model: "slot", scope: "epochs compared: a slot moves back", defines: strings.Fields("COMPARED=1 BREAK=NO_QUICK_RETURN")},
}

// confirmGuards has for each guard a part of a scope above. The default scope is stray without its stray sentinel.
var confirmGuards = map[string][]string{
	"expires":         plain,
	"from_start":      nil,
	"majority":        nil,
	"peers":           narrowed(quorumOfOne, "STRAYS=0"),
	"quorum":          stray,
	"outlasts":        nil,
	"from_end":        nil,
	"at_reply":        nil,
	"only_sentinel":   endpointCut,
	"silent_replica":  endpointCut,
	"despite_setting": endpointCut,
	"mute_no_proof":   endpointProxy,
	"mute_no_heir":    endpointProxy,
	"follows_probe":   plain,
	"mute_successor":  plainProxy,
	"had_replicas":    plain,
	"was_promoted":    plainBack,
	"first_replica":   plain,
	"led_back":        plainBack,
}
