package node

// This file has what a State leaves for its Voter to report.

// Event reports that a node went down or came up, or a condition to warn about or act on.
type Event struct {
	Up           bool
	Replaceable  bool // the master has or had replicas, and nothing is configured to stop it after a failover
	SealRefused  bool // the server refused to store its seal; Err says why
	SealIgnored  bool // the server has another client's seal, which test mode ignores
	Moved        bool // another server is the master now
	AskOldMaster bool // the replaced master should be asked whether it has stepped down
	Err          error
}

// TakeEvents returns and clears the pending events. asked reports whether the other pipelines must be woken.
func (n *State) TakeEvents() (events []Event, asked bool) {
	events, asked = n.events, n.wakeOthers
	n.events, n.wakeOthers = nil, false
	return events, asked
}
