package main

import (
	"slices"
	"testing"
	"time"

	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// TestJudge has stays of which every finding is known.
func TestJudge(t *testing.T) {
	overlaps, gaps := judge([]stay{
		{Asked: 0, Got: 30, Left: 40}, // the order is not that of time
		{Asked: 0, Got: 10, Left: 20},
		{Asked: 45, Got: 50, Left: 60}, // nobody waited at 40: no hand-over
	})
	if overlaps != 0 || !slices.Equal(gaps, []time.Duration{10}) {
		t.Errorf("%d overlaps, gaps %v", overlaps, gaps)
	}
	for name, s := range map[string][]stay{
		"inside":               {{Got: 10, Left: 100}, {Got: 20, Left: 30}},
		"in a longer, earlier": {{Got: 10, Left: 100}, {Got: 120, Left: 130}, {Got: 125, Left: 140}},
		"past a shorter":       {{Got: 10, Left: 100}, {Got: 100, Left: 110}, {Got: 50, Left: 60}},
	} {
		if overlaps, _ := judge(s); overlaps != 1 {
			t.Errorf("%s: %d overlaps, want 1", name, overlaps)
		}
	}
}

// TestCrew has two processes, and an implementation that
// nobody knows.
func TestCrew(t *testing.T) {
	testmain.NeedRedis(t)
	srv, err := startServers(t.Context(), 1)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = srv.close() })
	c, err := newCrew(t.Context(), maker{name: nameRedlock}, srv.addrs, 2)
	if err != nil {
		t.Fatal(err)
	}
	defer c.close()

	j := job{Name: "crew", Start: now(), Hold: time.Millisecond}
	stays, err := c.do(j, j)
	if overlaps, _ := judge(stays); err != nil || len(stays) != 2 || overlaps != 0 {
		t.Errorf("stays %v, %d overlaps: %v", stays, overlaps, err)
	}

	if _, err := newCrew(t.Context(), maker{name: "nobody"}, srv.addrs, 1); err == nil {
		t.Error("an implementation that nobody knows was opened")
	}
}
