package httplock

import (
	"cmp"
	"context"
	"sync"
	"time"
)

// Memory stores the answers of [Idempotent] for a service of one process. It is made by [NewMemory]
// or [NewMemoryWithLimits], and is safe for concurrent use.
type Memory struct {
	lasting time.Duration
	limits  Limits

	mu       sync.Mutex
	byKey    map[string]*entry
	order    []*entry // the oldest first
	receipts int      // how many of the oldest entries are receipts by now
	bytes    int      // of the other entries
}

type entry struct {
	key    string
	answer *Answer
	end    time.Time
}

// NewMemory returns a Memory that stores each answer for the given time, within the default [Limits].
func NewMemory(lasting time.Duration) *Memory { return NewMemoryWithLimits(lasting, Limits{}) }

// NewMemoryWithLimits is [NewMemory] with other limits.
func NewMemoryWithLimits(lasting time.Duration, limits Limits) *Memory {
	limits = Limits{Bytes: cmp.Or(max(limits.Bytes, 0), DefaultLimitBytes), Keys: cmp.Or(max(limits.Keys, 0), DefaultLimitKeys)}
	return &Memory{lasting: lasting, limits: limits, byKey: make(map[string]*entry)}
}

// Get returns a stored answer to [Idempotent].
func (m *Memory) Get(_ context.Context, key string) (*Answer, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.expire()
	if e, ok := m.byKey[key]; ok {
		return e.answer, nil
	}
	if len(m.byKey) >= m.limits.Keys {
		return nil, ErrFull
	}
	return nil, nil //nolint:nilnil // as Answers wants it
}

// Put stores an answer for [Idempotent].
func (m *Memory) Put(_ context.Context, key string, a *Answer) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.expire()
	if a.size() > m.limits.Bytes { // it would displace all others, and then itself
		a = a.Receipt()
	}
	e := &entry{key, a, time.Now().Add(m.lasting)}
	m.byKey[key], m.order = e, append(m.order, e)
	for m.bytes += a.size(); m.bytes > m.limits.Bytes; m.receipts++ {
		oldest := m.order[m.receipts]
		m.bytes -= oldest.answer.size()
		oldest.answer = oldest.answer.Receipt()
	}
	return nil
}

// expire drops the entries whose time is up.
func (m *Memory) expire() {
	for len(m.order) > 0 && !time.Now().Before(m.order[0].end) {
		oldest := m.order[0]
		if m.byKey[oldest.key] == oldest {
			delete(m.byKey, oldest.key)
		}
		if m.receipts > 0 {
			m.receipts--
		} else {
			m.bytes -= oldest.answer.size()
		}
		m.order[0], m.order = nil, m.order[1:]
	}
}
