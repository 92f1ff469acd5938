// Package report writes the page of a chaos run: one HTML file that needs
// nothing beside it, so that it can be mailed, archived and opened years later.
// It shows and does not judge: what was wrong comes from [judge.Verdict].
//
// [Write] turns a [Run] into a view, which the template page.html renders. The
// page's timeline has a horizontal lane for each lock, with a bar for each hold
// (the time in which a client relied on a grant), and a lane for each node or
// faulty client, with a band for each fault. A story lists the holds, faults and
// requests around one violation. Every list and text is bounded.
package report
