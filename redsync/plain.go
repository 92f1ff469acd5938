package redsync

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/cluster"
	"github.com/redlock-go/redlock/internal/core/nodeset"
)

// This file keeps go-redsync's clients out on a Cluster. The lock's keys have hash tags there, so a mutex also takes the
// plain key that those clients lock. It does so after it has won the votes, which alone decide among this package's mutexes.

var errPlainTaken = fmt.Errorf("%w: a client of go-redsync, or another program, has the key of the mutex's name", redlock.ErrHeld)

// askPlain acts on the plain key. Its master may use up a quarter of the expiry, so that one that hangs leaves the rest.
func (m *Mutex) askPlain(ctx context.Context, k *link, c cluster.PlainCall) (nodeset.PlainFinding, error) {
	if c.Value == "" {
		return nodeset.PlainFinding{}, nil
	}

	c.TTL = m.expiry
	c.Patience = m.expiry / 4
	return nodeset.Of(k.locker).AskPlain(ctx, m.name, c)
}

// takePlain takes the plain key for a new lock. After an error it leaves no key, and the caller releases the lease.
func (m *Mutex) takePlain(ctx context.Context, k *link, lease *redlock.Lease) error {
	// A value that the program has chosen may also be that of a holder with go-redsync.
	op := cluster.PlainKeep
	if m.newValue != nil {
		op = cluster.PlainTake
	}

	err := m.setPlain(ctx, k, lease, op)
	if err != nil {
		m.undoPlain(ctx, k, lease.Token())
	}
	return err
}

// keepPlain extends the plain key after the lease, and puts back one that was lost. If another holder has it, the mutex
// gives up its votes, which would refuse everybody for a whole expiry.
func (m *Mutex) keepPlain(ctx context.Context, k *link, lease *redlock.Lease) error {
	err := m.setPlain(ctx, k, lease, cluster.PlainKeep)
	if errors.Is(err, errPlainTaken) {
		m.undoPlain(ctx, k, lease.Token())
		_ = lease.Release(ctx)
		m.refute(m.Lease())
	}
	return err
}

func (m *Mutex) setPlain(ctx context.Context, k *link, lease *redlock.Lease, op cluster.PlainOp) error {
	found, err := m.askPlain(ctx, k, cluster.PlainCall{Op: op, Value: lease.Token(), HasVotes: func() bool { return lease.Err() == nil }})
	if found.IsTaken {
		return k.taken(errPlainTaken)
	}
	return err
}

// undoPlain deletes a plain key that this package has set to value, since go-redsync's clients would wait for its end.
func (m *Mutex) undoPlain(ctx context.Context, k *link, value string) {
	_, _ = m.askPlain(ctx, k, cluster.PlainCall{Op: cluster.PlainUndo, Value: value}) // it is sent even if ctx is done
}

// unlockBoth deletes the plain key, and then releases the votes. In the other order it could delete the key of a successor
// with the same value.
func (m *Mutex) unlockBoth(ctx context.Context, k *link) error {
	lease, value := m.last()
	if lease != nil && errors.Is(lease.Err(), redlock.ErrReleased) {
		return m.unlock(ctx, k)
	}

	found, refusal := m.askPlain(context.WithoutCancel(ctx), k, cluster.PlainCall{Op: cluster.PlainDrop, Value: value})
	err := m.unlock(ctx, k)
	if found.IsTaken {
		m.refute(lease)
	}

	hasExpired := errors.Is(err, ErrLockAlreadyExpired)
	switch {
	case errors.Is(refusal, redlock.ErrConfig):
		return refusal
	case err != nil && !hasExpired:
		return err
	case found.IsTaken:
		return k.taken(errors.Join(ErrLockAlreadyExpired, errPlainTaken))
	case found.IsTheirs: // such a lock needs no votes
		return nil
	}
	return err
}

// adoptTries is how often a mutex asks for the votes of a lock that go-redsync has passed to it.
const adoptTries = 8

// adoptVotes extends the votes that have the value. A lock that go-redsync has acquired has none yet, and gets them.
func (m *Mutex) adoptVotes(ctx context.Context, k *link, value string) (*redlock.Lease, error) {
	lease, err := m.extendValue(ctx, k, value, m.again)

	// Other mutexes have the votes for a moment, until the plain key refuses them.
	for try := range adoptTries {
		if !errors.Is(err, redlock.ErrHeld) && !errors.Is(err, redlock.ErrLost) {
			break
		}

		found, refusal := m.askPlain(ctx, k, cluster.PlainCall{Op: cluster.PlainRead, Value: value})
		if refusal != nil {
			return nil, refusal
		}
		if !found.IsTheirs || !nodeset.Of(k.locker).Pause(ctx, time.Duration(try)*min(m.expiry/100, usualDelay(try)/10)) {
			break
		}
		lease, err = m.extendValue(ctx, k, value, true)
	}
	return lease, err
}

// isValid reports whether the mutex holds its lock, given whether the votes have its value.
func (m *Mutex) isValid(ctx context.Context, k *link, hasVotes bool) (bool, error) {
	found, err := m.askPlain(ctx, k, cluster.PlainCall{Op: cluster.PlainRead, Value: m.Value()})
	if err != nil || found.IsTaken {
		return false, err
	}
	return hasVotes || found.IsTheirs, nil
}
