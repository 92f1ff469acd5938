package main

// This file lists the searches of ledger.pml.

var (
	mostlyDefault = []string{"CACHE_TOKENS=1"}
	counterOnly   = []string{"FENCING"}
)

var ledgerChecks = []check{
	{model: "ledger", scope: "2 tokens of the cache mode, 1 of the default"},
	{model: "ledger", scope: "1 token of the cache mode, 2 of the default", defines: mostlyDefault},
	{model: "ledger", scope: "a counter, and a clock that is set back", defines: counterOnly},
	{model: "ledger", scope: "reached: a lease survives an eviction", defines: []string{"REACH=SURVIVAL"}, breaks: true},
	{model: "ledger", scope: "reached: a release frees an evicted lock", defines: []string{"REACH=EARLY_GRANT"}, breaks: true},
}

// ledgerGuards has nil for the guards that the default scope needs.
var ledgerGuards = map[string][]string{
	"restore":         nil,
	"record_renewals": nil,
	"end_own_entry":   nil,
	"over_reserved":   nil,
	"spare_string":    mostlyDefault,
	"spare_readers":   mostlyDefault,
	"refuse_beside":   nil,
	"needs_marker":    nil,
	"plain_refresh":   nil,
	"marker_score":    nil,
	"keep_quarantine": nil,
	"mode_in_seal":    nil,
	"counter_entry":   counterOnly,
	"high_water":      counterOnly,
	"lift_to_entry":   counterOnly,
	"lift_to_mark":    counterOnly,
}
