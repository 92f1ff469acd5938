package token

import (
	"crypto/rand"

	"github.com/google/uuid"
)

// NewID returns a random UUID. It reads crypto/rand directly instead of calling uuid.NewString, so that
// TestInterleavings can seed it: the IDs of waiters help to decide a split vote.
func NewID() string {
	var u uuid.UUID
	_, _ = rand.Read(u[:])  // never fails
	u[6] = u[6]&0x0f | 0x40 // version 4
	u[8] = u[8]&0x3f | 0x80 // RFC 9562
	return u.String()
}
