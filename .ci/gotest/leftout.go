package main

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// This file tells what a run has left out.

// omission is a group of tests that did not run.
type omission struct {
	what   string
	remedy string // the command that runs them, if what does not say it
}

var nestedModulesLeftOut = omission{"the nested modules: integrations, containers, databases", "make test-long"}

// longTests are the tests that testmain.Long skips, by their kind.
var longTests = map[kind]omission{
	ordinary: {"long tests", "make test-long"},
	compute:  {"long simulations and searches", "make test-compute"},
	campaign: {"campaigns on real servers", "make campaigns"},
}

// omissionOf returns the group of a test of pkg that was skipped for this reason.
func omissionOf(pkg string, k kind, reason string) omission {
	switch {
	case reason == testmain.LongReason:
		return longTests[k]
	case reason == testmain.ReleaseReason:
		return omission{"tests that are too long for the gate", "make race-all"}
	case strings.HasPrefix(reason, testmain.Lacking):
		return omission{"for want of " + strings.TrimPrefix(reason, testmain.Lacking), ".ci/run installs it"}
	}
	return omission{"in " + strings.TrimPrefix(pkg, rootPath+"/") + ": " + cmp.Or(reason, "no reason is given"), ""}
}

// showOmissions prints a line for each group, the largest first. A group of unknown size has the count 0.
func showOmissions(out io.Writer, counts map[omission]int) {
	if len(counts) == 0 {
		return
	}
	fmt.Fprintln(out, "left out:")
	groups := slices.SortedFunc(maps.Keys(counts), func(a, b omission) int { return strings.Compare(a.what, b.what) })
	slices.SortStableFunc(groups, func(a, b omission) int { return counts[b] - counts[a] })
	for _, group := range groups {
		count, text := fmt.Sprint(counts[group]), group.what
		if counts[group] == 0 {
			count = ""
		}
		if group.remedy != "" {
			text += " (" + group.remedy + ")"
		}
		fmt.Fprintf(out, "%5s %s\n", count, text)
	}
}
