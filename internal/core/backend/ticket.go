package backend

// This file specifies the Ticket call (ticket.lua), and the Acquire that takes a ticket. Both act on the ticket of the
// token From, whose record is at RecordKey, and need the keys that TicketCall sets.
//
// A Ticket call returns the state before its step. Reply.Value is the record's phase, or "" if there is no record. The
// Code is
//   - Mine if the ticket can be taken, or the lock is From and there is no record;
//   - Held if an attempt has taken the ticket, and may still give it back;
//   - Other if the lock is From, but the node has restarted since the offer or the ticket is no longer valid;
//   - Gone if the lock is not From;
//   - Broken if the lock is not From, and Break or a Redeem has marked that token.

// Transfer holds the fields of a [Call] that concern a ticket.
type Transfer struct {
	From        string // the token of the ticket's giver
	Step        TicketStep
	RecordKey   string
	NeedsRecord bool // Acquire: the ticket's format requires a record
	FollowsCopy bool // Acquire: no ticket is needed, only a lock that is free or still From's
}

// TicketStep is the action that a call performs on a ticket.
type TicketStep string

// The steps.
const (
	// TicketRead changes nothing.
	TicketRead TicketStep = "read"
	// TicketOffer records the offer Token with the replication ID from the node's seal, if the Code is Mine. The lock's
	// TTL becomes the larger of TTL and its remaining time, the latter capped at KeepFor.
	TicketOffer TicketStep = "offer"
	// TicketConfirm records that the lease of the offer Token has ended.
	TicketConfirm TicketStep = "confirm"
	// TicketRevoke undoes the offer Token, and caps the lock's TTL at KeepFor.
	TicketRevoke TicketStep = "revoke"
	// TicketCut caps the lock's TTL at KeepFor if the ticket is still in the phase TicketOffered. It cleans up after an
	// offer that was never confirmed, whose lock must not be deleted because the giver may still hold it.
	TicketCut TicketStep = "cut"
	// TicketTake is the step of an Acquire with a From. It sets the lock to Token and marks From for KeepFor, provided
	// that the Code would be Mine and, with NeedsRecord, that a record exists. A FenceKey acts as in any Acquire.
	TicketTake TicketStep = "take"
	// TicketRestore undoes the take by Token, if the lock is still Token. A failed attempt to redeem sends it in place
	// of a Release, which would free the lock and void the ticket.
	TicketRestore TicketStep = "restore"
	// TicketSpend records the phase Token for at least KeepFor, and deletes the lock if it is From. If the phase is
	// TicketUsed, the crash marker is deleted with the lock.
	TicketSpend TicketStep = "spend"
)

// The phases of a ticket's record.
const (
	TicketOffered = "offered" // the giver may still hold its lease
	TicketGiven   = "given"
	TicketTaken   = "taken"
	TicketUsed    = "used" // the ticket was redeemed for a lease
	TicketVoid    = "void" // too few nodes could still redeem it
)

// TicketRecordPrefix is the prefix of the keys of ticket records.
const TicketRecordPrefix = OwnKeys + "g:"

// TicketRecordKey returns the key of the record for token's ticket on the lock at key.
func TicketRecordKey(key, token string) string { return TicketRecordPrefix + key + ":" + token }

// TicketCall returns the call that performs step on the ticket of the token from, for the lock at key.
func TicketCall(step TicketStep, key, from, sealKey string) Call {
	return Call{
		Op: Ticket, Key: key, MarkKey: MarkKey(key, from), LabelKey: LabelKey(key), MarkerKey: CrashPrefix + key,
		Transfer: Transfer{Step: step, From: from, RecordKey: TicketRecordKey(key, from)},
		SealKeys: SealKeys{SealKey: sealKey},
	}
}
