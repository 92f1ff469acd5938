package vote

// Vote is one node's contribution to a round.
type Vote uint8

// The votes.
const (
	Pending       Vote = iota // no answer yet
	Granted                   // the node granted the lock to us
	Held                      // the node refused: the lock is held by, or reserved for, another caller
	Failed                    // no vote, because of an error, a quarantine or a timeout
	Misconfigured             // no vote, because of a configuration error that waiting does not fix
	Foreign                   // the node has a foreign seal, which ends the round (promise P2)
)
