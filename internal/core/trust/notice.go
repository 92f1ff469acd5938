package trust

// This file collects what a State has noticed while it read an event. The transport logs it, or adapts its retries. Nothing
// here decides a vote.

// NoticeKind says what was noticed.
type NoticeKind uint8

// The kinds of notices. Those about the seal may come again with every check.
const (
	SealValid       NoticeKind = iota // the node has a valid seal
	SealGone                          // the node has no seal
	SealInvalid                       // the node needs a new seal
	SealReplaced                      // another client has given the node a new seal, with a quarantine
	SealRefused                       // the server has refused to store its seal
	SealIgnored                       // the server has another client's seal, which test mode ignores
	EarlierLoss                       // the node gets a new seal for a loss from before this client's start
	NewOrigin                         // the origin is that of another master, so earlier inquiry rounds were about another question
	MasterMoved                       // another process is the master now
	MasterOutranked                   // an address has moved to a newer master, and the old one may run on
	OthersAffected                    // the Wants of the other nodes may have changed
)

// Notice is one thing that a State has noticed.
type Notice struct {
	Kind NoticeKind
	Why  string // why the node may have lost locks, for the kinds that mean a loss
	Err  error  // for SealRefused

	Outranked Outranked // for MasterOutranked
}

// TakeNotices returns and clears the notices, oldest first.
func (n *State) TakeNotices() []Notice {
	notices := n.notices
	n.notices = nil
	return notices
}

func (n *State) notify(notice Notice) { n.notices = append(n.notices, notice) }

// notifyOfEarlierLoss is called as the client gives the node its new seal. Unless another node votes, the deployment may be
// new, and nothing was lost.
func (n *State) notifyOfEarlierLoss() {
	isFirstSeal := n.seal.text == "" && n.sealing.err == nil
	if isFirstSeal && n.members.hasVoted.Load() {
		n.notify(Notice{Kind: EarlierLoss, Why: n.reason.why})
	}
}
