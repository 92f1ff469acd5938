package search

// This file makes a table of real code that cannot be copied. The holder and the server each have far fewer states
// than the two have together, so the search runs each of their moves once, and looks it up from then on.

// subject is real code in one of its states. E is an event, O the output of one, and V what the search sees of a state.
type subject[E comparable, O, V any] interface {
	apply(event E) O
	view() V
}

// machine numbers the states of a subject. The first state is 0.
type machine[E comparable, O, V any] struct {
	start   func() subject[E, O, V]
	walker  walker
	numbers map[fingerprint]int32
	origins []move[E] // of each state, the move that first led to it
	views   []V
	moves   map[move[E]]outcome[O]
}

type move[E comparable] struct {
	from  int32
	event E
}

type outcome[O any] struct {
	to     int32
	output O
}

func newMachine[E comparable, O, V any](start func() subject[E, O, V]) *machine[E, O, V] {
	m := &machine[E, O, V]{start: start, numbers: make(map[fingerprint]int32), moves: make(map[move[E]]outcome[O])}
	m.number(start(), move[E]{})
	return m
}

// step changes a state by an event, and returns the output.
func (m *machine[E, O, V]) step(state *int32, event E) O {
	mv := move[E]{*state, event}
	o, ok := m.moves[mv]
	if !ok {
		s := m.replay(*state)
		o.output = s.apply(event)
		o.to = m.number(s, mv)
		m.moves[mv] = o
	}
	*state = o.to
	return o.output
}

// replay builds a state anew from the moves that led to it.
func (m *machine[E, O, V]) replay(state int32) subject[E, O, V] {
	if state == 0 {
		return m.start()
	}
	s := m.replay(m.origins[state].from)
	s.apply(m.origins[state].event)
	return s
}

func (m *machine[E, O, V]) number(s subject[E, O, V], origin move[E]) int32 {
	key := m.walker.fingerprint(s)
	state, ok := m.numbers[key]
	if !ok {
		state = int32(len(m.origins))
		m.numbers[key], m.origins, m.views = state, append(m.origins, origin), append(m.views, s.view())
	}
	return state
}

// catalog numbers calls or replies, so that a sequence of them is a string and can be a part of a map's key.
type catalog[T any] struct {
	walker  walker
	numbers map[fingerprint]byte
	values  []T
}

func (c *catalog[T]) number(value *T) byte {
	key := c.walker.fingerprint(value)
	n, ok := c.numbers[key]
	if ok {
		return n
	}
	n = byte(len(c.values))
	if int(n) != len(c.values) {
		panic("the scope has more than 256 different calls or replies")
	}
	if c.numbers == nil {
		c.numbers = make(map[fingerprint]byte)
	}
	c.numbers[key], c.values = n, append(c.values, *value)
	return n
}
