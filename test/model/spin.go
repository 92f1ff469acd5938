package main

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io/fs"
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
	recalled       bool          // an earlier run has made this search
	counterexample []string      // a shortest one, a line for each step; nil if the model holds
}

// output is what Spin and its verifier printed in a search.
type output struct {
	Report string `json:"report"`
	Trail  string `json:"trail"` // the replay of a counterexample
}

// search returns the result of a check: from the memory if that has the same search, and otherwise from Spin.
func (c *check) search(ctx context.Context, models fs.FS, earlier memory) (r result, err error) {
	start := time.Now()
	dir, err := os.MkdirTemp("", "redlock-model-")
	if err != nil {
		return r, err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	err = os.CopyFS(dir, models)
	if err != nil {
		return r, err
	}
	key, err := c.hashInputs(ctx, dir)
	if err != nil {
		return r, err
	}
	out, recalled := earlier.recall(key)
	if !recalled {
		out, err = c.verify(ctx, dir)
		if err != nil {
			return r, err
		}
		earlier.keep(key, out)
	}
	r = result{took: time.Since(start), recalled: recalled, counterexample: readTrail(out.Trail)}
	r.states, _, err = readReport(out.Report)
	return r, err
}

// hashInputs returns a hash of all that decides a search: the preprocessed model, Spin's version and the flags.
func (c *check) hashInputs(ctx context.Context, dir string) (string, error) {
	model, err := run(ctx, dir, "gcc", slices.Concat([]string{"-std=gnu99", "-E", "-P", "-x", "c"}, c.defineFlags(), []string{c.model + ".pml"})...)
	if err != nil {
		return "", err
	}
	version, err := run(ctx, dir, "spin", "-V")
	compiler, verifier := c.flags()
	return fmt.Sprintf("%x", sha256.Sum256(fmt.Append(nil, version, compiler, verifier, model))), err
}

// flags returns the arguments of the compiler and of the verifier.
func (c *check) flags() (compiler, verifier []string) {
	optimize, table := "-O1", "-w24"
	switch {
	case c.model == "change", c.model == "ledger", (c.model == "failover" || c.model == "queue") && c.breaks: // much code, and few states
		optimize, table = "-O0", "-w20"
	case c.model == "confirm", c.model == "shared", c.model == "slot", c.model == "long", c.model == "refill":
		optimize, table = "-O0", "-w22"
	case c.breaks, c.model == "failover":
		optimize = "-O0" // most of these end before an optimizer would
	}
	// Breadth first, so that a counterexample is a shortest one. Every state is stored whole: no hash can hide one.
	return []string{optimize, "-w", "-DBFS", "-DSAFETY", "-DNOREDUCE", "-DMEMLIM=8192", "-o", "pan", "pan.c"}, []string{table}
}

// verify generates the verifier of a check in dir, and runs it. A search that does not reach its end is an error.
func (c *check) verify(ctx context.Context, dir string) (out output, err error) {
	_, err = c.spin(ctx, dir, "-a")
	if err != nil {
		return out, err
	}
	compiler, verifier := c.flags()
	_, err = run(ctx, dir, "gcc", compiler...)
	if err != nil {
		return out, err
	}
	out.Report, err = run(ctx, dir, "./pan", verifier...)
	if err != nil {
		return out, err
	}
	_, violated, err := readReport(out.Report)
	if err == nil && violated {
		out.Trail, err = c.spin(ctx, dir, "-t", "-T", "-B")
	}
	return out, err
}

func (c *check) defineFlags() (flags []string) {
	for _, d := range c.defines {
		flags = append(flags, "-D"+d)
	}
	return flags
}

func (c *check) spin(ctx context.Context, dir string, args ...string) (string, error) {
	return run(ctx, dir, "spin", slices.Concat(c.defineFlags(), args, []string{c.model + ".pml"})...)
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
		line = strings.TrimSpace(line)
		if line != "" && !strings.HasPrefix(line, "spin:") {
			steps = append(steps, line)
		}
	}
	return steps
}
