package fault

import "time"

// Fault is one thing that goes wrong: an entry of a schedule, or a step of a scenario.
type Fault struct {
	At     time.Duration // from the start
	For    time.Duration // until it is undone
	Kind   Kind
	Nodes  []int // the affected nodes; none for a fault of a client
	Client int   // which client, where there are no Nodes
	// OneSide limits a fault of the network to the clients on the side of Client.
	OneSide bool
	Peer    int           // ReplicaPeer: of whom
	Amount  int           // bytes of CutReply, chunks of DropReplies
	Delay   time.Duration // each way
	Offset  time.Duration // KillWrongClock: how far off; ClockForward: by how much
	Rate    float64       // ClockRate: how fast, where 1 is right
}
