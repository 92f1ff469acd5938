package vote

// Vote is how one node stands in a round.
type Vote uint8

// The votes.
const (
	Pending       Vote = iota // no answer yet
	Granted                   // it counts for us
	Held                      // it counts for somebody else
	Failed                    // it does not count: an error, quarantine, no answer in time
	Misconfigured             // it does not count and will not: a kind of configuration error
	Foreign                   // it carries a foreign seal, which ends the round (promise P2)
)
