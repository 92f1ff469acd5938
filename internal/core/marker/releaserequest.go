package marker

import (
	"context"
	"slices"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/nodeset"
)

// This file stores the requests of Locker.AskFor and WithAsking. A holder polls for them with IsFor, and decides itself
// when to release.

// ReleaseRequest asks the holder of a lock to release it. Its marker contains the holder's token, so it does not affect
// later holders. Writing it does not require the lock.
type ReleaseRequest struct{ site }

// NewReleaseRequest returns a ReleaseRequest for the named lock.
func NewReleaseRequest(set *nodeset.Set, name, bucket string) *ReleaseRequest {
	return &ReleaseRequest{newSite(set, backend.AskPrefix, name, bucket)}
}

// IsFor reports whether any node that answered has a request for the holder of token.
func (w *ReleaseRequest) IsFor(ctx context.Context, token string) bool {
	for range w.eachPlace {
		// One node that has the request is enough, so the lack of a majority is no error.
		answers, _ := w.callNodes(ctx, w.read, isEligible)
		if slices.Contains(markers(answers), token) {
			return true
		}
	}
	return false
}

// Write stores a request for the holder of token on a majority. The request expires after the max TTL.
func (w *ReleaseRequest) Write(ctx context.Context, token string) error {
	for range w.eachPlace {
		c := w.claimCall(token)
		c.TTL = w.set.MaxTTL
		if _, err := w.callNodes(ctx, c, hasWritten); err != nil {
			return err
		}
	}
	return nil
}

// Withdraw deletes the request if it is for token. An asking caller needs this when its own new lease has the token
// that it has asked, as after a hand-over within the process. It would otherwise be asked to release at once.
func (w *ReleaseRequest) Withdraw(ctx context.Context, token string) {
	for range w.eachPlace {
		_, _ = w.callNodes(ctx, w.claimCall(token), hasWritten) // a marker that remains expires after the max TTL
	}
}

// claimCall returns the call that deletes the request for token. With a TTL, the call stores the request instead.
func (w *ReleaseRequest) claimCall(token string) backend.Call {
	return backend.Call{Op: backend.Claim, Key: w.read.Key, RoutingKey: w.read.RoutingKey, ClaimKey: w.keys.Marker, Token: token}
}
