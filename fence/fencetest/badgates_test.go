package fencetest

import (
	"context"
	"errors"
	"maps"
	"runtime"
	"slices"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/fence"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

func TestMain(m *testing.M) { testmain.Run(m) }

// cell is a value and its number.
type cell struct {
	n     uint64
	value string
}

// store is a resource with a violation.
type store struct {
	mu        sync.Mutex
	m         map[string]cell
	first     map[string]uint64 // a key's number as it was new
	violation string
}

func newStore(violation string) *store {
	return &store{m: make(map[string]cell), first: make(map[string]uint64), violation: violation}
}

func (s *store) Read(_ context.Context, key string) (string, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.m[s.key(key)].value, nil
}

func (s *store) key(key string) string {
	if s.violation == "one number for all keys" && len(key) == 1 {
		return "a"
	}
	return key
}

func (s *store) Write(_ context.Context, key string, n uint64, value string) error {
	if err := fence.Check(key, n); err != nil && s.violation != "takes any number" {
		return err
	}

	key = s.key(key)
	s.mu.Lock()
	old, there := s.m[key]
	if s.violation == "looks first, writes later" || s.violation == "first write without a condition" && !there {
		s.mu.Unlock()
		runtime.Gosched() // a round trip
		s.mu.Lock()
	}
	defer s.mu.Unlock()

	stale := &fence.StaleError{Key: key, Fence: n, Highest: old.n}
	switch s.violation {
	case "no gate":
	case "wants a new number for every write":
		if n <= old.n {
			return stale
		}
	case "takes what changes nothing for stale": // as a count of changed rows does
		if n < old.n || there && s.m[key] == (cell{n, value}) {
			return stale
		}
	case "wants the next number":
		if old.n > 0 && n != old.n && n != old.n+1 {
			return stale
		}
	case "remembers the last refused":
		if n < old.n {
			s.m[key] = cell{n, old.value}
			return stale
		}
	case "writes, then refuses":
		if n < old.n {
			s.m[key] = cell{old.n, value}
			return stale
		}
	case "32 bits":
		if uint32(n) < uint32(old.n) {
			return stale
		}
	case "floats":
		if float32(n) < float32(old.n) {
			return stale
		}
	default:
		if n < old.n {
			return stale
		}
	}

	if s.m[key] = (cell{n, value}); !there {
		s.first[key] = n
	}
	return nil
}

// Update reads with the token, and writes in a second call.
func (s *store) Update(ctx context.Context, key string, n uint64, decide func(string) (string, error)) error {
	s.mu.Lock()
	old := s.m[key]
	if s.violation != "reads without the token" {
		s.m[key] = cell{max(n, old.n), old.value}
	}
	s.mu.Unlock()

	value, err := decide(old.value)
	switch {
	case err != nil && s.violation == "rolls the token back":
		s.m[key] = old
	case err == nil && s.violation == "checks only the read":
		s.mu.Lock()
		defer s.mu.Unlock()
		s.m[key] = cell{s.m[key].n, value}
	case err == nil:
		return s.Write(ctx, key, n, value)
	}
	return err
}

// Reopen is for a store that keeps its values, and, but for the violation, its numbers.
func (s *store) Reopen(context.Context) (Resource, error) {
	again := newStore(s.violation)
	for key, c := range s.m {
		switch s.violation {
		case "forgets":
			c.n = 0
		case "keeps a key's first number":
			c.n = s.first[key]
		}
		again.m[key] = c
	}
	return again, nil
}

// Refused is a write of nobody's.
func (s *store) Refused(_ context.Context, key string, n uint64) error {
	if s.violation == "counts before it looks who writes" {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.m[key] = cell{max(n, s.m[key].n), s.m[key].value}
	}
	return errors.New("who are you?")
}

func TestASoundStorePasses(t *testing.T) {
	testmain.Long(t)
	Run(t, func(*testing.T) Resource { return newStore("") })
}

// Every rule has a resource that breaks it, and is found.
func TestConformanceRejectsBadInput(t *testing.T) {
	races := map[string]string{ // and which rule they break
		"looks first, writes later": "looking and writing are one step", "first write without a condition": "so they are for the first holders of a key",
	}
	noticed := make(map[string]bool)

	// Each of these violations must fail a rule that needs no race.
	for _, violation := range []string{
		"no gate", "wants a new number for every write", "takes what changes nothing for stale", "wants the next number",
		"remembers the last refused", "writes, then refuses", "one number for all keys", "takes any number", "32 bits", "floats", "forgets",
		"keeps a key's first number", "counts before it looks who writes",
	} {
		found := false
		for _, c := range cases {
			if c.updates || slices.Contains(slices.Collect(maps.Values(races)), c.name) {
				continue
			}
			if c.test(t.Context(), newStore(violation)) != nil {
				found, noticed[c.name] = true, true
			}
		}
		require.True(t, found, "nobody noticed: %s", violation)
	}

	// A gap between comparing and writing must fail its own rule.
	for violation, rule := range races {
		i := slices.IndexFunc(cases, func(c conformance) bool { return c.name == rule })
		for range 10 { // a race that is seen sometimes is not seen when it matters
			require.Error(t, cases[i].test(t.Context(), newStore(violation)), "nobody noticed: %s", violation)
		}
		noticed[rule] = true
	}

	// So must a gap between a read and its write. In virtual time a holder's pause lasts until the other call has ended.
	for violation, rule := range map[string]string{
		"reads without the token": "a dead holder's write does not land between a read and its write",
		"rolls the token back":    "nor after a read that decides to write nothing",
		"checks only the read":    "a holder that is overtaken after its read loses nobody's write",
	} {
		test := cases[slices.IndexFunc(cases, func(c conformance) bool { return c.name == rule })].test
		synctest.Test(t, func(t *testing.T) {
			require.Error(t, test(t.Context(), newStore(violation)), "nobody noticed: %s", violation)
			require.NoError(t, test(t.Context(), newStore("")))
		})
		noticed[rule] = true
	}

	// A rule that no violation fails would check nothing.
	for _, c := range cases {
		require.True(t, noticed[c.name], "no violation fails it: %s", c.name)
	}
}
