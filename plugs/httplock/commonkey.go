package httplock

import (
	"context"
	"errors"

	"github.com/redlock-go/redlock/plugs/httplock/internal/stores"
)

// withCommonKey makes a user's store read and write the common key too, which replicas of 0.8 use. Package stores has
// the rules.
type withCommonKey struct{ inner Answers }

// Get implements [Answers].
func (s withCommonKey) Get(ctx context.Context, key string) (*Answer, error) {
	own, refusal := s.inner.Get(ctx, key)
	if refusal != nil && !errors.Is(refusal, ErrFull) { // a full store may still have the common key
		return nil, refusal
	}
	if own != nil {
		return own, nil
	}

	common, scope := stores.Split(key)
	answer, err := s.inner.Get(ctx, common)
	if err != nil {
		return nil, err
	}
	if answer == nil || stores.IsForeign(answer.Header, scope) {
		return nil, refusal
	}
	return answer, nil
}

// Put implements [Answers].
func (s withCommonKey) Put(ctx context.Context, key string, answer *Answer) error {
	if err := s.inner.Put(ctx, key, answer); err != nil {
		return err
	}

	// The answer under the common key may be the only one of another prefix.
	common, _ := stores.Split(key)
	taken, err := s.inner.Get(ctx, common)
	if err != nil && !errors.Is(err, ErrFull) {
		return err
	}
	if taken != nil && isFinal(taken.Status) {
		return nil
	}
	return s.inner.Put(ctx, common, answer)
}
