package backend

// This file is the call Ticket (ticket.lua), and the Acquire that takes a ticket. Both are about the ticket of the token
// From, whose record is at RecordKey, and need the keys that TicketCall sets.
//
// A Ticket answers with the state before the step. Reply.Value is the phase of the record, "" for none, and the Code is:
//   - Mine: the ticket can be taken, or the token stands without a record;
//   - Held: an attempt has taken it, and may still give it back;
//   - Other: the token stands, but the node has restarted since the offer, or the ticket is over;
//   - Gone: the token does not stand. Broken: and it has the mark of Break, or of a Redeem.

// TicketStep is what a call does to a ticket.
type TicketStep string

// The steps.
const (
	// TicketRead changes nothing.
	TicketRead TicketStep = "read"
	// TicketOffer records the offer Token under the replication id in the node's seal, where the Code is Mine. The lock
	// then stands for TTL, or for what it had, up to KeepFor.
	TicketOffer TicketStep = "offer"
	// TicketConfirm records that the lease of the offer Token has ended.
	TicketConfirm TicketStep = "confirm"
	// TicketRevoke undoes the offer Token: the lock stands for KeepFor at most.
	TicketRevoke TicketStep = "revoke"
	// TicketCut lets the lock stand for KeepFor at most, where its ticket is only offered.
	TicketCut TicketStep = "cut"
	// TicketTake is the step of an Acquire with a From. Where the Code would be Mine, and there is a record if the call
	// NeedsRecord, the lock becomes Token, and From is marked for KeepFor. A FenceKey acts as in any Acquire.
	TicketTake TicketStep = "take"
	// TicketRestore undoes the take of Token, while the lock is Token.
	TicketRestore TicketStep = "restore"
	// TicketSpend records the phase Token, for KeepFor at least, and deletes the lock if it is From. The crash
	// marker goes with the lock of a used ticket.
	TicketSpend TicketStep = "spend"
)

// The phases of a ticket's record.
const (
	TicketOffered = "offered" // the giver may still hold its lease
	TicketGiven   = "given"
	TicketTaken   = "taken"
	TicketUsed    = "used" // it gave a lease
	TicketVoid    = "void" // too few nodes could still redeem it
)

// TicketRecordPrefix begins the keys of tickets' records.
const TicketRecordPrefix = OwnKeys + "g:"

// TicketRecordKey returns where the record of the ticket of a token stands, for the lock at key.
func TicketRecordKey(key, token string) string { return TicketRecordPrefix + key + ":" + token }

// TicketCall returns a step of the ticket of the token from, for the lock at key.
func TicketCall(step TicketStep, key, from, sealKey string) Call {
	return Call{
		Op: Ticket, Step: step, Key: key, From: from, SealKey: sealKey,
		RecordKey: TicketRecordKey(key, from), MarkKey: MarkKey(key, from), LabelKey: LabelKey(key), MarkerKey: CrashPrefix + key,
	}
}
