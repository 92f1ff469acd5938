// Package fence checks fencing tokens, so that a resource rejects writes from a holder whose lease has expired.
//
// A lease can expire while its holder is paused, and no lock can stop the writes that the holder sends afterwards. The
// resource can: with redlock.WithFencing, each lease has a fencing token that is higher than that of every earlier
// holder. The resource stores the highest token it has seen for a key, and rejects lower ones.
//
// # Read through the gate, too
//
// A resource rejects a token only once it has seen a higher one. If a holder reads without its token, an earlier holder's
// late write can still land after that read, and is then overwritten. So read, decide and write through a gate, which
// stores the token first and keeps it even if nothing is written:
//
//   - [SQL]: a database/sql transaction, with the tokens in a table of their own
//   - [Column]: the same, with the token in a column of each row
//   - [ReadFile] and [WriteFile], or [File]: a file on a local disk
//   - [Middleware]: an HTTP service, which responds with 412 to a stale token
//   - [Gate]: memory that one process owns
//   - package fenceredis: Redis commands
//
// A lease on several locks has one token for all of them. Pass it to the gate's DoAll, or to [FileAll] or [MiddlewareAll].
//
// Package fencetest tests a gate of your own.
//
// # Rules for all gates
//
// A writer inside a gate blocks later holders, even while it is paused, so limit the duration of each write. The
// documentation of each gate says how.
//
// Equal tokens pass, because a holder may write more than once. Tokens range from 1 to 2^53-1. A lease without fencing
// has the token 0, which is rejected, because accepting it would protect nothing.
//
// Store the tokens with the data. A resource that loses them accepts stale writes until the next holder comes.
//
// While the lock's assumptions hold, no two leases have the same token. If they are violated, only a gate that is also
// given the lease's identity rejects the second lease ([Gate.DoAs], [LeaseHeader]).
//
// The package depends only on the standard library, so it takes a token as a uint64: uint64(lease.Fence()).
package fence

import (
	"errors"
	"fmt"
	"slices"
)

// Most is the highest fencing token: the largest integer that Lua and JSON can distinguish from its neighbours.
const Most = 1<<53 - 1

// ErrStale reports that the resource has seen a higher token, from a later holder. Nothing was written, and retrying
// with the same lease cannot help.
var ErrStale = errors.New("fence: stale number")

// ErrNumber reports an invalid fencing token: 0, as from a lease without fencing, or above [Most]. Nothing was written.
var ErrNumber = errors.New("fence: not a fencing number")

// StaleError reports a read or write that was rejected because its token was too low. It matches [ErrStale].
type StaleError struct {
	Key     string
	Fence   uint64 // the token that was rejected
	Highest uint64 // the highest token seen, or 0 if the resource does not report it
}

func (e *StaleError) Error() string {
	if e.Highest == 0 {
		return fmt.Sprintf("fence: %q: token %d is stale: a later holder has taken over; stop, and acquire the lock again", e.Key, e.Fence)
	}
	return fmt.Sprintf("fence: %q: token %d is stale: the resource has seen %d; stop, and acquire the lock again", e.Key, e.Fence, e.Highest)
}

// Is reports whether target is [ErrStale].
func (e *StaleError) Is(target error) bool { return target == ErrStale }

// NumberError reports an invalid fencing token. It matches [ErrNumber].
type NumberError struct {
	Key   string
	Fence uint64
}

func (e *NumberError) Error() string {
	if e.Fence == 0 {
		return fmt.Sprintf("fence: %q: the token is 0, so the lease has no fencing: acquire it with WithFencing", e.Key)
	}
	return fmt.Sprintf("fence: %q: %d is above the highest fencing token, %d: send the lease's Fence unchanged", e.Key, e.Fence, uint64(Most))
}

// Is reports whether target is [ErrNumber].
func (e *NumberError) Is(target error) bool { return target == ErrNumber }

// Check returns a *[NumberError] if n is not a valid fencing token. A gate of your own should call it first.
func Check(key string, n uint64) error {
	if n == 0 || n > Most {
		return &NumberError{key, n}
	}
	return nil
}

// ordered checks the arguments of a gate for several keys. It returns each key once, or a caller would wait for itself,
// and in the order in which all callers lock them, or two would wait for each other.
func ordered(keys []string, n uint64) ([]string, error) {
	if len(keys) == 0 {
		return nil, errors.New("fence: no keys: give at least one")
	}
	return slices.Compact(slices.Sorted(slices.Values(keys))), Check(keys[0], n)
}

// nest calls fn inside the gates of all keys. enter calls its function inside the gate of one.
func nest(keys []string, n uint64, enter func(key string, inside func() error) error, fn func() error) error {
	keys, err := ordered(keys, n)
	if err != nil {
		return err
	}

	for _, key := range slices.Backward(keys) {
		inside := fn
		fn = func() error { return enter(key, inside) }
	}
	return fn()
}
