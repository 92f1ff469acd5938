package hedge

import (
	"math/rand/v2"
	"time"
)

// Jitter is a number from 0 to 1 that shortens pauses. An outage begins for all clients of a server at once, so without
// it they would also retry at once. It never lengthens a pause, so every bound on a delay holds. The zero Jitter changes
// nothing.
type Jitter float64

// NewJitter returns a random Jitter.
func NewJitter() Jitter { return Jitter(rand.Float64()) } // #nosec G404 -- no secret

// Shorten returns pause less up to a quarter. A larger part would raise the rate of the retries too much.
func (j Jitter) Shorten(pause time.Duration) time.Duration { return j.ShortenBy(pause, pause/4) }

// ShortenBy returns pause less up to most.
func (j Jitter) ShortenBy(pause, most time.Duration) time.Duration {
	return pause - time.Duration(float64(j)*float64(most))
}
