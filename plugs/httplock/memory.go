package httplock

import (
	"cmp"
	"context"
	"math"
	"sync"
	"time"

	"github.com/redlock-go/redlock/plugs/internal/retention"
)

// smallAnswer is the size up to which an answer takes about as much room as its receipt.
const smallAnswer = 256

// Memory is an in-memory [Answers] for a service that has a single process. Create it with [NewMemory] or
// [NewMemoryWithLimits]. It is safe for concurrent use.
type Memory struct {
	lasting time.Duration // 0 means for ever
	limits  Limits

	mu     sync.Mutex
	byKey  map[string]*entry
	order  []*entry // the oldest first
	shrunk int      // how many of the oldest entries have no bytes to give up
	bytes  int      // the sum of the entries' bytes
}

type entry struct {
	key    string
	answer *Answer
	end    time.Time
	bytes  int // that count against the limit
}

// NewMemory returns a Memory that keeps each response for the duration lasting; zero or less means for ever. Nothing
// limits its size, so prefer [NewMemoryWithLimits].
func NewMemory(lasting time.Duration) *Memory {
	return NewMemoryWithLimits(lasting, Limits{Bytes: math.MaxInt, Keys: math.MaxInt})
}

// NewMemoryWithLimits is like [NewMemory], with the given limits.
func NewMemoryWithLimits(lasting time.Duration, limits Limits) *Memory {
	limits = Limits{Bytes: cmp.Or(max(limits.Bytes, 0), DefaultLimitBytes), Keys: cmp.Or(max(limits.Keys, 0), DefaultLimitKeys)}
	return &Memory{lasting: retention.Resolve(lasting), limits: limits, byKey: make(map[string]*entry)}
}

// Get implements [Answers].
func (m *Memory) Get(_ context.Context, key string) (*Answer, error) {
	m.mu.Lock()
	defer m.mu.Unlock()

	m.expire()
	if e, ok := m.byKey[key]; ok {
		return e.answer, nil
	}

	// The limit of keys applies here, before the work. Put cannot refuse, since a retry would repeat work that is done.
	if len(m.byKey) >= m.limits.Keys {
		return nil, ErrFull
	}
	return nil, nil //nolint:nilnil // as Answers wants it
}

// Put implements [Answers].
func (m *Memory) Put(_ context.Context, key string, a *Answer) error {
	m.mu.Lock()
	defer m.mu.Unlock()

	m.expire()
	e := &entry{key: key, answer: a, end: time.Now().Add(m.lasting)}
	switch size := a.size(); {
	case size <= smallAnswer:
	case size > m.limits.Bytes: // it would displace all others, and then itself
		e.answer = a.Receipt()
	default:
		e.bytes = size
	}
	m.byKey[key] = e
	m.order = append(m.order, e)
	m.bytes += e.bytes

	// The oldest answers give up their bytes but keep their keys, so that their retries get a receipt.
	for ; m.bytes > m.limits.Bytes; m.shrunk++ {
		if oldest := m.order[m.shrunk]; oldest.bytes > 0 {
			m.bytes -= oldest.bytes
			oldest.answer = oldest.answer.Receipt()
			oldest.bytes = 0
		}
	}
	return nil
}

// expire drops the entries whose time is up.
func (m *Memory) expire() {
	for m.lasting > 0 && len(m.order) > 0 && !time.Now().Before(m.order[0].end) {
		oldest := m.order[0]
		if m.byKey[oldest.key] == oldest { // a later Put may have replaced the entry
			delete(m.byKey, oldest.key)
		}

		m.shrunk = max(m.shrunk-1, 0)
		m.bytes -= oldest.bytes
		m.order[0] = nil // or the array would keep the answer alive
		m.order = m.order[1:]
	}
}
