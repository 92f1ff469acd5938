// Package report writes the page of a chaos run: one HTML file that needs
// nothing beside it, so that it can be mailed, archived and opened years later.
// It shows and does not judge: what was wrong comes from [judge.Verdict].
package report
