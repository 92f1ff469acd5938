package locate

import (
	"time"

	"github.com/redlock-go/redlock/internal/core/diag"
)

// This file lets several callers share one lookup.

// LookupTTL is how long the result of a finished master lookup is reused by later dials; when a master fails, all its
// buckets redial at once. It limits the rate of lookups, and is not a timeout.
const LookupTTL = 100 * time.Millisecond

// IsFailureCurrent reports whether err, with which a lookup has just ended, may be given to a caller that came at calledAt. A
// timeout is that of a request from many seconds ago, so it serves only those who have waited for it.
func IsFailureCurrent(err error, ended, calledAt time.Time) bool {
	return !diag.IsTimeout(err) || calledAt.Before(ended)
}
