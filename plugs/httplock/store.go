package httplock

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/events"
	"github.com/redlock-go/redlock/plugs/httplock/internal/stores"
)

const (
	saveTime     = 5 * time.Second // for one Put to the user's store: enough to connect and write at 1 s a round trip
	saveAgain    = time.Second     // between two tries of a Put
	receiptAfter = time.Minute     // of failed tries; then the store may be refusing this answer for its size
	giveUpAfter  = time.Hour       // of failed tries
	mostUnsaved  = 64              // answers that wait for the store, before new work is refused
)

var errUnsaved = errors.New("redlock: too many answers wait for their store, which refuses writes")

// store is the user's [Answers], and what only this process knows: the keys whose handlers are running, and the answers
// that could not be written yet. Without those, a lost lock or a failed Put would let a retry repeat the work.
type store struct {
	answers Answers
	locker  *redlock.Locker
	scope   string   // of the Locker's key prefix
	running sync.Map // of keys
	mu      sync.Mutex
	unsaved map[string]*Answer
}

func newStore(l *redlock.Locker, answers Answers) *store {
	if !stores.IsBuiltin(answers) {
		answers = withCommonKey{answers}
	}
	return &store{answers: answers, locker: l, scope: stores.ScopeOf(l.KeyPrefix()), unsaved: make(map[string]*Answer)}
}

// get returns the answer for a common key in the store's scope, or nil if the request may be carried out.
func (s *store) get(ctx context.Context, key string) (*Answer, error) {
	answer, waiting := s.lookUpUnsaved(key)
	if answer != nil {
		return answer, nil
	}

	answer, err := s.answers.Get(ctx, stores.Key(key, s.scope))
	switch {
	case err != nil:
		return nil, err
	case answer != nil && isFinal(answer.Status): // data of 0.x has 401 and 403, too
		return answer, nil
	case waiting >= mostUnsaved:
		return nil, errUnsaved
	}
	return nil, nil //nolint:nilnil // as Answers.Get
}

// put stores the answer of work that is done, even if ctx has ended. If the store fails, put keeps trying in the
// background. Meanwhile this process replays the answer, and the lock stays held, so that other processes refuse a retry.
func (s *store) put(ctx context.Context, key string, answer *Answer) {
	ctx = context.WithoutCancel(ctx)
	err := s.putOnce(ctx, key, answer)
	if err == nil {
		return
	}

	slog.Error("redlock: an answer could not be stored; trying again in the background", "error", err)
	s.setUnsaved(key, answer)
	lease, _ := redlock.FromContext(ctx)
	ticket, err := lease.Ticket(ctx, giveUpAfter) // a ticket that nobody redeems outlasts this process, too
	if err != nil {
		slog.Error("redlock: until that answer is stored, another server may carry out its request again", "error", err)
	}

	// Once the answer is stored, the ticket is redeemed only to release the lock before the hour is over.
	go func() {
		defer s.clearUnsaved(key)
		if err := s.keepTrying(ctx, key, answer); err != nil {
			slog.Error("redlock: an answer is given up; once its lock is free, a retry would carry out its request again", "error", err)
		} else if lease, err := s.locker.Redeem(ctx, ticket); err == nil { // else the ticket expires
			_ = lease.Release(ctx)
		}
	}()
}

// keepTrying writes an answer until the store takes it, the time is up, or the Locker is closed.
func (s *store) keepTrying(ctx context.Context, key string, answer *Answer) error {
	for since := time.Now(); ; {
		select {
		case <-events.ClosedOf(ctx):
			return redlock.ErrClosed
		case <-time.After(saveAgain):
		}

		err := s.putOnce(ctx, key, answer)
		if err != nil && time.Since(since) >= receiptAfter {
			err = s.putOnce(ctx, key, answer.Receipt())
		}
		if err == nil || time.Since(since) >= giveUpAfter {
			return err
		}
	}
}

func (s *store) putOnce(ctx context.Context, key string, answer *Answer) error {
	ctx, cancel := context.WithTimeout(ctx, saveTime)
	defer cancel()
	return s.answers.Put(ctx, stores.Key(key, s.scope), answer.inScope(s.scope))
}

func (s *store) lookUpUnsaved(key string) (answer *Answer, waiting int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.unsaved[key], len(s.unsaved)
}

func (s *store) setUnsaved(key string, answer *Answer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unsaved[key] = answer
}

func (s *store) clearUnsaved(key string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.unsaved, key)
}
