package redlock

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/vote"
)

// forEachSequence calls f with every sequence of length n over the votes.
func forEachSequence(n int, votes []vote.Vote, f func([]vote.Vote)) {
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

// expectedVerdict returns the verdict of a round that has all its votes. It is derived from promises P1 and P2 of
// docs/design/safety.md, and not from the code.
func expectedVerdict(seq []vote.Vote) vote.Verdict {
	n := len(seq)
	var granted, held, misconfigured int
	for _, v := range seq {
		switch v {
		case vote.Foreign:
			return vote.BadConfig
		case vote.Granted:
			granted++
		case vote.Held:
			held++
		case vote.Misconfigured:
			misconfigured++
		}
	}

	quorum := n/2 + 1
	switch {
	case granted >= quorum:
		return vote.Won
	case granted+held >= quorum:
		return vote.Refused
	case n-misconfigured < quorum:
		return vote.BadConfig
	}
	return vote.NoQuorum
}

// For all votes of up to 7 nodes, in every order, the verdict comes as early as possible and never changes.
func TestRoundAllOutcomesAndOrders(t *testing.T) {
	votes := []vote.Vote{vote.Granted, vote.Held, vote.Failed, vote.Misconfigured}
	for n := 1; n <= 7; n++ {
		t.Run(fmt.Sprint("N=", n), func(t *testing.T) {
			forEachSequence(n, votes, func(seq []vote.Vote) {
				r := vote.NewRound(rules{}, n, nil)
				decided := vote.Undecided
				for i, v := range seq {
					got := r.Cast(i, v)
					if decided != vote.Undecided && got != decided {
						t.Fatalf("%v: verdict changed from %v to %v at %d", seq, decided, got, i)
					}
					decided = got
					if want := certainVerdict(seq[:i+1], n); want != vote.Undecided && got == vote.Undecided {
						t.Fatalf("%v: undecided after %d votes, although only %v is possible", seq, i+1, want)
					}
				}

				want := expectedVerdict(seq)
				// The round chooses between NoQuorum and BadConfig as soon as a quorum is out of reach, so that choice
				// may depend on the order of the votes.
				if decided != want && (want != vote.BadConfig || decided != vote.NoQuorum) && (want != vote.NoQuorum || decided != vote.BadConfig) {
					t.Fatalf("%v: %v, want %v", seq, decided, want)
				}

				g, h, f, p := r.Counts()
				if g+h+f+p != n || p != 0 {
					t.Fatalf("%v: the tally %d %d %d %d does not add up to %d", seq, g, h, f, p, n)
				}
			})
		})
	}
}

// certainVerdict returns the verdict that the first votes of n nodes make certain, or Undecided.
func certainVerdict(prefix []vote.Vote, n int) vote.Verdict {
	var granted, held, bad int
	for _, v := range prefix {
		switch v {
		case vote.Granted:
			granted++
		case vote.Held:
			held++
		default:
			bad++
		}
	}

	quorum := n/2 + 1
	open := n - len(prefix)
	switch {
	case granted >= quorum:
		return vote.Won
	case granted+open < quorum && granted+held >= quorum:
		return vote.Refused
	case bad > n-quorum:
		return vote.NoQuorum
	}
	return vote.Undecided
}

func TestRoundEndsAtAForeignSeal(t *testing.T) {
	r := vote.NewRound(rules{}, 3, nil)
	require.Equal(t, vote.Undecided, r.Cast(0, vote.Granted))
	require.Equal(t, vote.BadConfig, r.Cast(1, vote.Foreign))
	require.Equal(t, vote.BadConfig, r.Cast(2, vote.Granted), "no vote counts any more")
}

func TestRoundFirstVoteOfANodeCounts(t *testing.T) {
	r := vote.NewRound(rules{}, 3, nil)
	r.Cast(0, vote.Granted)
	require.Equal(t, vote.Undecided, r.Cast(0, vote.Granted), "one node is one vote")
	require.Equal(t, vote.Undecided, r.Cast(1, vote.Pending))
	require.Equal(t, vote.Won, r.Cast(1, vote.Granted))
}

// Expire gives a verdict from the votes so far, where 0 is a node that has not answered. A round that was decided keeps
// its verdict.
func TestRoundExpire(t *testing.T) {
	for _, c := range []struct {
		name  string
		votes []vote.Vote
		want  vote.Verdict
	}{
		{"nobody answers", []vote.Vote{0, 0, 0}, vote.NoQuorum},
		{"one grants", []vote.Vote{vote.Granted, 0, 0}, vote.NoQuorum},
		{"a majority votes, split", []vote.Vote{vote.Granted, vote.Held, 0}, vote.Refused},
		{"a majority is misconfigured", []vote.Vote{vote.Misconfigured, vote.Misconfigured, 0}, vote.BadConfig},
		{"decided before", []vote.Vote{vote.Granted, vote.Granted, 0}, vote.Won},
		{"silent and misconfigured", []vote.Vote{vote.Misconfigured, 0, 0}, vote.NoQuorum},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := vote.NewRound(rules{}, len(c.votes), nil)
			for i, v := range c.votes {
				r.Cast(i, v)
			}
			require.Equal(t, c.want, r.Expire())
		})
	}
}

// Recast gives the same verdict as casting the same votes one by one, and changes no verdict that has been given.
func TestRoundRecast(t *testing.T) {
	votes := []vote.Vote{vote.Pending, vote.Granted, vote.Held, vote.Failed, vote.Misconfigured, vote.Foreign}
	for n := 1; n <= 5; n++ {
		forEachSequence(n, votes, func(seq []vote.Vote) {
			r := vote.NewRound(rules{}, n, nil)
			r.Recast([]vote.Vote{vote.Pending, vote.Pending, vote.Pending, vote.Pending, vote.Pending}[:n])
			got := r.Recast(seq)

			count := make(map[vote.Vote]int)
			for _, v := range seq {
				count[v]++
			}
			tally := vote.Tally{
				Need: n/2 + 1, Pending: count[vote.Pending], Granted: count[vote.Granted], Held: count[vote.Held],
				Failed: count[vote.Failed], Misconfigured: count[vote.Misconfigured], Foreign: count[vote.Foreign],
			}
			if want := (rules{}).Judge(tally); got != want {
				t.Fatalf("%v: %v, and %v if cast", seq, got, want)
			}

			// A verdict is final, whatever the nodes say afterwards.
			if got == vote.Undecided {
				return
			}
			for _, v := range votes {
				all := make([]vote.Vote, n)
				for i := range all {
					all[i] = v
				}
				if again := r.Recast(all); again != got {
					t.Fatalf("%v: %v became %v", seq, got, again)
				}
			}
		})
	}
}
