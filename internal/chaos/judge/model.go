package judge

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"
)

// This file checks linearizability with porcupine. The model is one lock per name, which is free or held by a token.
// The question is whether some order of the operations, each put at one moment between its call and its return, is one
// that such a lock allows.
//
//   - An Acquire that is OK takes the lock: it was free, at some moment of the call.
//   - An Extend that is OK finds it held by its token.
//   - Every grant has an end, which is no call of a client, since leases end by
//     themselves. It frees the lock, and it is not before the promised interval
//     is over (the start of the Release, the loss seen, the last Until): until
//     then the client may work. So two that hold at once have no order: the
//     second Acquire returned before the end of the first can be put anywhere.
//   - The end need not be later either. A server frees the lock when it likes
//     after that, but all that could show is that an Acquire fails, and one may
//     fail for any reason. Whatever order there is, the end can be moved forward
//     to the moment at which the interval is over, and the order stays legal. So
//     the end is called and returns at that very moment, which is what lets a
//     history be cut into pieces. Only where the interval was over before the
//     Acquire returned, the end may be as late as that return: the lock may
//     have been taken so late.
//   - Calls that touch in one instant count as concurrent, so a hand-over in one
//     instant has an order: end, then Acquire.
//   - An Acquire that Failed demands nothing. One that is Unknown may have taken
//     the lock at any time after its start, and lost it at any time after that,
//     or may never have taken it. The usual way is to let it return at infinity,
//     but here never having happened fits whenever anything fits: take it out of
//     an order, together with its end, and what is left is an order still. So it
//     is left out, which is the same verdict without its exponential price.
//     An Extend that is Unknown, or a Release whatever became of it, likewise
//     frees and takes nothing but what the end says.
//   - An Extend without a grant is EarlyTrust's affair: if the Acquire is Unknown,
//     a lock could have behaved like that.
//
// What the model sees beyond Overlaps are the calls themselves: a grant whose
// interval is empty still took the lock at some moment, and must find it free.

// input is an operation of the model. The kind Lost stands for any end of a hold.
type input struct {
	kind  Kind
	token string
	from  *Op // the operation of the history that it is derived from
}

// lockModel is a lock that is held by the given token, or free.
func lockModel(holder string) porcupine.Model {
	return porcupine.Model{
		Init: func() any { return holder },
		Step: func(state, in, _ any) (bool, any) {
			current := state.(string)
			i := in.(input)
			switch i.kind {
			case Acquire:
				return current == "", i.token
			case Extend:
				return current == i.token, current
			default: // the end of a hold
				return current == i.token, ""
			}
		},

		DescribeOperation: func(in, _ any) string {
			i := in.(input)
			what := string(i.kind)
			if i.kind == Lost {
				what = "end, by " + string(i.from.Kind)
				if i.from.grantsValidity() {
					what = "end, by expiry"
				}
			}
			return fmt.Sprintf("%s: %s (token %s)", i.from.Client, what, i.token)
		},
		DescribeState: func(state any) string {
			if state == "" {
				return "free"
			}
			return "held by " + state.(string)
		},
	}
}

// operations returns the model's operations for the holds of one lock, sorted by the times of their calls.
func operations(holds []*hold, client func(string) int) []porcupine.Operation {
	var ops []porcupine.Operation
	add := func(kind Kind, o *Op, token string, call, ret time.Duration) {
		ops = append(ops, porcupine.Operation{
			ClientId: client(o.Client), Input: input{kind, token, o}, Call: int64(call), Return: int64(ret),
		})
	}

	for _, b := range holds {
		for i := range b.grantAndRenewals {
			o := &b.grantAndRenewals[i]
			add(o.Kind, o, b.key.token, o.Start, o.End)
		}

		// An expiry has no operation of its own, so it is attributed to the Acquire.
		by := b.endedBy
		if by == nil {
			by = &b.acquire
		}
		add(Lost, by, b.key.token, b.to, max(b.to, b.acquire.End))
	}

	slices.SortStableFunc(ops, func(a, b porcupine.Operation) int { return cmp.Compare(a.Call, b.Call) })
	return ops
}

// piece is a part of a lock's operations that can be checked by itself.
type piece struct {
	holder string // the token that holds the lock when the piece begins, or ""
	ops    []porcupine.Operation
}

// pieceSize is how many operations a piece has before it may be cut off. The cost of a check grows with the square of
// the size, and the page of a larger piece is not readable.
const pieceSize = 200

// pieces cuts a lock's operations at moments at which its state is known: within a hold, that hold's token has the lock
// in every valid order.
func pieces(holds []*hold, size int, client func(string) int) []piece {
	var done []piece
	current := piece{ops: operations(holds, client)}
	for _, b := range holds {
		// Just after its Acquire has returned, the token certainly holds the lock, unless the hold is over by then.
		at := b.from + 1
		if at >= b.to {
			continue
		}
		if before, after, ok := current.cut(int64(at), size, b.key.token); ok {
			done = append(done, before)
			current = after
		}
	}
	return append(done, current)
}

// cut splits p at a moment at which token holds the lock. It fails if an operation could belong to either side, or if
// the first piece would have fewer than size operations.
func (p piece) cut(at int64, size int, token string) (before, after piece, ok bool) {
	// The first n operations were called by the time of the cut.
	n, _ := slices.BinarySearchFunc(p.ops, at+1, func(o porcupine.Operation, t int64) int { return cmp.Compare(o.Call, t) })
	if n < size {
		return before, after, false
	}

	before.holder = p.holder
	after.holder = token
	for _, o := range p.ops[:n] {
		i := o.Input.(input)
		switch {
		case o.Return < at:
			before.ops = append(before.ops, o)
		case i.kind == Acquire, i.kind == Extend && i.token == token:
			// These are under way at the cut. An Acquire whose hold ends later must take effect after the cut, or it
			// would hold the lock there too. An Extend of the holder may as well take effect after it.
			after.ops = append(after.ops, o)
		default:
			// Any other operation that is under way prevents the cut. That includes the end of a hold which expired
			// while its Acquire was still under way.
			return piece{}, piece{}, false
		}
	}

	if len(before.ops) < size {
		return piece{}, piece{}, false
	}
	after.ops = append(after.ops, p.ops[n:]...)
	return before, after, true
}

// Linearizable finds locks whose operations are valid in no order. It gives up on a lock after the timeout (of real
// time; 0 is DefaultTimeout). That is a violation too, since an unchecked history must not pass.
func Linearizable(h History, timeout time.Duration) []Violation {
	if timeout <= 0 {
		timeout = DefaultTimeout
	}

	var found []Violation
	l := indexHolds(h)
	for _, name := range h.names() {
		if p, result := l.firstFailingPiece(name, timeout, noClient); result != porcupine.Ok {
			found = append(found, p.violation(name, result, timeout))
		}
	}
	return found
}

func noClient(string) int { return 0 }

// firstFailingPiece returns the first piece of a lock that the model rejects, or whose check times out.
func (l *holdIndex) firstFailingPiece(name string, timeout time.Duration, client func(string) int) (piece, porcupine.CheckResult) {
	until := time.Now().Add(timeout)
	for _, p := range pieces(l.byLock[name], pieceSize, client) {
		if len(p.ops) == 0 {
			continue // the lock was never granted
		}

		left := max(time.Until(until), 1) // to porcupine, 0 means no timeout
		if result := porcupine.CheckOperationsTimeout(lockModel(p.holder), p.ops, left); result != porcupine.Ok {
			return p, result
		}
	}
	return piece{}, porcupine.Ok
}

// violation describes why a piece has failed its check.
func (p piece) violation(name string, result porcupine.CheckResult, timeout time.Duration) Violation {
	from, to := time.Duration(p.ops[0].Call), time.Duration(0)
	for i := range p.ops {
		to = max(to, time.Duration(p.ops[i].Return))
	}

	v := Violation{Rule: RuleTimeout, Name: name, At: from}
	if result == porcupine.Unknown {
		v.Text = fmt.Sprintf("%d operations of %q from %v to %v could not be checked within %v", len(p.ops), name, from, to, timeout)
		return v
	}

	// Only the verbose check returns the valid partial orders, so the piece is checked again.
	v.Rule = RulePorcupine
	_, info := porcupine.CheckOperationsVerbose(lockModel(p.holder), p.ops, timeout)
	var best []int
	for _, order := range info.PartialLinearizations()[0] {
		if len(order) > len(best) {
			best = order
		}
	}

	// Of the operations that the longest valid order leaves out, blame the one that returned first.
	fits := make([]bool, len(p.ops))
	for _, i := range best {
		fits[i] = true
	}
	misfit := -1
	for i := range p.ops {
		if !fits[i] && (misfit < 0 || p.ops[i].Return < p.ops[misfit].Return) {
			misfit = i
		}
	}

	m := lockModel(p.holder)
	state := "free"
	if p.holder != "" {
		state = m.DescribeState(p.holder)
	}
	if len(best) > 0 {
		last := p.ops[best[len(best)-1]]
		v.Ops = append(v.Ops, *last.Input.(input).from)
		state = "after " + m.DescribeOperation(last.Input, nil)
	}

	o := p.ops[misfit]
	v.At = time.Duration(o.Return)
	v.Ops = append(v.Ops, *o.Input.(input).from)
	v.Text = fmt.Sprintf("no order of the %d operations of %q from %v to %v is valid for a lock; the longest valid one has %d (%s), and %s, called at %v, had returned at %v",
		len(p.ops), name, from, to, len(best), state, m.DescribeOperation(o.Input, nil), time.Duration(o.Call), time.Duration(o.Return))
	return v
}
