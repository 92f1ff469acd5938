package chaos_test

import (
	"errors"
	"testing"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// This is the crash that breaks textbook Redlock. A bare quorum has granted a lease, and one node of it restarts empty.
// Together with the third node, it could now grant the lock again. Here it does not vote until every lease that it lost
// has expired. The holder's renewal restores the key there, so the holder keeps its lease.
func TestEmptyRestartOfOneNodeMakesNoSecondHolder(t *testing.T) {
	testmain.Long(t)
	const ttl = 3 * time.Second // enough for a restart and two renewals
	const quarantine = ttl + ttl/100 + 2*time.Second

	servers, addrs := startServers(t, 3)
	initNodes(t, addrs, settings(ttl)...)
	holder := newLocker(t, addrs, settings(ttl)...)
	rival := newLocker(t, addrs, settings(ttl)...)
	if _, err := rival.Inspect(t.Context(), "n"); err != nil { // connects the rival before the fault
		t.Fatal(err)
	}

	// With the third node dead, the lease has only a bare quorum.
	servers[2].Kill()
	lease, err := holder.Acquire(t.Context(), "n")
	if err != nil {
		t.Fatal(err)
	}

	killed := time.Now()
	if err := servers[1].Restart(t.Context(), true); err != nil {
		t.Fatal(err)
	}
	back := time.Now()

	key := "lock:n"
	c := admin(t, addrs[1])
	readded := eventually(t, ttl, "the renewal puts the key back", func() bool {
		got, err := c.Get(t.Context(), key).Result()
		return err == nil && got == lease.Token()
	})
	t.Logf("key back on the emptied node after %v", readded)

	// The rival keeps trying until after the end of the quarantine.
	var quarantined, held int
	var firstVote time.Duration // when the node was first seen to vote again
	for time.Since(back) < quarantine+2*time.Second {
		got, err := rival.TryAcquire(t.Context(), "n")
		switch {
		case err == nil:
			t.Fatalf("second holder (%s) %v after the restart; the first says %v", got.Token(), time.Since(back), lease.Err())
		case errors.Is(err, redlock.ErrQuarantined):
			quarantined++
		case errors.Is(err, redlock.ErrHeld): // needs a quorum of votes, so the restarted node has voted
			held++
			if firstVote == 0 {
				firstVote = time.Since(killed)
			}
		}

		if err := lease.Err(); err != nil {
			t.Fatalf("the holder lost its lease %v after the restart: %v", time.Since(back), err)
		}
		time.Sleep(5 * time.Millisecond)
	}

	t.Logf("rival refused %d times by quarantine, %d times as held (first %v after the restart, the quarantine is %v)", quarantined, held, firstVote, quarantine)
	votedEarly := held > 0 && firstVote < quarantine
	if quarantined == 0 || votedEarly {
		t.Errorf("the node voted again after only %v, the quarantine is %v", firstVote, quarantine)
	}
	if held == 0 {
		t.Error("the node did not vote again after its quarantine")
	}

	if err := lease.Release(t.Context()); err != nil {
		t.Errorf("Release after all that: %v", err)
	}
	after, err := rival.Acquire(t.Context(), "n", redlock.WithWait(2*time.Second))
	if err != nil {
		t.Fatalf("the rival's turn: %v", err)
	}
	if err := after.Release(t.Context()); err != nil {
		t.Errorf("Release: %v", err)
	}

	mustHaveNoLockKeys(t, addrs[0])
	mustHaveNoLockKeys(t, addrs[1])
}

// All nodes restart empty, and no renewal restores the key. The nodes must not grant the lock again before the lost
// lease has expired.
func TestEmptyRestartOfAllNodesMakesNoSecondHolder(t *testing.T) {
	testmain.Long(t)
	const ttl = time.Second
	servers, addrs := startServers(t, 3)
	initNodes(t, addrs, settings(ttl)...)
	holder := newLocker(t, addrs, settings(ttl)...)
	rival := newLocker(t, addrs, settings(ttl)...)

	lease, err := holder.Acquire(t.Context(), "n", redlock.WithoutRenewal())
	if err != nil {
		t.Fatal(err)
	}
	until := lease.Until()

	for _, s := range servers {
		if err := s.Restart(t.Context(), true); err != nil {
			t.Fatal(err)
		}
	}

	start := time.Now()
	second, err := rival.Acquire(t.Context(), "n", redlock.WithWait(10*time.Second))
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("second holder %v after the restart of all three, %v after the first one's end", time.Since(start), time.Since(until))
	if time.Now().Before(until) {
		t.Errorf("two holders: the second before %v, the end of the first", until)
	}

	if err := second.Release(t.Context()); err != nil {
		t.Errorf("Release: %v", err)
	}
	_ = lease.Release(t.Context()) // fails, since the lease has expired
}
