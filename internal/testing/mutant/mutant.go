package mutant

import "sync/atomic"

// Mutant names a guard by what happens without it. 0 is none.
type Mutant uint8

const (
	// NoInfo lets the closing check do with MGET alone, so that neither
	// the role nor the replid is seen.
	NoInfo Mutant = 1 + iota
	// NoSeal counts every vote, whatever the seal and the quarantine say.
	NoSeal
	// TokenReused keeps one token for all attempts of a Locker (hazard H2).
	TokenReused
	// ValidFromReply counts the validity from the answer, not from T0 (H25).
	ValidFromReply
	// NoDrift gives the whole TTL as validity.
	NoDrift
	// WonLate takes a majority that came after the validity had ended.
	WonLate
	// HalfQuorum is content with half of the nodes.
	HalfQuorum
	// ReaddedCounts lets READDED count in its own round (H29).
	ReaddedCounts
	// ReaddedTrusted lets a node whose key somebody deleted count from the next round on.
	ReaddedTrusted
	// LateExtend takes an extend whose majority came after the old end.
	LateExtend
	// LostByStrangers lets nodes that never had the key speak for a loss.
	LostByStrangers
	// ExtendBound lets no extend count on a node in quarantine.
	ExtendBound
	// NoQuarantine seals a node that forgot, and counts it at once.
	NoQuarantine
	// NodeClockOnly believes the node's clock when a quarantine is over (H22).
	NodeClockOnly
	// SealAge believes the sealer's wall clock of a seal that appeared before our eyes (H22).
	SealAge
	// ReplicaVotes counts the vote of a replica.
	ReplicaVotes
	// ForeignCounts counts votes under another deployment's seal (H21).
	ForeignCounts
	// SealEarly seals a node before every other was asked (H21).
	SealEarly
	// SameServer lets one server vote under two names (H17).
	SameServer
	// Evicting lets a server vote that evicts keys (H14).
	Evicting
	// InitTrusts declares a node empty although another one has a seal.
	InitTrusts
	// UndoGranted undoes an attempt only where it was granted (H1).
	UndoGranted
	// SendsAfterEnd sends what is queued also for a token that is over (P8).
	SendsAfterEnd
	// NoStamp sends extends without their not-after stamp.
	NoStamp
	// NoKill leaves a broken connection's buffer alone (H1).
	NoKill
	// KillsStrangers kills by id without looking whose process it is.
	KillsStrangers
	// NoDebts forgets a delete that was not answered.
	NoDebts
	// ShortDebts ends an owed delete with its first answer, although the connection
	// that broke may still write.
	ShortDebts
	// KeptNot pays the owed delete of a name that is to stay taken by freeing it (WithMinHold).
	KeptNot
	// ResumedLate sends a call again after NOSCRIPT, although its undoing is in flight (H1).
	ResumedLate
	// ResumedUnchecked counts a call that was sent again by the closing check of its first run.
	ResumedUnchecked
	// UnfitVotes counts the votes that are in flight beside a connection check that fails.
	UnfitVotes
	// ReleaseOnCtx ends a Release with its caller's context (H32).
	ReleaseOnCtx
	// NoMargin lets the Context live until the very end (P6).
	NoMargin
	// OneClock takes the clock that stands still in suspend for all three (H23).
	OneClock
	// NoBreakMark lets a renewal bring back what Break freed.
	NoBreakMark
	// Ownerless lets a token have no owner for a moment during a hand-over.
	Ownerless
	// OldHandle lets a lease that was handed over still release.
	OldHandle
	// UndoWakes lets the undoing of a failed attempt reserve the lock and wake a waiter.
	UndoWakes
	// NoPassOn lets a waiter leave the queue without passing its turn on.
	NoPassOn
	// NoPoll lets a waiter in the queue wait for a wake-up alone (H38).
	NoPoll
	// StaleGift hands a lease over without looking whether it still stands.
	StaleGift
	// BlindGift hands a lease on however long ago the nodes were asked (H16).
	BlindGift
	// BriefGift hands a lease on whose key ends before the new holder's min hold.
	BriefGift
	// NoStandBack hands a lease over within its process without end.
	NoStandBack

	// NoLag gives a Sentinel or Cluster vote the quarantine of a plain master (H12).
	NoLag
	// CopyCounts counts an extend on a promoted copy in quarantine (H12).
	CopyCounts
	// LastAsked asks only the last of several masters that were replaced (H12).
	LastAsked
	// AnyRetired takes the word of whoever answers at the old master's address (H12).
	AnyRetired
	// EarlyWord takes what an old master of a Cluster said before a bucket had to know (H12).
	EarlyWord
	// FirstView believes the first node that says who owns a slot (H12).
	FirstView
	// OldMaster trusts a Cluster's master however long no majority has confirmed it (H12).
	OldMaster
	// OwnersAlone leaves masters whose slots hold no bucket out of the majority that confirms a master (H12).
	OwnersAlone
	// BucketSeal takes a Cluster's vote whatever the seal of the bucket says (H11).
	BucketSeal

	// InnerFrees lets the Release of one of several handles free the name.
	InnerFrees
	// ReleasedTwice counts the second Release of a handle, too.
	ReleasedTwice
	// HeldStays does not undo a lost lease where its acquire was answered HELD,
	// although an extend may have brought the key there since.
	HeldStays
	// NestedUnfenced nests a call that asks for a fence in a lease without one.
	NestedUnfenced
	// NoWriteBack takes the highest number without writing it back (H35).
	NoWriteBack
	// LoneWriteBack is content with one node that took it.
	LoneWriteBack
	// ShortCounter forgets a counter sooner than the clocks of two nodes may differ (H35).
	ShortCounter
	// AnyFence takes the number of any node instead of the highest.
	AnyFence
	// BlockStart stores the first number of a block instead of the last.
	BlockStart
	// OldNumbers uses what was left of a block however long ago that was (H35).
	OldNumbers
	// OldEnd lets an attempt with a new block count a node that showed an old end a quarantine later (H35).
	OldEnd
	// BlindNumbers uses what was left although the counters show another end.
	BlindNumbers
	// PastBlock hands a lease on when no number is left for the next one.
	PastBlock
	// NoSpread lets a node vote on fences whose clock is far from the others'.
	NoSpread
	// FarWriteBack raises a counter however far it is ahead of the node's clock.
	FarWriteBack
	// ExtendsFirst extends only the first of several names.
	ExtendsFirst

	// FirstSentinel believes the first sentinel that names a master (H12).
	FirstSentinel
	// FreedEarly undoes a lease whose time ran out when its Context ends, the
	// margin before Until.
	FreedEarly
	// KeptPipelines keeps the connections to a master that was replaced (H12).
	KeptPipelines
	// Unheard trusts a group's master however long no majority of the
	// sentinels was heard (H12).
	Unheard

	// SealAtOnce writes a Seal that was refused again at once.
	SealAtOnce

	// OldStaysOpen lets Reconfigure open the new list although nodes of the
	// old one did not answer, and go on granting (H21).
	OldStaysOpen
	// UndoAtOnce lets UndoReconfigure open the old list without closing the
	// new one first.
	UndoAtOnce
	// BlindWrite lets a change write over whatever seal and record stand (H21).
	BlindWrite
	// NoCommit opens a list without the pass that commits the old nodes to it (H21).
	NoCommit
	// AnyMinority takes any part of a list for its majority (H21).
	AnyMinority
	// OpenForgotten closes nodes with a record that names the old list only (H21).
	OpenForgotten
	// DoneTwice lets a change give the seal of a finished one to other nodes (H21).
	DoneTwice
	// ResealShrinks lets Reseal reach fewer nodes than the old list has (H21).
	ResealShrinks
	// QuarantineForgotten computes a quarantine from the max TTL of the seals alone (H21).
	QuarantineForgotten
	// AnyGroup locks several names in the group of the first, wherever the
	// others belong.
	AnyGroup

	// NoPrune lets an entry in a queue live on without its waiter (H37).
	NoPrune
	// ArrivalTicket lets each node number the waiters by itself (H36).
	ArrivalTicket
	// FreshTicket lets a waiter draw a new number with each periodic poll.
	FreshTicket
	// ReleaseDeletes frees the lock although somebody queues (H39).
	ReleaseDeletes
	// ReservedVote takes a wake-up for the votes of the attempt that follows it.
	ReservedVote
	// NoLeave leaves the entry of a line without callers in the queue.
	NoLeave
	// KeepsPlace leaves a process at the front of the queue after its turn.
	KeepsPlace
	// HopelessFirst leaves a plain caller at the front although its attempts never win.
	HopelessFirst
	// InheritedNumber gives a fair caller the number of the one before it in its line.
	InheritedNumber
	// DepartedTurn lets a caller try with the turn of one that has left its line.
	DepartedTurn
	// EndlessGather lets a multi-lock keep its turn at some locks until it has all.
	EndlessGather
	// NoGather lets a multi-lock keep no turn while it waits for its other locks.
	NoGather
	// AskerBehind queues a caller that asks for the lock behind the plain waiters.
	AskerBehind
	// NoYield lets a holder that was asked for the lock release it to its own process.
	NoYield
	// OlderIgnored leaves the lock to no older client's waiter.
	OlderIgnored
	// NoNotify wakes nobody when a permit is released.
	NoNotify

	// JoinsReaders grants a writer on a node where readers stand.
	JoinsReaders
	// ReadersPass lets readers pass a writer in the queue.
	ReadersPass
	// UnsharedDebt pays a reader's owed delete as if it were a writer's.
	UnsharedDebt
	// Upgrades lets a writer nest in a lease that reads.
	Upgrades

	// OldTerm takes the seal of a master that was replaced and is back (H11).
	OldTerm
	// NamedAnew takes it also where its sentinels have forgotten that.
	NamedAnew
	// RestedTrust does not judge the term anew after a gap in the confirmations (H11).
	RestedTrust
	// SlowAge adds the time that the sentinels took to the master's age (H11).
	SlowAge
	// SlowOldMaster waits for a late reply of a master that was replaced (H12).
	SlowOldMaster
	// SlowWord takes an old master's answer that was under way while it was replaced again (H12).
	SlowWord
	// DoubtedOnce takes the seal of an unproven master with the second check (H11).
	DoubtedOnce
	// NoWitness seals nodes that forgot although none shows that their list is
	// still in force (H21).
	NoWitness
	// ShortSeal seals a node that forgot for the leases of its new setting only.
	ShortSeal
	// SlowSealer writes the sealer's own time into a seal, however late it is (H22).
	SlowSealer

	// PlainHeir gives a promoted master that nobody declared the quarantine of one that
	// was none (H12).
	PlainHeir
	// LaxScripts believes that a master without replicas takes no writes where its server
	// lets scripts write (H12).
	LaxScripts

	// SilentReplica trusts the server that an address leads to although its replica fell
	// silent, and may have been promoted elsewhere (H12).
	SilentReplica
	// DroppedReplica trusts that server again as soon as it has dropped the silent replica (H12).
	DroppedReplica
	// LedBack takes the seal of a master to which an address that fails over leads back (H11).
	LedBack
	// SealLeft leaves the seal of a master good from which an address has moved on (H11).
	SealLeft
	// NoSpare keeps no connection to the server behind an address until the second check of that address.
	NoSpare
	// NobodyGoesOn lets all give their votes back who split them.
	NobodyGoesOn
	// AllGoOn lets nobody do that.
	AllGoOn
	// HastyBurial takes a rival for dead that is only waiting for a node.
	HastyBurial
	// FightsReservations lets an attempt go on that needs nodes which are kept for waiters.
	FightsReservations

	// ListsUnsaid lets clients vote on other servers without a word (H21).
	ListsUnsaid
	// ListsUndated takes the list of before a restart or a change for one in use.
	ListsUndated

	// AnyTicket lets a ticket take the name from whoever has it.
	AnyTicket
	// TicketAgain redeems a used ticket whose token a late write has brought back (H3).
	TicketAgain
	// TicketSnapshot redeems a ticket on a node that has restarted since the offer (H10).
	TicketSnapshot
	// TicketNumber gives the redeemer of a ticket no new fencing token.
	TicketNumber
	// LongTicket leaves the keys of an offer that failed.
	LongTicket
	// TicketDeleted undoes a Redeem that failed by deleting the lock.
	TicketDeleted
	// SweepsUnrecorded takes any long key that cannot win for a dead ticket.
	SweepsUnrecorded
	// SweepsOffer deletes the keys of an offer, whose lease may go on.
	SweepsOffer

	// LateRecord writes a record without the lock's token.
	LateRecord
	// UnseenRecord replaces a record that its writer has not read.
	UnseenRecord
	// UnjudgedRecord begins a run that a majority took, whatever the others answer.
	UnjudgedRecord
	// EarlierTick runs a tick below the recorded one.
	EarlierTick
	// TickAhead records a tick far ahead of the nodes' clocks.
	TickAhead
	// LateAdmission does not check the validity after the steps of an admission.
	LateAdmission
	// OrderlyLoss deletes the crash marker of a lease that was lost.
	OrderlyLoss
	// AnyCrashMarker believes the crash marker of a node that has not taken the caller's lock.
	AnyCrashMarker

	// UnbackedRenewal counts a renewal on a node in quarantine whose backing has ended (H41).
	UnbackedRenewal
	// LateGrant dates a grant by the renewal that began before it arrived (H41).
	LateGrant
	// LateUndo deletes a grant that did not count, although its token can still win (H42).
	LateUndo
	// DeleteAhead sends a delete ahead of a repeated acquire (H42).
	DeleteAhead
	// LateReader lets a reader's late acquire shorten its entry (H42).
	LateReader
	// RepeatRefused lets the key of an acquire refuse its own repeat (H5).
	RepeatRefused
	// DroppedConn forgets the oldest broken connection when there are too many (H1).
	DroppedConn
	// EndsTickets changes the nodes while a ticket stands (H21).
	EndsTickets
	// CountersStay leaves the fence counters on the old nodes (H35).
	CountersStay
	// ShortCopy lets the copy of a counter expire before the new clocks have passed it (H35).
	ShortCopy
	// SlowClocks moves to nodes however far their clocks are behind (H35).
	SlowClocks
	// FarCopy copies a counter that one wrong clock has made (H35).
	FarCopy
	// StalePause believes a crash pause from an earlier life of the new nodes (H21).
	StalePause

	// AnyProcess lets another process go on under the sealed id (H8).
	AnyProcess
	// OnceReplica lets a process that was a replica meanwhile go on under the sealed id (H11).
	OnceReplica
	// UncheckedID takes a new replication id for that of the process without a connection check (H8).
	UncheckedID
	// AnyOrigin believes what an origin says of the quarantine of another seal (H12).
	AnyOrigin
	// CalmOldTerm waits for no old master after an eviction on a master that is back (H12).
	CalmOldTerm
	// CalmUnproven does the same where its sentinels have forgotten the failover (H12).
	CalmUnproven
	// CalmEarly lets an eviction end the wait for an old master (H12).
	CalmEarly
	// PolicyNow counts evictions only while the policy allows them (H14).
	PolicyNow
	// OtherHistory asks the sealed process although the new master took over from another (H12).
	OtherHistory
	// RestartedHeir takes a restart from a snapshot for a promotion (H10).
	RestartedHeir
	// CopiedQuarantine cuts a quarantine although the old master was in one itself (H8).
	CopiedQuarantine
	// LongerLeases cuts a quarantine that is for the longer leases of another setting (H21).
	LongerLeases
	// SkippedEpoch asks the sealed master although sentinels have counted two failovers (H11).
	SkippedEpoch
	// AnyReplica takes any replica's word for the old master's (H12).
	AnyReplica
	// StillMaster takes any answer of the old master for its standing down (H12).
	StillMaster
	// MasterBetween cuts the quarantine of a bucket although another server of its shard is a master (H12).
	MasterBetween
	// ReplicaBetween ends it although another one was the master in between (H11).
	ReplicaBetween
	// RestartedBetween ends it although a replica has restarted, and may hide that it was (H11).
	RestartedBetween
	// SlotlessUnasked does not ask the masters that have no slots (H12).
	SlotlessUnasked
	// StrayUnasked does not ask their replicas (H11).
	StrayUnasked
	// OwnHistory ends a quarantine although the old master does not follow the new one (H11).
	OwnHistory
	// FullSync ends it although the old master had to load everything anew (H11).
	FullSync
	// NoFork ends it where neither of them shows a former id any more (H11).
	NoFork
	// OldEvicted ends it although the old master has evicted keys (H14).
	OldEvicted
	// HeirEvicted ends it although the new master has evicted keys (H14).
	HeirEvicted
	// HeirAhead ends it although the new master's clock is ahead (H22).
	HeirAhead

	// TestModeAnywhere lets the test mode vote on the servers of a real deployment (H43).
	TestModeAnywhere
	// RefusalForgotten lets it vote when the server that showed a real deployment is silent (H43).
	RefusalForgotten
	// EndlessCopy lets the copy of a seal admit it beside a service for ever (H43).
	EndlessCopy

	// ExpiryDeletes deletes the keys of a redsync mutex at its own expiry (H42).
	ExpiryDeletes
	// RecurringDebt owes the delete of a value that the next holder may have (H2).
	RecurringDebt
	// LabelledValue labels an acquire with a program's value, which then takes an equal one for its own (H2).
	LabelledValue
	// AdoptsAbsent lets an extend by value set a key that is absent (H4).
	AdoptsAbsent
	// RefillsQuorum lets the extend of a redsync mutex set absent keys on a quorum (H4).
	RefillsQuorum
	// AdoptsInQuarantine counts an extend by value on a node in quarantine (H8).
	AdoptsInQuarantine
	// AdoptionUndone deletes the keys after an extend by value has failed (H42).
	AdoptionUndone
	// BareQuorum leaves a lock above the max TTL on the nodes that voted for it (H8).
	BareQuorum
	// LongAfterOffer keeps a validity above the max TTL after an offer that failed (H16).
	LongAfterOffer

	// End is one more than the last mutant that test/guards has to catch.
	End

	// The mutants whose names begin with Race open a race between goroutines. test/interleave has to catch them.

	// RaceUnqueuedLease takes a lease out of the scheduler's queue while it is processed, so that Close can miss it.
	RaceUnqueuedLease
	// RaceLockedUndo undoes a lease that was won too late while its mutex is held.
	RaceLockedUndo
	// RaceIdlePipeline lets a caller that drives a pipeline leave it idle after Close.
	RaceIdlePipeline
	// RaceLockedBackoff calls the caller's Backoff while the mutex of the lines is held.
	RaceLockedBackoff
	// RaceUnawaitedRelease lets Shutdown return before the releases that have begun.
	RaceUnawaitedRelease

	// EndOfRaces is one more than the last of them.
	EndOfRaces
)

// off is the guard that is off now; 0 for none.
var off atomic.Uint32

// Turn turns a guard off in the whole program, and all others on; 0 turns all on.
func Turn(m Mutant) { off.Store(uint32(m)) }

// Guarded calls f with all guards on.
func Guarded(f func()) {
	was := off.Swap(0)
	defer off.Store(was)
	f()
}

// Off says whether a guard is off.
func Off(m Mutant) bool { return off.Load() == uint32(m) }

// switched is set by the flag Switch.
var switched string

// Switch are the linker's flags for a program that is built with Overlay.
const Switch = "-X github.com/redlock-go/redlock/internal/testing/mutant.switched=yes"

// Switched says whether this program has the switches.
func Switched() bool { return switched != "" }
