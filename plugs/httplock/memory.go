package httplock

import (
	"cmp"
	"context"
	"crypto/sha256"
	"sync"
	"time"

	"github.com/redlock-go/redlock/plugs/httplock/internal/stores"
	"github.com/redlock-go/redlock/plugs/internal/retention"
)

// smallAnswer is the size up to which an answer is never replaced, since its receipt would save little.
const smallAnswer = 256

type builtin = stores.Builtin

// Memory is an in-memory [Answers] for a service that has a single process. Create it with [NewMemory] or
// [NewMemoryWithLimits]. It is safe for concurrent use.
type Memory struct {
	builtin
	lasting time.Duration // 0 means for ever
	err     error         // why lasting is refused
	limits  Limits
	created time.Time

	mu     sync.Mutex
	byID   map[entryID]*entry
	order  []*entry // the oldest first
	shrunk int      // how many of the oldest entries have no bytes to give up
	bytes  int      // the sum of the entries' bytes
}

// entryID is a digest of a key, and a fifth of its size.
type entryID [16]byte

func idOf(key string) entryID {
	sum := sha256.Sum256([]byte(key))
	return entryID(sum[:])
}

// entry is kept small, since a store has a million of them.
type entry struct {
	id     entryID
	answer packed
	stored time.Duration // since the store was created
	bytes  int           // that count against the limit
}

// NewMemory returns a Memory with the default [Limits]. It keeps each response for the duration lasting; zero or less
// means for ever. With less than a second, every call returns an error that matches [redlock.ErrConfig].
func NewMemory(lasting time.Duration) *Memory { return NewMemoryWithLimits(lasting, Limits{}) }

// NewMemoryWithLimits is like [NewMemory], with the given limits.
func NewMemoryWithLimits(lasting time.Duration, limits Limits) *Memory {
	limits = Limits{Bytes: cmp.Or(max(limits.Bytes, 0), DefaultLimitBytes), Keys: cmp.Or(max(limits.Keys, 0), DefaultLimitKeys)}
	m := &Memory{limits: limits, created: time.Now(), byID: make(map[entryID]*entry)}
	m.builtin = stores.NewBuiltin(m)
	m.lasting, m.err = retention.Resolve(lasting)
	return m
}

// Get implements [Answers].
func (m *Memory) Get(_ context.Context, key string) (*Answer, error) {
	if m.err != nil {
		return nil, m.err
	}
	common, scope := stores.Split(key)

	m.mu.Lock()
	defer m.mu.Unlock()

	m.expire()
	if answer := m.find(key); answer != nil {
		return answer, nil
	}
	if answer := m.find(common); answer != nil && !stores.IsForeign(answer.Header, scope) {
		return answer, nil
	}

	// The limit of keys applies here, before the work. Put cannot refuse, since a retry would repeat work that is done.
	if len(m.byID) >= m.limits.Keys {
		return nil, ErrFull
	}
	return nil, nil //nolint:nilnil // as Answers wants it
}

// Put implements [Answers].
func (m *Memory) Put(_ context.Context, key string, a *Answer) error {
	if m.err != nil {
		return m.err
	}

	e := new(entry)
	switch size := a.size(); {
	case size <= smallAnswer:
	case size > m.limits.Bytes: // it would displace all others, and then itself
		a = a.Receipt()
	default:
		e.bytes = size
	}
	e.answer = pack(a)

	m.mu.Lock()
	defer m.mu.Unlock()

	m.expire()
	e.id = idOf(m.placeFor(key, a))
	e.stored = time.Since(m.created)
	m.byID[e.id] = e
	m.order = append(m.order, e)
	m.bytes += e.bytes

	// The oldest answers give up their bytes but keep their keys, so that their retries get a receipt.
	for ; m.bytes > m.limits.Bytes; m.shrunk++ {
		if oldest := m.order[m.shrunk]; oldest.bytes > 0 {
			m.bytes -= oldest.bytes
			oldest.answer = pack(oldest.answer.unpack().Receipt())
			oldest.bytes = 0
		}
	}
	return nil
}

// find returns the answer under exactly this key, or nil.
func (m *Memory) find(key string) *Answer {
	if e, ok := m.byID[idOf(key)]; ok {
		return e.answer.unpack()
	}
	return nil
}

// placeFor returns the key under which a is kept: the common key if a may have it, so that a store that a user has
// wrapped needs no second entry.
func (m *Memory) placeFor(key string, a *Answer) string {
	common, scope := stores.Split(key)
	if !stores.IsOwn(a.Header, scope) || m.find(key) != nil {
		return key
	}
	if taken := m.find(common); taken != nil && !stores.IsOwn(taken.Header, scope) {
		return key
	}
	return common
}

// expire drops the entries whose time is up.
func (m *Memory) expire() {
	for m.lasting > 0 && len(m.order) > 0 && time.Since(m.created)-m.order[0].stored >= m.lasting {
		oldest := m.order[0]
		if m.byID[oldest.id] == oldest { // a later Put may have replaced the entry
			delete(m.byID, oldest.id)
		}

		m.shrunk = max(m.shrunk-1, 0)
		m.bytes -= oldest.bytes
		m.order[0] = nil // or the array would keep the answer alive
		m.order = m.order[1:]
	}
}
