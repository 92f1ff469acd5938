package main

import (
	"embed"
	"regexp"
	"slices"
)

// This file lists what is searched.

//go:embed *.pml
var sources embed.FS

// check is one search of a model.
type check struct {
	model   string
	scope   string   // the defines, in words
	defines []string // of the preprocessor
	rule    string   // what the guard that is taken away demands; "" if all guards are on
	breaks  bool     // the search has to find a counterexample
}

// gateChecks are the scopes of make model, the slowest first.
var gateChecks = []check{
	{model: "fence", scope: "3 nodes, 1 forgets and has a wrong clock"},
	{model: "fence", scope: "3 nodes, all forget, clocks right", defines: []string{"FORGETFUL=3", "WRONG_CLOCKS=0"}},
	{model: "ticket", scope: "3 nodes, all restart, 1 call of Ticket", defines: []string{"FORGETFUL=3", "GIVES=1"}},
	{model: "node", scope: "1 node, 2 tokens, TTLs 2 to 3"},
	{model: "lock", scope: "3 nodes, all forget, TTLs 1 to 2", defines: []string{"FORGETFUL=3"}},
	{model: "ticket", scope: "3 nodes, 1 restarts, 2 calls of Ticket"},
	{model: "record", scope: "3 nodes, 2 hosts, 2 ticks"},
	{model: "long", scope: "3 nodes, all forget, TTL 4, max TTL 2"},
	{model: "refill", scope: "3 nodes, unlocks by value, rolling restarts"},
	{model: "refill", scope: "an unlock misses a node, and another forgets", defines: []string{"SCENES=FORGOTTEN"}, breaks: true},
	{model: "skip", scope: "3 masters in a row"},
	{model: "skip", scope: "two losses are as close as the clocks", defines: []string{"GAP=1"}, breaks: true},
	{model: "parts", scope: "3 places, 3 callers"},
	{model: "setback", scope: "1 node, 2 lengths"},
	{model: "setback", scope: "reached: a quarantine is cut", defines: []string{"REACH=CUT"}, breaks: true},
	{model: "setback", scope: "reached: a quarantine cannot be cut", defines: []string{"REACH=UNCUT"}, breaks: true},
	{model: "stranger", scope: "2 configured addresses, 1 learned"},
	{model: "stranger", scope: "a client starts on a stale name", defines: []string{"BREAK=STARTS_AT_HOME"}, breaks: true},
	{model: "stranger", scope: "no name leads home in a long outage", defines: []string{"BREAK=SHORT_DOUBT"}, breaks: true},
	{model: "stranger", scope: "strangers have all addresses", defines: []string{"BREAK=ONE_ADDRESS_KEPT"}, breaks: true},
	{model: "stranger", scope: "reached: a client follows to a new Cluster", defines: []string{"REACH=1"}, breaks: true},
	{model: "alone", scope: "1 node, 2 mutexes, outages, Breaks and unlocks"},
	{model: "alone", scope: "an outage after a holder was cut off", defines: []string{"LATE_OUTAGES=true"}, breaks: true},
	{model: "alone", scope: "the node forgets a Break", defines: []string{"FORGETS_BREAKS=true"}, breaks: true},
	{model: "record", scope: "a node loses what only one other has", defines: []string{"LOSSES=1"}, breaks: true},
}

// longChecks are those of make model-long.
var longChecks = []check{
	{model: "node", scope: "1 node, 2 tokens, TTLs 2 to 5", defines: []string{"TTL=5"}},
	{model: "lock", scope: "3 nodes, all forget, TTLs 1 to 3", defines: []string{"FORGETFUL=3", "TTL=3"}},
	{model: "fence", scope: "3 nodes, 2 forget, 1 with a wrong clock", defines: []string{"FORGETFUL=2"}},
	{model: "fence", scope: "3 nodes, 1 with a clock a quarantine late", defines: []string{"LATE=4"}},
	{model: "fence", scope: "a clock is early, then half a quarantine late", defines: []string{"LATE=2"}},
	{model: "fence", scope: "2 nodes have wrong clocks", defines: []string{"FORGETFUL=2", "WRONG_CLOCKS=2"}, breaks: true},
	{model: "ticket", scope: "3 nodes, all restart, 2 calls of Ticket", defines: []string{"FORGETFUL=3"}},
}

var models = []string{"node", "lock", "long", "refill", "alone", "fence", "skip", "record", "ticket", "parts", "queue", "change", "failover", "confirm", "shared", "slot", "ledger", "setback", "stranger"}

// guardScopes has the scope of each guard, for the models in which no one scope needs them all.
var guardScopes = map[string]map[string][]string{
	"queue": queueGuards, "change": changeGuards, "failover": failoverGuards, "confirm": confirmGuards, "ledger": ledgerGuards,
	"shared": sharedGuards,
}

var (
	guardList = regexp.MustCompile(`(?s)\nmtype = \{(.*?)\n\};`)
	guardName = regexp.MustCompile(`(?m)^\s*(\w+),?\s*(?:/\* (.*) \*/)?$`)
)

// guard is a rule of a model that a search can take away.
type guard struct{ name, rule string }

// guardsOf returns the guards that a model lists. Taking them from there leaves none without its check.
func guardsOf(source []byte) (guards []guard) {
	for _, list := range guardList.FindAllSubmatch(source, -1) {
		for _, m := range guardName.FindAllSubmatch(list[1], -1) {
			guards = append(guards, guard{string(m[1]), string(m[2])})
		}
	}
	return slices.DeleteFunc(guards, func(g guard) bool { return g.name == "none" })
}

// guardChecks takes each guard of each model away. A model's default scope lies within one of gateChecks,
// as those of guardScopes do within scopes that hold, so a counterexample is due to the missing guard.
func guardChecks() (checks []check, err error) {
	for _, model := range models {
		source, err := sources.ReadFile(model + ".pml")
		if err != nil {
			return nil, err
		}
		for _, g := range guardsOf(source) {
			c := check{model: model, scope: "without " + g.name, rule: g.rule, defines: []string{"WITHOUT=" + g.name}, breaks: true}
			c.defines = append(c.defines, guardScopes[model][g.name]...)
			checks = append(checks, c)
		}
	}
	return checks, nil
}
