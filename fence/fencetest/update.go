package fencetest

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/redlock-go/redlock/fence"
)

// This file has the rules for an Updater. Each is played on a key that has a value, and on a new one.

// lands is how long a holder pauses between its read and its write for another's call. A gate may make that call wait
// until the pause is over, so the pause cannot last until the call returns.
const lands = 200 * time.Millisecond

// onBothKeys plays a rule on a key that the holder of 34 has written, and on a new one. old is the key's value.
func onBothKeys(ctx context.Context, r Resource, rule func(u Updater, key, old string) error) error {
	if err := play(ctx, r, step{"a", 34, "100", nil, "100"}); err != nil {
		return err
	}
	return errors.Join(rule(r.(Updater), "a", "100"), rule(r.(Updater), "new", ""))
}

// interrupt lets the holder of n append text to the value of key, and makes another call between its read and its write.
// It returns the results of both.
func interrupt(ctx context.Context, u Updater, key string, n uint64, text string, other func() error) (updateErr, otherErr error) {
	var result chan error
	updateErr = u.Update(ctx, key, n, func(old string) (string, error) {
		result = make(chan error, 1)
		go func() { result <- other() }()

		select {
		case err := <-result:
			result <- err
		case <-time.After(lands):
		}
		return old + text, nil
	})

	if result == nil {
		return updateErr, errors.New("it was not made, since Update did not call decide")
	}
	return updateErr, <-result
}

// between sends the write of a dead holder after the next holder's read.
func between(ctx context.Context, r Resource) error {
	return onBothKeys(ctx, r, func(u Updater, key, old string) error {
		updateErr, lateErr := interrupt(ctx, u, key, 35, "-70", func() error { return u.Write(ctx, key, 34, old+"-80") })
		if updateErr != nil {
			return fmt.Errorf("update of %q with 35: %w", key, updateErr)
		}
		if !errors.Is(lateErr, fence.ErrStale) {
			return fmt.Errorf("write to %q with 34 after 35 had read it: got error %v, want %w; the read must store its token", key, lateErr, fence.ErrStale) //nolint:errorlint // it may be nil
		}

		return play(ctx, u, step{key, 34, "late", fence.ErrStale, old + "-70"})
	})
}

// declines sends the write of a dead holder after the next holder has read and given up. That holder may have told its
// client what it read, or may write later.
func declines(ctx context.Context, r Resource) error {
	return onBothKeys(ctx, r, func(u Updater, key, old string) error {
		declined := errors.New("the holder writes nothing")
		if err := u.Update(ctx, key, 35, func(string) (string, error) { return "declined", declined }); !errors.Is(err, declined) {
			return fmt.Errorf("update of %q with 35: got error %v, want that of decide", key, err) //nolint:errorlint // it may be nil
		}

		if err := play(ctx, u, step{key, 34, "late", fence.ErrStale, old}); err != nil {
			return fmt.Errorf("35 has read, so its token must stay although it wrote nothing: %w", err)
		}
		return nil
	})
}

// overtaken pauses a holder after its read, while the next one updates the key. Either the first is rejected, or the
// second waits and sees its write.
func overtaken(ctx context.Context, r Resource) error {
	return onBothKeys(ctx, r, func(u Updater, key, old string) error {
		pausedErr, nextErr := interrupt(ctx, u, key, 35, "-80", func() error {
			return u.Update(ctx, key, 36, func(read string) (string, error) { return read + "-70", nil })
		})

		want := old + "-80-70"
		switch {
		case errors.Is(pausedErr, fence.ErrStale):
			want = old + "-70"
		case pausedErr != nil:
			return fmt.Errorf("update of %q with 35: %w", key, pausedErr)
		}
		if nextErr != nil {
			return fmt.Errorf("update of %q with 36 beside that with 35: %w", key, nextErr)
		}

		return play(ctx, u, step{key, 35, "late", fence.ErrStale, want})
	})
}
