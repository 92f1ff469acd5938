package main

import "strings"

// This file lists the searches of queue.pml.

var (
	contended   = strings.Fields("NEWCOMERS=1 EXPIRY=1")
	movingEntry = strings.Fields("CALLERS=2 RESERVES=0")
	exclusion   = narrowed(contended, "CLAIMS=EXCLUSION EXPIRY=0")
	order       = narrowed(movingEntry, "CLAIMS=ORDER")
)

var queueChecks = []check{
	{model: "queue", scope: "2 waiters and a newcomer; anything expires", defines: contended},
	{model: "queue", scope: "3 fair callers in 2 processes", defines: movingEntry},
}

// queueGuards names one claim for each guard, so that the counterexample is of the claim that the guard is for.
var queueGuards = map[string][]string{
	"no_vote":       exclusion,
	"take_reserved": exclusion,
	"reserve_free":  exclusion,
	"pass_reserved": exclusion,
	"one_number":    {"CLAIMS=AGREEMENT"},
	"renumber":      narrowed(movingEntry, "CLAIMS=AGREEMENT"),
	"in_turn":       {"CLAIMS=ORDER"},
	"largest_offer": {"CLAIMS=ORDER"},
	"raise_counter": order,
	"own_number":    order,
	"keep_entry":    order,
	"wake_on_leave": {"CLAIMS=WAKING"},
	"wake_on_move":  narrowed(movingEntry, "CLAIMS=WAKING"),
}
