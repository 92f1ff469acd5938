package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// This file runs Spin.

// result is what a search found.
type result struct {
	states         int
	took           time.Duration // with the compiler
	counterexample []string      // a shortest one, a line for each step; nil if the model holds
}

// search generates the verifier of a check in a temporary folder, and runs it.
func (c *check) search(ctx context.Context) (r result, err error) {
	start := time.Now()
	dir, err := os.MkdirTemp("", "redlock-model-")
	if err != nil {
		return r, err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	if err := os.CopyFS(dir, sources); err != nil {
		return r, err
	}
	optimize, table := "-O1", "-w24"
	switch {
	case c.model == "change", c.model == "ledger", (c.model == "failover" || c.model == "queue") && c.breaks: // much code, and few states
		optimize, table = "-O0", "-w20"
	case c.model == "confirm", c.model == "slot", c.model == "long", c.model == "refill":
		optimize, table = "-O0", "-w22"
	case c.breaks, c.model == "failover":
		optimize = "-O0" // most of these end before an optimizer would
	}
	if _, err := c.spin(ctx, dir, "-a"); err != nil {
		return r, err
	}
	// Breadth first, so that a counterexample is a shortest one. Every state is stored whole: no hash can hide one.
	if _, err := run(ctx, dir, "gcc", optimize, "-w", "-DBFS", "-DSAFETY", "-DNOREDUCE", "-DMEMLIM=8192", "-o", "pan", "pan.c"); err != nil {
		return r, err
	}
	report, err := run(ctx, dir, "./pan", table)
	if err != nil {
		return r, err
	}
	var violated bool
	if r.states, violated, err = readReport(report); err == nil && violated {
		var trail string
		trail, err = c.spin(ctx, dir, "-t", "-T", "-B")
		r.counterexample = readTrail(trail)
	}
	r.took = time.Since(start)
	return r, err
}

func (c *check) spin(ctx context.Context, dir string, args ...string) (string, error) {
	var defines []string
	for _, d := range c.defines {
		defines = append(defines, "-D"+d)
	}
	return run(ctx, dir, "spin", slices.Concat(defines, args, []string{c.model + ".pml"})...)
}

func run(ctx context.Context, dir, program string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s", program, err, out)
	}
	return string(out), nil
}

var (
	storedStates = regexp.MustCompile(`(\S+) states, stored`)
	cutShort     = regexp.MustCompile(`(?i)not completed|too small|out of memory|MEMLIM|interrupted`)
	claimFailed  = regexp.MustCompile(`assertion violated\s+[!(]`) // not that of an index out of range
)

// readReport reads the verifier's output. Anything but a complete search or a violation of the model's claim is
// an error: the verifier exits with 0 also when it runs out of memory.
func readReport(report string) (states int, violated bool, err error) {
	m := storedStates.FindStringSubmatch(report)
	violated = claimFailed.MatchString(report)
	if m == nil || !violated && (cutShort.MatchString(report) || !strings.Contains(report, "errors: 0\n")) {
		return 0, false, fmt.Errorf("the search did not reach its end:\n%s", report)
	}
	count, err := strconv.ParseFloat(m[1], 64)
	return int(count), violated, err
}

// readTrail returns the lines that the model printed while Spin replayed a counterexample.
func readTrail(trail string) (steps []string) {
	for line := range strings.Lines(trail) {
		if line = strings.TrimSpace(line); line != "" && !strings.HasPrefix(line, "spin:") {
			steps = append(steps, line)
		}
	}
	return steps
}
