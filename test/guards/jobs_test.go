package guards_test

import (
	"testing"

	"github.com/redlock-go/redlock/internal/testing/simjobs"
)

// This file plays package simjobs without a guard of ticks or tickets, to show that its checks can fail.

// maxJobSeeds is the number of seeds within which simjobs has to catch a mutant. Half of the seeds or more catch each,
// but not always the same ones, since the order of goroutines is not seeded. Only a mutant that survives uses it up.
const maxJobSeeds = 40

func jobsFail(t *testing.T) {
	requireViolation(t, func(seed uint64) simjobs.Result { return simjobs.Jobs(t, seed, simjobs.JobSettings{Ticks: 60}) })
}

func ticketsFail(t *testing.T) {
	requireViolation(t, func(seed uint64) simjobs.Result { return simjobs.Tickets(t, seed, simjobs.TicketSettings{Tickets: 60}) })
}

func requireViolation(t *testing.T, play func(seed uint64) simjobs.Result) {
	t.Helper()
	for seed := range uint64(maxJobSeeds) {
		if violation := play(seed).Violation; violation != "" {
			t.Logf("seed %d: %s", seed, violation)
			return
		}
	}
	t.Fatalf("the mutant survived %d seeds", maxJobSeeds)
}
