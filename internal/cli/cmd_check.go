package cli

import (
	"cmp"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/rivo/uniseg"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/nodeset"
)

// checkCmd reports whether each node can vote, and how to fix its problems. With --seal it runs cmd_check_seal.go instead.
type checkCmd struct {
	Seal bool     `help:"Instead of checking, seal each server that restarted or was promoted, so that its quarantine begins now and not with the next lock request. It acquires no lock, and is safe to repeat. Exit code: 0 if all servers are sealed, even if some are in quarantine, otherwise 1."`
	Wait duration `help:"With --seal: how long to retry while a server is down, is loading its data or refuses its seal." default:"0s" placeholder:"D"`

	NoDefaults bool `help:"With --seal: if no server has a seal, write none unless --max-ttl and --list-version are given, by flag or variable. Add --cache-mode or --best-effort if the clients use it. The first seals fix these settings for all clients, so always give --no-defaults in a script that runs by itself." name:"no-defaults"`

	ScanFor duration `help:"How long to scan the servers' keys for the seals of other prefixes. 0s is no limit." default:"5s" placeholder:"5s"`
}

// checkJSON is what check --json prints.
type checkJSON struct {
	Sound          bool                 `json:"sound"`
	MaxTTLFromSeal bool                 `json:"max_ttl_from_seal,omitempty"` // this host cannot lock with its own max TTL
	Nodes          []redlock.NodeReport `json:"nodes"`
	Verdict        verdictJSON          `json:"verdict"`
}

// verdictJSON is a [redlock.Verdict].
type verdictJSON struct {
	Granted bool   `json:"granted"`
	Known   bool   `json:"known"`
	Percent int    `json:"percent"`
	Nodes   int    `json:"nodes"`
	Voting  int    `json:"voting"`
	MayFail int    `json:"may_fail"`
	Text    string `json:"text"`
}

// Run is called by kong to execute the command.
func (c *checkCmd) Run(a *app) error {
	switch {
	case c.Seal:
		return c.seal(a)
	case a.given["wait"]: // only the flag: REDLOCK_WAIT may be set for run
		return &usageError{"--wait needs --seal; to wait until all nodes vote, repeat redlock check until it exits with 0"}
	case a.given["no-defaults"]:
		return &usageError{"--no-defaults needs --seal"}
	case c.ScanFor < 0:
		return &usageError{"--scan-for must be above 0s, or 0s for no limit"}
	}

	// observer may replace the max TTL with that of the seals, so remember this host's value.
	own := a.flags.MaxTTL
	l, err := a.observer(redlock.WithLogger(logTo(io.Discard))) // the log would repeat the findings
	if err != nil {
		return err
	}
	defer l.Close()

	reports := nodeset.CommandAPIOf(l).Check(a.ctx, time.Duration(c.ScanFor))
	out := checkJSON{Sound: true, MaxTTLFromSeal: a.flags.MaxTTL != own, Nodes: reports, Verdict: verdictJSON(reports[0].Verdict)}
	if out.MaxTTLFromSeal {
		// The check has counted the votes for other clients.
		text := fmt.Sprintf("no lock is granted to this host; with a max TTL of %v, %s", time.Duration(a.flags.MaxTTL), out.Verdict.Text)
		out.Verdict = verdictJSON{Known: true, Nodes: len(reports), Text: text}
	}
	for i := range out.Nodes {
		r := &out.Nodes[i]
		if out.MaxTTLFromSeal {
			r.OK = false
			r.Findings = slices.Insert(r.Findings, 0, maxTTLFromSealFinding(time.Duration(own), time.Duration(a.flags.MaxTTL)))
		}
		out.Sound = out.Sound && r.OK
	}

	if a.flags.JSON {
		err = a.printJSON(out)
	} else {
		for _, line := range checkLines(out.Nodes, a.proseWidth()) {
			fmt.Fprintln(a.stdout, line)
		}
		fmt.Fprintln(a.stdout)
		fmt.Fprintln(a.stdout, out.Verdict.Text) // not wrapped, so that the last line has all of it
	}

	if err == nil && !out.Sound {
		return exitError(exitFailed)
	}
	return err
}

// maxTTLFromSealFinding is the finding for a check that took the max TTL from the seals. It is a problem, since no node
// votes for this host.
func maxTTLFromSealFinding(own, sealed time.Duration) redlock.Finding {
	return redlock.Finding{
		Severity: redlock.Problem,
		What:     fmt.Sprintf("this host cannot lock with its default max TTL of %v: the check took the max TTL of %v from the seals", own, sealed),
		Do:       fmt.Sprintf("to lock from here, set REDLOCK_MAX_TTL=%v or pass --max-ttl %v", sealed, sealed),
	}
}

// checkLines returns a table of the nodes, followed by each distinct finding with the nodes that have it. The most
// severe findings come first.
func checkLines(reports []redlock.NodeReport, width int) []string {
	rows := [][]string{{"STATE", "ROUND TRIP", "NODE"}} // the node is last, since a Sentinel group's name is long
	for _, r := range reports {
		state := "healthy"
		if !r.OK {
			state = redlock.Problem.String()
		}
		trip := "-"
		if r.RoundTrip > 0 {
			trip = shortDuration(r.RoundTrip)
		}
		rows = append(rows, []string{state, trip, r.Node})
	}

	// Take the first two columns from the aligned table, and wrap a long node name within the third.
	var lines []string
	table := columns(rows)
	nodeColumn := strings.Index(table[0], "NODE")
	for i, row := range rows {
		lines = append(lines, wrap(string([]rune(table[i])[:nodeColumn]), row[2], width)...)
	}

	for _, f := range groupFindings(reports) {
		nodes := f.nodes.Names()
		if len(reports) > 1 && len(f.nodes.Of) == len(reports) {
			nodes = "all nodes"
		}
		lines = slices.Concat(lines, []string{""}, wrap(f.severity.String()+": ", nodes, width), wrap("  ", f.nodes.Text, width), adviceLines(f.do, width))
	}
	return lines
}

// groupedFinding is a finding, with all nodes that have it.
type groupedFinding struct {
	severity redlock.Severity
	do       string
	nodes    diag.Group
}

// groupFindings returns each cause once, the most severe first. Causes that have the same advice stand together.
func groupFindings(reports []redlock.NodeReport) (grouped []groupedFinding) {
	var remedies []redlock.Finding // without What
	causesOf := make(map[redlock.Finding][]diag.Report)
	for _, r := range reports {
		for _, f := range r.Findings {
			remedy := redlock.Finding{Severity: f.Severity, Do: f.Do}
			if causesOf[remedy] == nil {
				remedies = append(remedies, remedy)
			}
			causesOf[remedy] = append(causesOf[remedy], diag.Report{Of: r.Node, Text: f.What})
		}
	}

	slices.SortStableFunc(remedies, func(a, b redlock.Finding) int { return cmp.Compare(b.Severity, a.Severity) })
	for _, remedy := range remedies {
		for _, nodes := range diag.GroupByCause(causesOf[remedy]) {
			grouped = append(grouped, groupedFinding{remedy.Severity, remedy.Do, nodes})
		}
	}
	return grouped
}

// adviceLines wraps an advice. A Redis command at its end stays on one line, so that it can be pasted.
func adviceLines(advice string, width int) []string {
	const lead = "  do: "
	prose, command, hasCommand := strings.Cut(advice, diag.CommandLead)
	if !hasCommand {
		return wrap(lead, advice, width)
	}
	return append(wrap(lead, prose+diag.CommandLead, width), strings.Repeat(" ", len(lead))+command)
}

// proseWidth returns the width at which sentences wrap: the terminal's, limited to a readable range. It is 80 for a
// pipe, whose output often reaches a terminal, too.
func (a *app) proseWidth() int {
	if width := a.outputWidth(); width < math.MaxInt {
		return min(max(width, 40), 100)
	}
	return 80
}

// wrap breaks text into lines of at most width columns. The first line begins with lead, and the others are indented to
// match. Lines break at a space; a word that is too long breaks after a comma, or else at the width.
func wrap(lead, text string, width int) (lines []string) {
	indent := textWidth(lead)
	for text = shorten(escape(text), longestLine); text != ""; lead = strings.Repeat(" ", indent) {
		// One character may be wider than the room. The line still takes it, or the text would never end.
		first, _, _, _ := uniseg.FirstGraphemeClusterInString(text, -1)
		end := max(fitting(characters(text), width-indent), len(first))
		if end < len(text) {
			// The character that does not fit may itself be the space. An index is 0 if nothing was found.
			afterSpace := strings.LastIndexByte(text[:end+1], ' ') + 1
			afterComma := strings.LastIndexByte(text[:end], ',') + 1
			end = cmp.Or(afterSpace, afterComma, end)
		}

		lines = append(lines, strings.TrimRight(lead+text[:end], " "))
		text = text[end:]
	}
	return lines
}
