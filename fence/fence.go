// Package fence checks fencing tokens, so that a resource rejects writes from a holder whose lease has expired.
//
// A lease can expire while its holder is paused, and no lock can stop the writes that the holder sends afterwards. The
// resource can: with redlock.WithFencing, each lease has a fencing token that is higher than that of every earlier
// holder. The resource stores the highest token it has seen for a key, and rejects lower ones.
//
// The comparison and the write must be atomic. A gate makes them so:
//
//   - [SQL]: a database/sql transaction, for any write to a database
//   - [Exec]: your own UPDATE … WHERE fence <= n, for rows that have a column for the token
//   - [File] and [WriteFile]: a file on a local disk
//   - [Middleware]: an HTTP service, which responds with 412 to a stale token
//   - [Gate]: memory that one process owns
//   - package fenceredis: one Redis command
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
// Store the tokens with the data. A resource that loses them accepts stale writes until the next holder writes.
//
// While the lock's assumptions hold, no two leases have the same token. If they are violated, only a gate that is also
// given the lease's identity rejects the second lease ([Gate.DoAs], [LeaseHeader]).
//
// The package depends only on the standard library, so it takes a token as a uint64: uint64(lease.Fence()).
package fence

import (
	"errors"
	"fmt"
)

// Most is the highest fencing token: the largest integer that Lua and JSON can distinguish from its neighbours.
const Most = 1<<53 - 1

// ErrStale reports that the resource has seen a higher token, from a later holder. Nothing was written, and retrying
// with the same lease cannot help.
var ErrStale = errors.New("fence: stale number")

// ErrNumber reports an invalid fencing token: 0, as from a lease without fencing, or above [Most]. Nothing was written.
var ErrNumber = errors.New("fence: not a fencing number")

// StaleError reports a write that was rejected because its token was too low. It matches [ErrStale].
type StaleError struct {
	Key     string
	Fence   uint64 // the token of the rejected write
	Highest uint64 // the highest token seen, or 0 if the resource does not report it
}

func (e *StaleError) Error() string {
	if e.Highest == 0 {
		return fmt.Sprintf("fence: %q: token %d is stale: a later holder has written; stop, and acquire the lock again", e.Key, e.Fence)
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
