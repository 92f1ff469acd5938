package marker

import (
	"context"
	"time"

	"github.com/hashicorp/go-multierror"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/nodeset"
)

// Note is a key of a name's beside the lock, which says something for longer than a lease. The holder of the lock writes
// it to all nodes. It is no vote: where nodes differ, who shows it is right, because the others may
// have lost it, or have been away.
type Note struct {
	set       *nodeset.Set
	name      string
	key, spot string
}

// New is the note of a name whose key begins with prefix.
func New(set *nodeset.Set, prefix, name, bucket string) Note {
	return Note{set: set, name: name, key: prefix + set.Prefix + name, spot: set.Spot(name, bucket)}
}

// Shows says whether the nodes show that mark.
func (n *Note) Shows(ctx context.Context, mark string) bool {
	s, err := n.look(ctx)
	return err == nil && s.mark == mark
}

// Write sets a mark on all nodes, of which a majority has to take it.
func (n *Note) Write(ctx context.Context, mark string, ttl time.Duration) error {
	granted, failed, err := n.tell(ctx, nil, mark, ttl)
	if err == nil && granted < n.set.Majority {
		return n.set.NoMajority(n.name, granted, failed)
	}
	return err
}

// TakeBack deletes the note from all nodes, where it is that mark.
func (n *Note) TakeBack(ctx context.Context, mark string) error {
	granted, failed, err := n.tell(ctx, nil, mark, 0)
	if all := len(n.set.Voters); err == nil && granted < all {
		return n.set.Missing(n.name, all, granted, all-granted, failed)
	}
	return err
}

// shown is what the nodes show of a note.
type shown struct {
	mark  string        // the one that lives for longest; "" for none
	left  time.Duration // …and how long that is
	at    clock.Instant // …from here on
	by    int           // how many nodes show it
	lacks []int         // the nodes that answered and do not…
	empty int           // …and how many of them would know
	nodes *multierror.Error
}

// look asks all nodes for it.
func (n *Note) look(ctx context.Context) (*shown, error) {
	s := &shown{at: clock.Read(n.set.Clock).Instant}
	answers, err := n.set.Ask(ctx, nil, func(int) backend.Call {
		return backend.Call{Op: backend.Inspect, Key: n.key, LabelKey: n.key, Spot: n.spot} // a script wants its keys in one bucket
	})
	if err != nil {
		return nil, err
	}
	for i := range answers {
		if a := &answers[i]; a.Code == backend.OK && a.Reply.Value != "" && a.Reply.TTL > s.left {
			s.mark, s.left = a.Reply.Value, a.Reply.TTL
		}
	}
	for i := range answers {
		switch a := &answers[i]; {
		case a.Code != backend.OK:
			s.nodes = n.set.Failed(s.nodes, n.set.Names[i], "look for a note", a.Err)
		case s.mark != "" && a.Reply.Value == s.mark:
			s.by++
		default:
			s.lacks = append(s.lacks, i)
			if !n.set.Voters[i].Of(n.spot).Quarantined() {
				s.empty++ // one that may have forgotten says nothing by having none
			}
		}
	}
	return s, nil
}

// tell sets a mark on some nodes, or deletes it, and counts who did. Nil nodes are all.
func (n *Note) tell(ctx context.Context, nodes []int, mark string, ttl time.Duration) (granted int, failed *multierror.Error, err error) {
	answers, err := n.set.Ask(ctx, nodes, func(int) backend.Call {
		return backend.Call{Op: backend.Claim, Key: n.key, Spot: n.spot, ClaimKey: n.key, Token: mark, TTL: ttl.Truncate(time.Millisecond)}
	})
	if err != nil {
		return 0, nil, err
	}
	for i := range answers {
		switch a := &answers[i]; {
		case a.Code == backend.OK:
			granted++
		case a.Err != nil:
			failed = n.set.Failed(failed, n.set.Names[i], "note", a.Err)
		}
	}
	return granted, failed, nil
}
