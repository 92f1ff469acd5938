package redlock

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/vote"
)

// every calls f with every sequence of length n over the votes.
func every(n int, votes []vote.Vote, f func([]vote.Vote)) {
	seq := make([]vote.Vote, n)
	var fill func(int)
	fill = func(i int) {
		if i == n {
			f(seq)
			return
		}
		for _, v := range votes {
			seq[i] = v
			fill(i + 1)
		}
	}
	fill(0)
}

// truth is what a round should say when all votes are in, written down from the
// promise (P1, P2) and not from the code.
func truth(seq []vote.Vote) verdict {
	n, g, h, c := len(seq), 0, 0, 0
	for _, v := range seq {
		switch v {
		case vote.Foreign:
			return badConfig
		case vote.Granted:
			g++
		case vote.Held:
			h++
		case vote.Misconfigured:
			c++
		}
	}
	q := n/2 + 1
	switch {
	case g >= q:
		return granted
	case g+h >= q:
		return held
	case n-c < q:
		return badConfig
	}
	return noQuorum
}

// Every outcome in every order for N ≤ 7: the verdict, once given, stands, and
// is given no later than it could be.
func TestRoundAllOutcomesAndOrders(t *testing.T) {
	votes := []vote.Vote{vote.Granted, vote.Held, vote.Failed, vote.Misconfigured}
	for n := 1; n <= 7; n++ {
		t.Run(fmt.Sprint("N=", n), func(t *testing.T) {
			every(n, votes, func(seq []vote.Vote) {
				r := newRound(n, nil)
				decided := undecided
				for i, v := range seq {
					got := r.cast(i, v)
					if decided != undecided && got != decided {
						t.Fatalf("%v: verdict changed from %v to %v at %d", seq, decided, got, i)
					}
					decided = got
					if want := certain(seq[:i+1], n); want != undecided && got == undecided {
						t.Fatalf("%v: undecided after %d votes, although only %v is possible", seq, i+1, want)
					}
				}
				want := truth(seq)
				// Failures are told from configuration as soon as a majority is
				// out of reach, so which of the two it is may depend on the order.
				if decided != want && (want != badConfig || decided != noQuorum) && (want != noQuorum || decided != badConfig) {
					t.Fatalf("%v: %v, want %v", seq, decided, want)
				}
				g, h, f, p := r.tally()
				if g+h+f+p != n || p != 0 {
					t.Fatalf("%v: the tally %d %d %d %d does not add up to %d", seq, g, h, f, p, n)
				}
			})
		})
	}
}

// certain is the verdict that every completion of a prefix leads to, for the
// two that the caller waits for: granted, and not granted.
func certain(prefix []vote.Vote, n int) verdict {
	g, h, bad := 0, 0, 0
	for _, v := range prefix {
		switch v {
		case vote.Granted:
			g++
		case vote.Held:
			h++
		default:
			bad++
		}
	}
	q := n/2 + 1
	open := n - len(prefix)
	switch {
	case g >= q:
		return granted
	case g+open < q && g+h >= q:
		return held
	case bad > n-q:
		return noQuorum
	}
	return undecided
}

func TestRoundForeignSealEndsIt(t *testing.T) {
	r := newRound(3, nil)
	require.Equal(t, undecided, r.cast(0, vote.Granted))
	require.Equal(t, badConfig, r.cast(1, vote.Foreign))
	require.Equal(t, badConfig, r.cast(2, vote.Granted), "no vote counts any more")
}

func TestRoundFirstVoteOfANodeCounts(t *testing.T) {
	r := newRound(3, nil)
	r.cast(0, vote.Granted)
	require.Equal(t, undecided, r.cast(0, vote.Granted), "one node is one vote")
	require.Equal(t, undecided, r.cast(1, vote.Pending))
	require.Equal(t, granted, r.cast(1, vote.Granted))
}

func TestRoundExpire(t *testing.T) {
	for _, c := range []struct {
		name  string
		votes []vote.Vote
		want  verdict
	}{
		{"nobody answers", []vote.Vote{0, 0, 0}, noQuorum},
		{"one grants", []vote.Vote{vote.Granted, 0, 0}, noQuorum},
		{"a majority votes, split", []vote.Vote{vote.Granted, vote.Held, 0}, held},
		{"a majority is misconfigured", []vote.Vote{vote.Misconfigured, vote.Misconfigured, 0}, badConfig},
		{"decided before", []vote.Vote{vote.Granted, vote.Granted, 0}, granted},
		{"silent and misconfigured", []vote.Vote{vote.Misconfigured, 0, 0}, noQuorum},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newRound(len(c.votes), nil)
			for i, v := range c.votes {
				r.cast(i, v)
			}
			require.Equal(t, c.want, r.expire())
		})
	}
}

func TestRoundRetryAfter(t *testing.T) {
	s := time.Second
	r := newRound(5, nil)
	r.cast(0, vote.Granted)
	require.Equal(t, 3*s, r.retryAfter([]time.Duration{5 * s, 3 * s, s, 4 * s}), "two more are needed, the second is free after 3 s")
	require.Zero(t, r.retryAfter([]time.Duration{s}), "one is known, two are needed")
	r.cast(1, vote.Granted)
	r.cast(2, vote.Granted)
	require.Zero(t, r.retryAfter([]time.Duration{s}), "none is needed")
}

func TestVerdictNames(t *testing.T) {
	for v, want := range map[verdict]string{undecided: "undecided", granted: "granted", held: "held", noQuorum: "no quorum", badConfig: "configuration"} {
		require.Equal(t, want, v.String())
	}
}

// Votes that replace each other come to what the same votes come to one by one, and
// after the verdict nothing changes.
func TestRoundRecast(t *testing.T) {
	votes := []vote.Vote{vote.Pending, vote.Granted, vote.Held, vote.Failed, vote.Misconfigured, vote.Foreign}
	for n := 1; n <= 5; n++ {
		every(n, votes, func(seq []vote.Vote) {
			r := newRound(n, nil)
			r.recast([]vote.Vote{vote.Pending, vote.Pending, vote.Pending, vote.Pending, vote.Pending}[:n])
			got := r.recast(seq)
			one := newRound(n, nil)
			for i, v := range seq {
				one.votes[i] = v
				one.counts[vote.Pending]--
				one.counts[v]++
			}
			if want := one.judge(); got != want {
				t.Fatalf("%v: %v, and %v if cast", seq, got, want)
			}
			if got == undecided {
				return
			}
			for _, v := range votes {
				all := make([]vote.Vote, n)
				for i := range all {
					all[i] = v
				}
				if again := r.recast(all); again != got {
					t.Fatalf("%v: %v became %v", seq, got, again)
				}
			}
		})
	}
}
