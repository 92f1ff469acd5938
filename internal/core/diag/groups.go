package diag

import (
	"regexp"
	"slices"
	"strings"
)

// This file groups nodes or servers by what is wrong with them, so that errors and reports print each cause once.

// Report is what is wrong with one node or server.
type Report struct {
	Of   string // its name
	Text string
}

// Group is a cause, and the names of those that have it.
type Group struct {
	Of   []string
	Text string
}

// These patterns match the parts of package net's errors that differ between connections, and between servers.
var (
	localAddress  = regexp.MustCompile(`\b((?:dial|read|write) (?:tcp|udp|unix)[46]? )\S*->`)
	remoteAddress = regexp.MustCompile(`\b((?:dial|read|write) (?:tcp|udp|unix)[46]?) \S+(: )|(: lookup) [^\s:]+( on |: )`)
)

// WithoutLocalAddress returns the text of an error without the client's end of a connection, which tells the reader
// nothing, and makes equal errors differ.
func WithoutLocalAddress(text string) string { return localAddress.ReplaceAllString(text, "$1") }

// GroupByCause returns one group for each cause, in the order of the reports. Two reports have the same cause if their
// texts differ only in the addresses of a connection. A group's text keeps the server's address if all its reports
// have the same.
func GroupByCause(reports []Report) []Group {
	var groups []Group
	var causes []string
	for _, r := range reports {
		text := WithoutLocalAddress(r.Text)
		cause := remoteAddress.ReplaceAllString(text, "$1$2$3$4")

		i := slices.Index(causes, cause)
		if i < 0 {
			causes = append(causes, cause)
			groups = append(groups, Group{Of: []string{r.Of}, Text: text})
			continue
		}

		g := &groups[i]
		if !slices.Contains(g.Of, r.Of) {
			g.Of = append(g.Of, r.Of)
		}
		if g.Text != text {
			g.Text = cause
		}
	}
	return groups
}

// Names lists the names of g. The votes of a Cluster are named by its address and a number, and the address is given
// once: "redis+cluster://host:6379#0, #1".
func (g Group) Names() string {
	names := slices.Clone(g.Of)
	for i := 1; i < len(names); i++ {
		if deployment := DeploymentOf(g.Of[i]); deployment != g.Of[i] && deployment == DeploymentOf(g.Of[i-1]) {
			names[i] = strings.TrimPrefix(names[i], deployment)
		}
	}
	return strings.Join(names, ", ")
}

// voteNumber matches the end of the name of a Cluster's vote or bucket.
var voteNumber = regexp.MustCompile(`#\d+( bucket \d+)?$`)

// DeploymentOf returns the name of a node without the number that it has as a vote of a Cluster.
func DeploymentOf(node string) string { return voteNumber.ReplaceAllString(node, "") }
