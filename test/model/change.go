package main

import (
	"slices"
	"strings"
)

// This file lists the searches of change.pml. No one history needs all its guards, so each guard names its own.

func history(name, defines string) []string { return strings.Fields("HISTORY=" + name + " " + defines) }

// narrowed is a part of a scope, in which a counterexample is found sooner.
func narrowed(scope []string, defines string) []string {
	for define := range strings.FieldsSeq(defines) {
		name, _, _ := strings.Cut(define, "=")
		scope = append(slices.DeleteFunc(slices.Clone(scope), func(d string) bool { return strings.HasPrefix(d, name+"=") }), define)
	}
	return scope
}

// FAULTS is a sum: 1 lets a node restart empty, 2 be retired by hand, and 4 die.
var (
	overlap  = history("OVERLAP", "RUNS=2 FAULTS=7")
	rivals   = history("RIVALS", "RUNS=3 LOSSES=0")
	singles  = history("SINGLES", "RUNS=4 LOSSES=0 MISTAKES=1 WAY_OUT=0")
	twins    = history("TWINS", "RUNS=2 OPERATORS=1 FAULTS=7")
	onward   = history("ONWARD", "RUNS=5 OPERATORS=1")
	replace  = history("REPLACE", "RUNS=2 OPERATORS=1 FAULTS=7")
	shrink   = history("SHRINK", "RUNS=2 OPERATORS=1")
	mistaken = history("MISTAKEN", "RUNS=2 OPERATORS=1 MISTAKES=1 WAY_OUT=0")
	swap     = history("SWAP", "RUNS=1 OPERATORS=1 LOSSES=0 MISTAKES=1 WAY_OUT=0")
	leftOut  = narrowed(swap, "HISTORY=LEFT_OUT")
	misundo  = history("WRONG_UNDO", "RUNS=3 OPERATORS=1 LOSSES=0 MISTAKES=1 WAY_OUT=0")
	stale    = history("STALE", "RUNS=2 OPERATORS=1 LOSSES=0 MISTAKES=1 WAY_OUT=0")
	leases   = history("DISJOINT", "RUNS=1 OPERATORS=1 LEASES=1 WAY_OUT=0")
)

var changeChecks = []check{
	{model: "change", scope: "a move that exchanges 1 node of 3", defines: overlap},
	{model: "change", scope: "2 moves with one version", defines: rivals},
	{model: "change", scope: "the same, to lists that differ in 1 node", defines: twins},
	{model: "change", scope: "the same, 3 commands and no loss", defines: narrowed(twins, "RUNS=3 LOSSES=0")},
	{model: "change", scope: "3 moves between single nodes, with mistakes", defines: singles},
	{model: "change", scope: "a move, and one back", defines: onward},
	{model: "change", scope: "from 1 node to 3, and moves", defines: history("GROW", "RUNS=2")},
	{model: "change", scope: "another max TTL, and a move", defines: history("NEW_TTL", "RUNS=2 LOSSES=0")},
	{model: "change", scope: "a server is replaced, and moves", defines: replace},
	{model: "change", scope: "init --replace from 5 nodes to 3", defines: shrink},
	{model: "change", scope: "a wrong old list", defines: mistaken},
	{model: "change", scope: "init --replace swaps a live server", defines: swap},
	{model: "change", scope: "an undo to another list", defines: misundo},
	{model: "change", scope: "a stale old list", defines: stale},
	{model: "change", scope: "a swap during an unfinished change", defines: narrowed(swap, "RUNS=2"), breaks: true},
	{model: "change", scope: "a live server is left out", defines: leftOut},
	{model: "change", scope: "the same, and a node restarts empty", defines: narrowed(leftOut, "LOSSES=1"), breaks: true},
	{model: "change", scope: "an idle undo is taken for a list", defines: narrowed(misundo, "MISTAKES=2"), breaks: true},
	{model: "change", scope: "a move, with leases", defines: leases},
	{model: "change", scope: "a majority of the old list forgets", defines: history("GROW", "RUNS=1 OPERATORS=1 MAJORITY=1 WAY_OUT=0"), breaks: true},
	{model: "change", scope: "init --force on servers that forgot", defines: narrowed(leases, "MAJORITY=1 LOSSES=3 INIT=1"), breaks: true},
	{model: "change", scope: "a majority dies: the last resort", defines: history("DISJOINT", "RUNS=1 OPERATORS=1 MAJORITY=1 LOSSES=2 FAULTS=4"), breaks: true},
}

var longChangeChecks = []check{
	{model: "change", scope: "2 moves with one version, for ever", defines: narrowed(rivals, "RUNS=0")},
	{model: "change", scope: "3 moves between single nodes, for ever", defines: history("SINGLES", "RUNS=0 LOSSES=0")},
	{model: "change", scope: "a move, with reads one by one", defines: history("OVERLAP", "RUNS=2 LOSSES=0 TORN=1")},
	{model: "change", scope: "2 moves to lists that differ in 1 node", defines: narrowed(twins, "RUNS=3")},
	{model: "change", scope: "2 moves to lists that share 1 node", defines: history("SPREAD", "RUNS=3")},
	{model: "change", scope: "from 1 node to 3, and moves", defines: history("GROW", "RUNS=3")},
	{model: "change", scope: "another max TTL, and a move", defines: history("NEW_TTL", "RUNS=2")},
	{model: "change", scope: "another max TTL, while a server dies", defines: history("DEAD_TTL", "RUNS=3 OPERATORS=1 FAULTS=5")},
}

// changeGuards has a scope for each guard. Those with WAY_OUT=0 end with two open lists, the others in a dead end.
var changeGuards = map[string][]string{
	"conditional":   narrowed(singles, "RUNS=2"),
	"commit":        narrowed(singles, "RUNS=3"),
	"commit_first":  singles,
	"keep_old":      narrowed(singles, "OPERATORS=1"),
	"carry_open":    singles,
	"report_last":   narrowed(twins, "LOSSES=0 WAY_OUT=0"),
	"seal_majority": stale,
	"open_majority": narrowed(singles, "OPERATORS=1"),
	"not_retired":   narrowed(singles, "RUNS=3"),
	"some_list":     narrowed(singles, "OPERATORS=1"),
	"same_target":   narrowed(twins, "RUNS=3 LOSSES=0 WAY_OUT=0"),
	"no_shrink":     narrowed(shrink, "WAY_OUT=0"),
	"stay_retired":  narrowed(replace, "FAULTS=2 WAY_OUT=0"),
	"quarantine":    leases,
	"successor":     rivals,
	"by_address":    overlap,
	"not_done":      stale,
	"same_old":      misundo,
	"no_swap":       swap,
	"open_first":    overlap,
	"version_rises": onward,
	"only_finish":   twins,
}
