package holders

import (
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/diag"
)

// ForeignKey is a lock's key on one node that this library cannot have written, because it has no token or no TTL.
// Any string value that is not empty counts as a token. The key of a shared lock needs none.
type ForeignKey struct {
	Node int
	Err  *ForeignKeyError
}

// ForeignKeyError describes a [ForeignKey]. The foreign client may be using the lock, so the message never suggests
// another name or prefix, which would end mutual exclusion with that client (hazards H16, H40).
type ForeignKeyError struct {
	key  string
	seen backend.KeyState
}

func (e *ForeignKeyError) Error() string {
	const stuck = "; if it is a lock whose holder has stopped, "
	if e.seen.Token != "" {
		return "key " + diag.AsText(e.key) + " has no TTL, and is held by a foreign client" + stuck + "free it with " + diag.ForReader("Locker.Break", "redlock break")
	}

	// Break needs a token to tell one holder from the next, so it cannot free a key of another type.
	text := "key " + diag.AsText(e.key) + " is a " + e.seen.Type + ", held by a foreign client"
	if e.seen.TTL < 0 {
		text += ", and has no TTL" + stuck + "delete it (DEL)"
	}
	return text
}

// NoTTLError returns the error of the first foreign key without a TTL, or nil if every key expires. A waiter logs it,
// since it may wait for that key for ever.
func (s *Snapshot) NoTTLError() error {
	for _, k := range s.Foreign {
		if k.Err.seen.TTL < 0 {
			return k.Err
		}
	}
	return nil
}
