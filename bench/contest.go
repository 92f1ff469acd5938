package main

import (
	"cmp"
	"slices"
	"time"
)

// stamp is a time of a clock that all processes of a machine share.
type stamp int64

// stay is one acquisition.
type stay struct {
	Asked stamp `json:"asked"`
	Got   stamp `json:"got"`
	Left  stamp `json:"left"` // just before the release
}

// judge counts the stays at one lock that began during another, and returns the times from
// a release to the next holder, where that one waited already.
func judge(stays []stay) (overlaps int, gaps []time.Duration) {
	var left stamp // the latest so far
	for i, s := range slices.SortedFunc(slices.Values(stays), func(a, b stay) int { return cmp.Compare(a.Got, b.Got) }) {
		if s.Got < left {
			overlaps++
		} else if i > 0 && s.Asked <= left {
			gaps = append(gaps, time.Duration(s.Got-left))
		}
		left = max(left, s.Left)
	}
	return overlaps, gaps
}
