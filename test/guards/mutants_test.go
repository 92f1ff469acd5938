package guards_test

import (
	"flag"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/testing/mutant"
	"github.com/redlock-go/redlock/internal/testing/search"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// A guard that nobody misses is no guard. Every guard with a mutant is turned
// off here in turn, and its scenario has to notice: that ends well with the guard,
// and in a violation without it. make mutants prints the table.

var mutantAll = flag.Bool("mutant.all", false, "print what caught each mutant")

// mutantCase says what notices that a guard is off.
type mutantCase struct {
	m        mutant.Mutant
	hazard   string // of docs/design/guards.md, if the guard prevents one
	name     string
	scenario func(t *testing.T) (violation string) // what went wrong, "" for nothing
}

var mutantCases = []mutantCase{
	{m: "NoInfo", hazard: "H11", name: "closing check without INFO", scenario: scenarioAllLag},
	{m: "NoSeal", hazard: "H8, H10", name: "votes count whatever the seal says", scenario: scenarioAllRestart},
	{m: "TokenReused", hazard: "H2", name: "one token for all attempts", scenario: scenarioTokenReused},
	{m: "ValidFromReply", hazard: "H25", name: "validity from the answer", scenario: scenarioFromReply},
	{m: "NoDrift", hazard: "H27", name: "no drift", scenario: scenarioDrift},
	{m: "WonLate", hazard: "H25", name: "a majority that came too late wins", scenario: scenarioWonLate},
	{m: "HalfQuorum", name: "half of the nodes is enough", scenario: scenarioHalfQuorum},
	{m: "ReaddedCounts", hazard: "H29", name: "READDED counts in its own round", scenario: scenarioReadded},
	{m: "ReaddedTrusted", hazard: "H29", name: "a node given the key back counts at once", scenario: scenarioReadded},
	{m: "LateExtend", hazard: "H29", name: "an extend after the end counts", scenario: scenarioLateExtend},
	{m: "LostByStrangers", hazard: "H28", name: "nodes that never had the key speak for a loss", scenario: scenarioStrangers},
	{m: "ExtendBound", hazard: "H28", name: "no extend on a node in quarantine", scenario: scenarioStrangers},
	{m: "NoQuarantine", hazard: "H8", name: "no quarantine", scenario: scenarioAllRestart},
	{m: "NodeClockOnly", hazard: "H22", name: "quarantine by the node's clock only", scenario: scenarioQuarantineKeyExpires},
	{m: "SealAge", hazard: "H22", name: "a seal that we saw appear is as old as two wall clocks say", scenario: scenarioSealAge},
	{m: "ReplicaVotes", hazard: "H18", name: "a replica votes", scenario: scenarioReplica},
	{m: "ForeignCounts", hazard: "H21", name: "votes under a foreign seal count", scenario: scenarioForeign},
	{m: "SealEarly", hazard: "H21", name: "sealed before every node was asked", scenario: scenarioSealEarly},
	{m: "SameServer", hazard: "H17", name: "one server, two votes", scenario: scenarioSameServer},
	{m: "Evicting", hazard: "H14", name: "what a server evicted counts for nothing", scenario: scenarioEvicting},
	{m: "InitTrusts", hazard: "H10", name: "InitForce with one seal present skips quarantine", scenario: scenarioInitTrusts},
	{m: "InitSkips", hazard: "H10", name: "Init takes flushed servers for new", scenario: scenarioInitSkips},
	{m: "UndoGranted", hazard: "H1", name: "undone only where it was granted", scenario: scenarioUnheardGrant},
	{m: "HeldStays", hazard: "H4", name: "no undo where a renewal may have brought the key back", scenario: scenarioHeldStays},
	{m: "SendsAfterEnd", hazard: "H3", name: "what is queued goes out after the end", scenario: scenarioResumedAfterRelease},
	{m: "NoStamp", hazard: "H4", name: "extends without a not-after stamp", scenario: scenarioStamp},
	{m: "NoKill", hazard: "H1", name: "broken connections are not killed", scenario: scenarioAcquireAfterRelease},
	{m: "KillsStrangers", hazard: "H1", name: "CLIENT KILL without run_id", scenario: scenarioKillsStrangers},
	{m: "NoDebts", hazard: "H1", name: "an unanswered delete is forgotten", scenario: scenarioLostDelete},
	{m: "ShortDebts", hazard: "H1", name: "an owed delete is forgotten with its first answer, while the old connection lives", scenario: scenarioShortDebts},
	{m: "KeptNot", name: "a delete that is owed forgets the min hold", scenario: scenarioKeptNot},
	{m: "ResumedLate", hazard: "H1", name: "a call that met NOSCRIPT runs behind its undoing", scenario: scenarioResumedLate},
	{m: "ResumedUnchecked", hazard: "H8", name: "a call that met NOSCRIPT has no closing check of its own", scenario: scenarioResumedUnchecked},
	{m: "UnfitVotes", hazard: "H1", name: "votes count beside a connection check that fails", scenario: scenarioUnfitVotes},
	{m: "ReleaseOnCtx", hazard: "H32", name: "Release ends with its caller's context", scenario: scenarioReleaseOnCtx},
	{m: "OwnDeleteIsLoss", hazard: "H5", name: "a repeated delete takes its first run for a loss", scenario: scenarioReleaseUnheard},
	{m: "OwedUntraced", hazard: "H5", name: "a release takes its owed delete for a loss", scenario: scenarioOwedDeleteFirst},
	{m: "ExpiryIsLoss", name: "a key that has expired since the release shows a loss", scenario: scenarioExpiredInOutage},
	{m: "AnyRepeatExcused", hazard: "H16", name: "a missing key is excused without an earlier delete", scenario: scenarioDeletedByHand},
	{m: "RestartExcused", hazard: "H8", name: "a lost delete excuses a restart without a quarantine", scenario: scenarioRestartUnderRelease},
	{m: "BareLossWaits", hazard: "H16", name: "a key that is gone from a bare quorum counts as an outage", scenario: scenarioKeyGoneFromBareQuorum},
	{m: "SilenceSaysNo", name: "a silent node shows a lock as free", scenario: scenarioHolderPartlySilent},
	{m: "NoMargin", hazard: "H23", name: "the Context lives until the very end", scenario: scenarioNoMargin},
	{m: "OneClock", hazard: "H23", name: "validity by the clock that stands still in suspend", scenario: scenarioOneClock},
	{m: "NoBreakMark", hazard: "H16", name: "a renewal brings back what Break freed", scenario: scenarioBreakMark},
	{m: "Ownerless", hazard: "H34", name: "a token that nobody holds during a hand-over", scenario: scenarioOwnerless},
	{m: "OldHandle", hazard: "H34", name: "a lease that was handed over still releases", scenario: scenarioOldHandle},
	{m: "UndoWakes", hazard: "H38", name: "the undoing of an attempt reserves the lock", scenario: scenarioUndoWakes},
	{m: "NoPassOn", hazard: "H38", name: "a waiter that leaves does not pass its turn on", scenario: scenarioWokenWaiterLeaves},
	{m: "NoPoll", hazard: "H38", name: "a waiter in the queue never polls", scenario: scenarioNoPoll},
	{m: "StaleGift", hazard: "H23", name: "a hand-over without a look at the validity", scenario: scenarioStaleGift},
	{m: "BlindGift", hazard: "H16", name: "a lease is handed on however long ago the nodes were asked", scenario: scenarioBlindGift},
	{m: "BriefGift", name: "a lease is handed on whose key ends before the new holder's min hold", scenario: scenarioBriefGift},
	{m: "SeenToken", name: "a slow holder hands its token over", scenario: scenarioSeenToken},
	{m: "NoStandBack", name: "hand-overs without end", scenario: scenarioNoStandBack},
	{m: "NoLag", hazard: "H12", name: "a Sentinel vote with the quarantine of a plain master", scenario: scenarioNoLag},
	{m: "PlainHeir", hazard: "H12", name: "a promoted master that is listed as one by itself has no longer quarantine", scenario: scenarioPlainHeir},
	{m: "LaxScripts", hazard: "H12", name: "an old master's scripts write although its plain commands may not", scenario: scenarioLaxScripts},
	{m: "SilentReplica", hazard: "H12", name: "an address that fails over is believed although the server's replica fell silent", scenario: scenarioSilentReplica},
	{m: "DroppedReplica", hazard: "H12", name: "an address is believed again when its server drops the silent replica", scenario: scenarioDroppedReplica},
	{m: "SealLeft", hazard: "H11", name: "a master keeps its seal when the address moves on", scenario: scenarioRolledBack},
	{m: "MoveIgnored", hazard: "H12", name: "an address stays with its server when a probe reaches another", scenario: scenarioAddressMoves},
	{m: "Unprobed", hazard: "H12", name: "a call after a rest does not wait for a probe", scenario: scenarioRestsThroughMove},
	{m: "FailedProbe", hazard: "H12", name: "a probe that fails confirms the server", scenario: scenarioUnreachableHeir},
	{m: "NoSlack", hazard: "H12", name: "a probe lasts for longer than the margin of the short quarantine", scenario: scenarioMoveToEmptyServer},
	{m: "RenewsOnCopy", hazard: "H12", name: "a renewal counts on a copy while the original may grant the lock", scenario: scenarioRenewalOnCopy},
	{m: "BusyOriginal", hazard: "H12", name: "an original that is busy with a script passes for stopped", scenario: scenarioBusyOriginal},
	{m: "RenewsOnBystander", hazard: "H12", name: "a renewal counts on a copy that was followed while it refused writes", scenario: scenarioRenewalOnBystander},
	{m: "LedBack", hazard: "H11", name: "an old master keeps its seal when a probe leads back to it", scenario: scenarioNewcomerOnAncestor},
	{m: "AnyReturn", hazard: "H11", name: "a master votes at once when the address leads back to it", scenario: scenarioProbeOfAncestor},
	{m: "MarkedIsShort", hazard: "H12", name: "a replaced master gets the short quarantine when the address leads back", scenario: scenarioMarkedServer},
	{m: "NewerMarked", hazard: "H11", name: "a client with a stale name makes the seal of the right server stale", scenario: scenarioStaleHostMarks},
	{m: "StrangerMarks", hazard: "H44", name: "a client that is led to a stranger makes the seal of the right server stale", scenario: scenarioYoungStranger},
	{m: "OverdueProbe", hazard: "H12", name: "shared probes: the record counts while the client's own probe is overdue", scenario: scenarioRestsBesideStaleNames},
	{m: "OlderProcess", hazard: "H11", name: "an address votes at once on an older server", scenario: scenarioBackToOlderProcess},
	{m: "AddressBetween", hazard: "H12", name: "an inquiry overlooks a master to which the address has led in between", scenario: scenarioAddressBetween},
	{m: "SeveralServers", hazard: "H12", name: "an address before several servers is no fault of the settings", scenario: scenarioBalancer},
	{m: "LoneMasterVouched", hazard: "H12", name: "the only master of a Cluster votes beside a silent replica", scenario: scenarioLoneMaster},
	{m: "OtherListCounts", hazard: "H21", name: "a server counts although another client's list lacks it", scenario: scenarioOtherList},
	{m: "BothListsStop", hazard: "H21", name: "a later list that shares no quorum stops the earlier one", scenario: scenarioStaleList},
	{m: "AbandonedVotes", hazard: "H44", name: "a Cluster votes although its name leads new clients to another", scenario: scenarioAbandoned},
	{m: "SilenceByProbe", hazard: "H12", name: "shared probes: only a probe shows a silent replica", scenario: scenarioSilenceBehindRecord},
	{m: "RecordWithoutReplica", hazard: "H12", name: "shared probes: the record counts as long after a replica has left", scenario: scenarioRestsBesideStaleNames},
	{m: "LeftServer", hazard: "H11", name: "an address votes at once on a server that it had left", scenario: scenarioBackToLeftServer},
	{m: "Ancestor", hazard: "H11", name: "an address votes at once on the master that its server replaced", scenario: scenarioBackToAncestor},
	{m: "BystanderFollowed", name: "a client leaves its master for one that refuses writes", scenario: scenarioBystanderFollowed},
	{m: "BystanderReplaces", name: "a master that refuses writes makes another's seal stale", scenario: scenarioBystanderReplaces},
	{m: "ShortBacking", hazard: "H12", name: "an extend counts on a group's new master although the key ends early on the old one", scenario: scenarioOutlasted},
	{m: "NamedBefore", hazard: "H12", name: "a confirmation from before a promotion lets an extend count", scenario: scenarioNamedBefore},
	{m: "NamedLongAgo", hazard: "H12", name: "an old master's confirmations are counted from an earlier master", scenario: scenarioOutlasted},
	{m: "NoSpare", hazard: "H12", name: "no spare connection to the server behind an address", scenario: scenarioEarlyHandOver},
	{m: "CopyCounts", hazard: "H12", name: "an extend counts on a promoted copy while its old master may grant", scenario: scenarioCopyCounts},
	{m: "LastAsked", hazard: "H12", name: "an extend counts on a promoted copy although only the last of several old masters has stood down", scenario: scenarioLastAsked},
	{m: "AnyRetired", hazard: "H12", name: "an extend counts on a promoted copy when somebody else answers at the old master's address", scenario: scenarioAnyRetired},
	{m: "EarlyWord", hazard: "H12", name: "an extend counts on a promoted copy because the old master stood down in an earlier failover", scenario: scenarioEarlyWord},
	{m: "FirstView", hazard: "H12", name: "the first node says who owns a slot", scenario: scenarioFirstView},
	{m: "OldMaster", hazard: "H12", name: "a Cluster's master votes although no majority confirms it", scenario: scenarioOldMaster},
	{m: "OwnersAlone", hazard: "H12, H19", name: "only masters with buckets say who owns a slot", scenario: scenarioLopsided},
	{m: "BucketSeal", hazard: "H11", name: "a bucket's seal is not checked", scenario: scenarioBucketSeal},
	{m: "InnerFrees", name: "a nested Release frees the name", scenario: scenarioInnerFrees},
	{m: "ReleasedTwice", name: "a handle is released twice", scenario: scenarioReleasedTwice},
	{m: "NestedUnfenced", hazard: "H35", name: "a nested call gets no fence where it asked for one", scenario: scenarioNestedUnfenced},
	{m: "NoWriteBack", hazard: "H35", name: "a fence is not written back", scenario: scenarioLoneWriteBack},
	{m: "LoneWriteBack", hazard: "H35", name: "a fence is written back to one node", scenario: scenarioLoneWriteBack},
	{m: "ShortCounter", hazard: "H35", name: "a counter is forgotten sooner than the clocks of two nodes may differ", scenario: scenarioShortCounter},
	{m: "AnyFence", hazard: "H35", name: "a fence is any node's, not the highest", scenario: scenarioAnyFence},
	{m: "BlockStart", hazard: "H35", name: "the first number of a block is stored, not the last", scenario: scenarioBlockStart},
	{m: "PastBlock", hazard: "H35", name: "a lease is handed on past the end of its block", scenario: scenarioPastBlock},
	{m: "NoSkip", hazard: "H35", name: "with best effort, a new master draws the fences of the old one", scenario: scenarioMastersSideBySide},
	{m: "SkipsWhenSealed", hazard: "H35", name: "with best effort, fences skip only once the loss has a seal", scenario: scenarioFlushes},
	{m: "NoLossSeen", hazard: "H35", name: "with best effort, an answer does not tell of a loss", scenario: scenarioFlushes},
	{m: "StillFloor", hazard: "H35", name: "with best effort, fences skip to the same number twice", scenario: scenarioCounterEvictedAfterSkip},
	{m: "NoRoomToSkip", hazard: "H35", name: "with best effort, nodes refuse a fence that has skipped", scenario: scenarioNodeMissesSkip},
	{m: "OneHello", hazard: "H12", name: "a failover client trusts the only sentinel that it hears", scenario: scenarioOneHello},
	{m: "AnyMasterName", hazard: "H12", name: "a failover client guesses one of two master names", scenario: scenarioAnyMasterName},
	{m: "OtherSentinels", hazard: "H12", name: "a failover client trusts whichever sentinels answer at the announced addresses", scenario: scenarioOtherSentinels},
	{m: "NoSpread", hazard: "H35", name: "a fence from clocks that are far apart", scenario: scenarioNoSpread},
	{m: "FarWriteBack", hazard: "H35", name: "a counter is lifted far ahead of its node's clock", scenario: scenarioFarWriteBack},
	{m: "ExtendsFirst", hazard: "H33", name: "only the first of several names is extended", scenario: scenarioExtendsFirst},
	{m: "FirstSentinel", hazard: "H12", name: "the first sentinel says who is master", scenario: scenarioFirstSentinel},
	{m: "StraySentinel", hazard: "H12", name: "a sentinel that knows no others is its own majority", scenario: scenarioStraySentinel},
	{m: "OldTerm", hazard: "H11", name: "a master that was replaced and is back votes by its old seal", scenario: scenarioOldTerm},
	{m: "SlotBack", hazard: "H11", name: "a slot that was seen on another master votes by its old seal when it is back", scenario: scenarioSlotBack},
	{m: "LostReplica", hazard: "H11", name: "a higher epoch is harmless although a replica has left", scenario: scenarioLostReplica},
	{m: "UnlistedReplica", hazard: "H11", name: "a higher epoch is harmless although the Cluster lists a replica no more", scenario: scenarioUnlistedReplica},
	{m: "AnyMember", hazard: "H12", name: "any server that answers at the host name of a Cluster's master is taken for it", scenario: scenarioSharedName},
	{m: "NamedAnew", hazard: "H11", name: "a master that was replaced and is back votes where its sentinels have forgotten that", scenario: scenarioNamedAnew},
	{m: "RestedTrust", hazard: "H11", name: "a Locker that has rested trusts the master that it knew", scenario: scenarioRestedLocker},
	{m: "SlowAge", hazard: "H11", name: "a slow answer makes a master look older", scenario: scenarioSlowAge},
	{m: "SlowOldMaster", hazard: "H12", name: "a late reply counts after its master was replaced", scenario: scenarioSlowOldMaster},
	{m: "SlowWord", hazard: "H12", name: "a late answer retires a master that was replaced again since", scenario: scenarioSlowWord},
	{m: "DoubtedOnce", hazard: "H11", name: "a master that was named anew abstains for one check only", scenario: scenarioRestedLocker},
	{m: "NoWitness", hazard: "H21", name: "nodes that forgot are sealed although none shows that the list is in force", scenario: scenarioNoWitness},
	{m: "ShortSeal", hazard: "H21", name: "nodes that forgot are sealed for the leases of the new setting only", scenario: scenarioShortSeal},
	{m: "SlowSealer", hazard: "H22", name: "a seal bears the sealer's time, however late its clock is", scenario: scenarioSlowSealer},
	{m: "BoundOfAnySeal", hazard: "H22", name: "a quarantine is cut to the bound of an earlier seal", scenario: scenarioBoundOfAnotherSeal},
	{m: "EndedUnwaited", hazard: "H22", name: "a client ends a quarantine that it has not waited out", scenario: scenarioEndedUnwaited},
	{m: "FreedEarly", hazard: "H25", name: "a lease that runs out is freed before its Until", scenario: scenarioFreedEarly},
	{m: "KeptPipelines", hazard: "H12", name: "connections to a replaced master are kept", scenario: scenarioKeptPipelines},
	{m: "Unheard", hazard: "H12", name: "a master is trusted although no majority of the sentinels was heard", scenario: scenarioUnheard},
	{m: "OldStaysOpen", hazard: "H21", name: "a list is opened while the old one was not closed", scenario: scenarioOldStaysOpen},
	{m: "UndoAtOnce", hazard: "H21", name: "an undo opens the old list while the new one may be opened yet", scenario: scenarioUndoAtOnce},
	{m: "BlindWrite", hazard: "H21", name: "a change writes over a seal that it has not read", scenario: scenarioLateWrite},
	{m: "AnySettings", hazard: "H21", name: "a change takes a seal with other settings for a client's", scenario: scenarioUnrecordedRival},
	{m: "RetryUnjudged", hazard: "H21", name: "a change repeats a write without judging the seal that it found", scenario: scenarioSealedMeanwhile},
	{m: "LateQuarantine", hazard: "H21", name: "a change forgets a quarantine that began after its read", scenario: scenarioLateQuarantine},
	{m: "NoCommit", hazard: "H21", name: "a list is opened before the old nodes know of it", scenario: scenarioMovedElsewhere},
	{m: "AnyMinority", hazard: "H21", name: "a list is opened although another one may have a majority", scenario: scenarioMovedElsewhere},
	{m: "OpenForgotten", hazard: "H21", name: "a change that goes on with another forgets which list that may open", scenario: scenarioOpenForgotten},
	{m: "DoneTwice", hazard: "H21", name: "the seal of a finished change is given to other nodes", scenario: scenarioFinishedTwice},
	{m: "ResealShrinks", hazard: "H21", name: "Reseal leaves nodes with the old seal behind", scenario: scenarioResealShrinks},
	{m: "QuarantineForgotten", hazard: "H21", name: "a change forgets a longer quarantine that stands", scenario: scenarioQuarantineForgotten},
	{m: "AnyGroup", hazard: "H21", name: "several names are locked in the first one's group", scenario: scenarioAnyGroup},
	{m: "NoOwnKey", name: "a caller with WithBucket takes only the copy", scenario: scenarioNoOwnKey},
	{m: "NoCopy", name: "a caller with WithBucket takes only the own key", scenario: scenarioNoCopy},
	{m: "PlainCopy", name: "a copy is refused by the own key", scenario: scenarioOverlap},
	{m: "OverlapIsLoss", name: "a copy that the own part has deleted counts as lost", scenario: scenarioOverlap},
	{m: "OwnKeyRedeems", name: "a Redeem takes the own key before the ticket", scenario: scenarioOwnKeyRedeems},
	{m: "PartsKept", name: "a refused attempt keeps the parts that it has won", scenario: scenarioPartsKept},
	{m: "TriesAtOnce", name: "a call that does not wait asks for all parts at once", scenario: scenarioTriesAtOnce},
	{m: "FenceOfOnePart", hazard: "H35", name: "each part keeps its own fencing token", scenario: scenarioFenceOfOnePart},
	{m: "PartLostAlone", name: "the loss of a part does not end the lease", scenario: scenarioPartLostAlone},
	{m: "UntilOfOnePart", name: "Until is that of the first part", scenario: scenarioUntilOfOnePart},
	{m: "PartUnchecked", name: "Err checks only the first part", scenario: scenarioPartUnchecked},
	{m: "StaysInLine", name: "a caller waits at the own key for the holder of a copy", scenario: scenarioStaysInLine},
	{m: "JoinsReaders", name: "a writer is granted where readers stand", scenario: scenarioJoinsReaders},
	{m: "ReadersPass", hazard: "H39", name: "readers pass a writer in the queue", scenario: scenarioReadersPass},
	{m: "UnsharedDebt", hazard: "H1", name: "a delete that is owed for a reader is sent as a writer's", scenario: scenarioUnsharedDebt},
	{m: "Upgrades", name: "a writer nests in a lease that reads", scenario: scenarioUpgrades},
	{m: "SealAtOnce", name: "a refused seal is written again at once", scenario: scenarioSealAtOnce},
	{m: "NoPrune", hazard: "H37", name: "an entry in a queue outlives its waiter", scenario: scenarioNoPrune},
	{m: "ArrivalTicket", hazard: "H36", name: "each node numbers the waiters by itself", scenario: scenarioArrivalTicket},
	{m: "FreshTicket", hazard: "H36", name: "a waiter draws a new number when it polls", scenario: scenarioFreshTicket},
	{m: "ReleaseDeletes", hazard: "H39", name: "a release does not reserve the lock", scenario: scenarioReleaseDeletes},
	{m: "ReservedVote", hazard: "H39", name: "a wake-up counts as a vote", scenario: scenarioReservedVote},
	{m: "NoLeave", hazard: "H37", name: "a waiter that gives up stays in the queue", scenario: scenarioWokenWaiterLeaves},
	{m: "KeepsPlace", hazard: "H39", name: "a process stays first after its turn", scenario: scenarioKeepsPlace},
	{m: "HopelessFirst", hazard: "H37", name: "a plain caller that can never win stays first", scenario: scenarioHopelessFirst},
	{m: "InheritedNumber", hazard: "H39", name: "a fair entry does not move to its next caller's number", scenario: scenarioInheritedNumber},
	{m: "DepartedTurn", hazard: "H39", name: "a caller tries with the turn of one that has left", scenario: scenarioDepartedTurn},
	{m: "EndlessGather", hazard: "H37", name: "a multi-lock keeps its turn for ever", scenario: scenarioNestedLocking},
	{m: "NoGather", name: "a multi-lock keeps no turn while it waits for its other locks", scenario: scenarioBusyLocks},
	{m: "AskerBehind", name: "a caller that asks queues behind plain waiters", scenario: scenarioAskerBehind},
	{m: "NoYield", name: "a holder that was asked releases to its own process", scenario: scenarioNoYield},
	{m: "NoNotify", hazard: "H38", name: "the release of a permit wakes nobody", scenario: scenarioNoNotify},
	{m: "NobodyGoesOn", hazard: "H31", name: "callers who split the votes all give way", scenario: scenarioMeeting},
	{m: "AllGoOn", hazard: "H31", name: "callers who split the votes all go on", scenario: scenarioMeeting},
	{m: "HastyBurial", hazard: "H31", name: "a rival that waits for a node is taken for dead", scenario: scenarioMeetingWhileANodeHangs},
	{m: "FightsReservations", hazard: "H31", name: "a newcomer goes on against reservations", scenario: scenarioReservedForOthers},
	{m: "ListsUnsaid", hazard: "H21", name: "nobody says by which list of nodes it votes", scenario: scenarioLists},
	{m: "ListsUndated", hazard: "H21", name: "a client's list of before a restart or a change is taken for one in use", scenario: scenarioLists},
	{m: "AnyTicket", hazard: "H34", name: "a ticket takes the name from whoever has it", scenario: scenarioAnyTicket},
	{m: "TicketAgain", hazard: "H3", name: "a late write brings back a ticket that was redeemed", scenario: scenarioTicketAgain},
	{m: "TicketSnapshot", hazard: "H10", name: "a ticket counts on a node that has restarted", scenario: scenarioTicketSnapshot},
	{m: "TicketNumber", hazard: "H35", name: "a redeemed lease gets no new fencing token", scenario: scenarioTicketNumber},
	{m: "LongTicket", hazard: "H1", name: "an offer that failed is not undone", scenario: scenarioLongTicket},
	{m: "TicketDeleted", hazard: "H1", name: "a Redeem that failed deletes the ticket", scenario: scenarioRedeemGivenUp},
	{m: "SweepsUnrecorded", hazard: "H16", name: "a long key without a record is swept", scenario: scenarioForeignLongLock},
	{m: "SweepsOffer", hazard: "H16", name: "the keys of an offer are deleted, and not cut", scenario: scenarioOfferSwept},
	{m: "LateRecord", hazard: "H23", name: "a record is written without the lock's token", scenario: scenarioLateRecord},
	{m: "UnseenRecord", hazard: "H1", name: "a write replaces a record that was not read", scenario: scenarioUnseenRun},
	{m: "UndoOnce", hazard: "H1", name: "the withdrawal of a run is sent only once", scenario: scenarioCutOffAtRecord},
	{m: "UndoNeedsLock", hazard: "H1", name: "a withdrawal does nothing once its lock has expired", scenario: scenarioCutOffAtRecord},
	{m: "BlindUndo", hazard: "H2", name: "a late withdrawal replaces a later run", scenario: scenarioLateWithdrawal},
	{m: "UndoneHandOver", hazard: "H2", name: "a lease is handed over while its crash marker is being withdrawn", scenario: scenarioUndoAfterHandOver},
	{m: "UnjudgedRecord", hazard: "H8", name: "the answers to the write of a run are not judged", scenario: scenarioOneRemembers},
	{m: "EarlierTick", hazard: "H23", name: "a tick below the recorded one runs", scenario: scenarioEarlierTick},
	{m: "TickAhead", hazard: "H22", name: "a tick far ahead of the nodes' clocks is recorded", scenario: scenarioTickAhead},
	{m: "LateAdmission", hazard: "H23", name: "the validity is not checked after the admission", scenario: scenarioLateAdmission},
	{m: "OrderlyLoss", hazard: "H23", name: "the release of a lost lease deletes the crash marker", scenario: scenarioPauseAfterMaxHold},
	{m: "AnyCrashMarker", hazard: "P2", name: "a node that takes no writes begins a crash pause", scenario: scenarioFullDisk},
	{m: "UnbackedRenewal", hazard: "H41", name: "a renewal counts in quarantine after the node's backing has ended", scenario: scenarioLostAnswer},
	{m: "LateGrant", hazard: "H41", name: "a late grant is dated by a renewal", scenario: scenarioLateGrant},
	{m: "LateUndo", hazard: "H42", name: "an uncounted grant is deleted while its token can still win", scenario: scenarioLateDelete},
	{m: "DeleteAhead", hazard: "H42", name: "a delete goes ahead of a repeated acquire", scenario: scenarioLateRepeat},
	{m: "LateReader", hazard: "H42", name: "a reader's late acquire shortens its entry", scenario: scenarioLateReader},
	{m: "RepeatRefused", hazard: "H5", name: "a repeated acquire is refused by its own key", scenario: scenarioRepeatRefused},
	{m: "DroppedConn", hazard: "H1", name: "the oldest of many broken connections is forgotten", scenario: scenarioDroppedConn},
	{m: "EndsTickets", hazard: "H21", name: "the nodes change while a ticket stands", scenario: scenarioTicketInAMove},
	{m: "CountersStay", hazard: "H35", name: "a move leaves the counters behind", scenario: scenarioMoveToSlowerClocks},
	{m: "ShortCopy", hazard: "H35", name: "a copied counter expires before the new clocks have passed it", scenario: scenarioShortCopy},
	{m: "SlowClocks", hazard: "H35", name: "a move goes to clocks that are hours behind", scenario: scenarioSlowClocks},
	{m: "FarCopy", hazard: "H35", name: "a move copies the counter of one wrong clock", scenario: scenarioFarCopy},
	{m: "StalePause", hazard: "H21", name: "a pause from an earlier life of the new nodes counts", scenario: scenarioStalePause},
	{m: "AnyProcess", hazard: "H8", name: "a restart is taken for a backup", scenario: scenarioRestartedServer},
	{m: "OnceReplica", hazard: "H11", name: "a time as a replica is taken for a backup", scenario: scenarioReplicaMeanwhile},
	{m: "UncheckedID", hazard: "H8", name: "a restart behind a proxy is taken for a backup", scenario: scenarioRestartBehindProxy},
	{m: "AnyOrigin", hazard: "H12", name: "an origin speaks for the quarantine of a later seal", scenario: scenarioSealWithoutOrigin},
	{m: "CalmOldTerm", hazard: "H12", name: "an eviction hides that a master was replaced and is back", scenario: scenarioEvictedAndBack},
	{m: "CalmUnproven", hazard: "H12", name: "an eviction hides that a master was named anew", scenario: scenarioEvictedAndNamedAnew},
	{m: "CalmEarly", hazard: "H12", name: "an eviction ends the wait for an old master", scenario: scenarioEvictedQuarantine},
	{m: "PolicyNow", hazard: "H14", name: "evictions count only while the policy allows them", scenario: scenarioPolicySetRight},
	{m: "OtherHistory", hazard: "H12", name: "the sealed master's word counts for one that took over from another", scenario: scenarioTookOverFromAnother},
	{m: "RestartedHeir", hazard: "H10", name: "a restart from a snapshot is taken for a promotion", scenario: scenarioHeirFromSnapshot},
	{m: "CopiedQuarantine", hazard: "H8", name: "a failover ends the old master's own quarantine", scenario: scenarioFailoverInQuarantine},
	{m: "LongerLeases", hazard: "H21", name: "the old master's word ends the wait for longer leases", scenario: scenarioLongerLeases},
	{m: "SkippedEpoch", hazard: "H11", name: "the sealed master's word counts after two failovers", scenario: scenarioTwoFailovers},
	{m: "AnyReplica", hazard: "H12", name: "any replica speaks for the old master", scenario: scenarioAnotherReplica},
	{m: "StillMaster", hazard: "H12", name: "an old master that answers has stood down", scenario: scenarioStillMaster},
	{m: "MasterBetween", hazard: "H12", name: "another master of the shard is overlooked", scenario: scenarioMasterBetween},
	{m: "ReplicaBetween", hazard: "H11", name: "a replica that was the master in between is overlooked", scenario: scenarioReplicaBetween},
	{m: "RestartedBetween", hazard: "H11", name: "a restart hides that a replica was the master in between", scenario: scenarioRestartedBetween},
	{m: "SlotlessUnasked", hazard: "H12", name: "masters without slots are not asked", scenario: scenarioMasterBetween},
	{m: "StrayUnasked", hazard: "H11", name: "replicas of a deposed master are not asked", scenario: scenarioStrayReplica},
	{m: "OwnHistory", hazard: "H11", name: "an old master with a history of its own has handed over", scenario: scenarioOwnHistory},
	{m: "FullSync", hazard: "H11", name: "an old master that loaded everything anew has handed over", scenario: scenarioLaggingHeir},
	{m: "NoFork", hazard: "H11", name: "two servers without a former id have the same one", scenario: scenarioFreedBacklog},
	{m: "OldEvicted", hazard: "H14", name: "a handover hides the old master's evictions", scenario: scenarioOldEvicted},
	{m: "HeirEvicted", hazard: "H14", name: "a handover hides the new master's evictions", scenario: scenarioHeirEvicted},
	{m: "HeirAhead", hazard: "H22", name: "a handover goes to a clock that is ahead", scenario: scenarioHeirAhead},
	{m: "TestModeAnywhere", hazard: "H43", name: "the test mode votes on a real deployment", scenario: scenarioTestModeAnywhere},
	{m: "RefusalForgotten", hazard: "H43", name: "the test mode forgets a real deployment when its server is silent", scenario: scenarioRefusalForgotten},
	{m: "EndlessCopy", hazard: "H43", name: "the copy of a seal admits the test mode for ever", scenario: scenarioEndlessCopy},
	{m: "ExpiryDeletes", hazard: "H42", name: "a mutex deletes at its expiry what another has extended", scenario: scenarioExtendedElsewhere},
	{m: "RecurringDebt", hazard: "H2", name: "a delete is owed for a value that recurs", scenario: scenarioValueRecurs},
	{m: "LabelledValue", hazard: "H2", name: "an acquire takes an equal value for its own", scenario: scenarioEqualValues},
	{m: "AdoptsAbsent", hazard: "H4", name: "an Extend by value sets an absent key", scenario: scenarioOldValue},
	{m: "RefillsQuorum", hazard: "H4", name: "a late Extend brings a mutex's lock back", scenario: scenarioExtendAfterExpiry},
	{m: "AdoptsInQuarantine", hazard: "H8", name: "an Extend by value counts in quarantine", scenario: scenarioAdoptedInQuarantine},
	{m: "AdoptionUndone", hazard: "H42", name: "an Extend by value that failed is undone", scenario: scenarioAdoptionGivenUp},
	{m: "BareQuorum", hazard: "H8", name: "a long lock stands only where it had a vote", scenario: scenarioLongLockInRestarts},
	{m: "LongAfterOffer", hazard: "H16", name: "a long lock relies on keys that an offer has exposed to a cut", scenario: scenarioLongOfferSwept},
	{m: "LongTrusted", hazard: "H8", name: "a holder trusts its keys for longer than a quarantine", scenario: scenarioLongHolderCutOff},
	{m: "RefreshLengthens", hazard: "H26", name: "a refresh renews a lease without renewal", scenario: scenarioLongLeaseEnds},
	{m: "LongAttempt", hazard: "H1", name: "an attempt asks for a long TTL", scenario: scenarioLongAttemptDies},
	{m: "NeverLengthened", hazard: "H26", name: "the winner's keys keep the max TTL", scenario: scenarioLongHolderExits},
	{m: "LongFreedEarly", hazard: "H16", name: "a lost lease deletes its long keys before the release", scenario: scenarioLongHolderSlowToStop},
	{m: "IdleDebts", hazard: "H1", name: "an idle client does not retry a long delete that was refused", scenario: scenarioLongDeleteRefused},
	{m: "SweepsBlindly", name: "a broken lease deletes the long key of its successor", scenario: scenarioBrokenSweeper},
	{m: "SparesUnnamed", hazard: "H12", name: "a quarantine counts from before the sentinels named the master", scenario: scenarioFreshFailover},
	{m: "SparesOnOldWord", hazard: "H11", name: "a quarantine counts from a naming that preceded the server's promotion", scenario: scenarioBackWithinALookup},
	{m: "PlanOfOldTerm", hazard: "H11", name: "a short quarantine that was planned in an earlier term is written", scenario: scenarioPlanOfAnEarlierTerm},
	{m: "SparesOwnLoss", hazard: "H8", name: "a master that may have voted is spared the short quarantine", scenario: scenarioFlushOfAnOldMaster},
	{m: "SparesYoung", hazard: "H12", name: "a quarantine counts from before the server's start", scenario: scenarioAddressTakenOver},
	{m: "AnyRunID", hazard: "H12", name: "any process at the master's address votes", scenario: scenarioNameMoves},
	{m: "OneRunID", hazard: "H12", name: "one sentinel's run_id stands for a majority", scenario: scenarioOneSentinelFollows},
	{m: "UnseenSealed", hazard: "H12", name: "any process is sealed while the sentinels show no run_id", scenario: scenarioCopyWhileBlank},
	{m: "HeirByCopy", hazard: "H12", name: "a copy with the seal of an earlier term passes for the promoted replica", scenario: scenarioCopyWhileBlank},
	{m: "HeirByHand", hazard: "H12", name: "a replica that was promoted by hand passes for that of the sentinels", scenario: scenarioPromotedByHand},
	{m: "SparesUnwatched", hazard: "H12", name: "a quarantine counts from before the sentinels followed the name", scenario: scenarioPromotedByHand},
	{m: "BlindSeesAll", hazard: "H12", name: "sentinels that get no INFO confirm any process", scenario: scenarioBlindSentinels},
	{m: "BlindKeepsLast", hazard: "H12", name: "a failed probe confirms the last process for blind sentinels", scenario: scenarioBlindProbeFails},
	{m: "AnyDeployment", hazard: "H44", name: "the reply of another Cluster counts", scenario: scenarioStrangerAtLearnedAddress},
	{m: "LinkedGroups", hazard: "H44", name: "a sentinel of another group counts because it lists ours", scenario: scenarioLinkedGroups},
	{m: "ClustersMerged", hazard: "H44", name: "a new client compares the epochs of two Clusters", scenario: scenarioStartBesideStranger},
	{m: "LeavesInOutage", hazard: "H44", name: "a client leaves a Cluster to which a configured address leads", scenario: scenarioOutageBesideStranger},
	{m: "LeavesAtOnce", hazard: "H44", name: "one late lookup changes the Cluster", scenario: scenarioStallBesideStranger},
	{m: "SlotlessDecides", hazard: "H44", name: "an empty server makes a client forget its Cluster", scenario: scenarioEmptyServerAtSeed},
	{m: "StaysAway", hazard: "H44", name: "a client stays with the strangers when its name is right again", scenario: scenarioLedBackHome},
	{m: "AnyOwner", hazard: "H12", name: "any member at the owner's address votes", scenario: scenarioOwnersNameLeadsToOldMaster},
	{m: "AnyPeer", hazard: "H12", name: "any replica at its address shows that a master has stepped down", scenario: scenarioStrangerAnswersInquiry},
	{m: "UnaddressedUncounted", hazard: "H12", name: "masters without an address are left out of the majority", scenario: scenarioOthersUnaddressed},
	{m: "MisledForGood", name: "a link to the wrong member is kept", scenario: scenarioAddressLeadsToAnotherMaster},
	{m: "FailsUnprobed", name: "a client that gets no lease never probes", scenario: scenarioWaitsOnStranger},
	{m: "ConnectedStays", hazard: "H12", name: "a run_id is compared only at the connection check", scenario: scenarioNameMovesAfterFailover},
	{m: "AgeOfAddress", hazard: "H12", name: "a process that has taken an address has its age", scenario: scenarioSealedByARelease},
	{m: "RenewsByAddress", hazard: "H12", name: "a renewal counts on a copy since its address was named long ago", scenario: scenarioRenewalOnACopy},
	{m: "RenewsByHand", hazard: "H12", name: "a renewal counts on a promoted process that has just taken the address", scenario: scenarioRenewalOnAPromotedTwin},
	{m: "UnprobedTurn", hazard: "H12", name: "shared probes: a turn counts without its report", scenario: scenarioProberDies},
	{m: "LateReport", hazard: "H12", name: "shared probes: a probe is dated by its report", scenario: scenarioLateReport},
	{m: "AnyonesProbe", hazard: "H12", name: "shared probes: the record of another process counts", scenario: scenarioHeirsRecord},
	{m: "FutureProbe", hazard: "H12", name: "shared probes: a record outlasts a clock that is set back", scenario: scenarioProbeInTheFuture},
	{m: "VoidTurn", hazard: "H12", name: "shared probes: a turn of an earlier series is reported", scenario: scenarioVoidTurn},
	{m: "AnySeries", hazard: "H12", name: "shared probes: a read of one series dates the turns of another", scenario: scenarioRestoredRecord},
	{m: "ProbeByAge", hazard: "H12", name: "shared probes: a probe is as old as the server says", scenario: scenarioSetBackToProbe},
	{m: "ProbeByAnchor", hazard: "H12", name: "shared probes: a probe is dated only by the read before it", scenario: scenarioJumpBeforeProbe},
	{m: "AnyAddress", hazard: "H12", name: "shared probes: all addresses of a server have one record", scenario: scenarioOtherAddress},
	{m: "OverruledProbe", hazard: "H12", name: "shared probes: the record counts after the client's own probe has failed", scenario: scenarioOwnProbeFails},
	{m: "NeverOwnProbe", hazard: "H12", name: "shared probes: a client that gets no turn never probes", scenario: scenarioStaleName},
	{m: "EarlyProbe", hazard: "H12", name: "shared probes: a probe counts for a turn that was taken after it began", scenario: scenarioProbeBeforeTurn},
	{m: "AheadOfRecord", hazard: "H12", name: "shared probes: an acquire that went ahead of the record counts under any confirmation", scenario: scenarioMoveFoundMeanwhile},
	{m: "UnconfirmedTTL", name: "a lease without renewal does not wait for its long TTL", scenario: scenarioUnconfirmedTTL},
	{m: "PlainKeyIgnored", name: "a mutex on a Cluster ignores the key of go-redsync", scenario: scenarioOldReplicaOnCluster},
	{m: "PlainKeyStays", name: "a mutex takes its own plain key for another holder's", scenario: scenarioPlainKeyLeft},
	{m: "UnlockAtQuorum", name: "the Unlock of a long mutex returns at its quorum", scenario: scenarioUnlockAndExit},
	{m: "ExitOwing", name: "Shutdown does not wait for long deletes", scenario: scenarioExitInOutage},
	{m: "ExitInFailover", name: "Shutdown does not ask the sentinels after a long release", scenario: scenarioExitInFailover},
	{m: "SilentIsCalm", name: "Shutdown takes silent sentinels for no failover", scenario: scenarioExitInPartition},
	{m: "ForgetsReleases", name: "a long release is not sent again to the next master", scenario: scenarioReleaseOnOldPrimary},
	{m: "IdleReleaser", name: "an idle client does not check the server that has answered its long release", scenario: scenarioReleaseOnOldPrimary},
	{m: "RecurringRetry", hazard: "H2", name: "a release that waits for a quorum repeats the delete of a value that recurs", scenario: scenarioRecurringRetry},
	{m: "IdleSealsEmpty", hazard: "H21", name: "an idle client decides the settings of an empty server", scenario: scenarioIdleBesideEmpty},
	{m: "SlowRepair", name: "a lease that a node has refused waits two renewals for that vote", scenario: scenarioBareQuorum},
	{m: "SpreadWaits", name: "a job without run records waits for a quorum", scenario: scenarioSpreadInOutage},
	{m: "OutwaitedPeriod", name: "a job runs again for a caller whose wait for a quorum has outlasted the period", scenario: scenarioPeriodInOutage},
	{m: "GrowingDelay", name: "each run that waits for the end of a period is later than the last", scenario: scenarioPeriodIsInterval},
	{m: "EvictableRecord", name: "a run record has a TTL, so a full server evicts it", scenario: scenarioJobOnFullServers},
	{m: "MarkerEvicted", name: "the eviction of a marker ends its period", scenario: scenarioJobOnFullServers},
	{m: "SweepsLiveRecord", name: "a history that a client of 0.8 has renewed is cleared", scenario: scenarioHistoryWithTTL},
	{m: "AnyZone", name: "a schedule may count in another zone than the last run's", scenario: scenarioScheduleInTwoZones},
	{m: "OwnZone", name: "a second round compares the zone with that of its own run", scenario: scenarioZoneAfterTheRead},
	{m: "AnyTickZone", name: "a time of day runs once in each zone", scenario: scenarioTickInTwoZones},
	{m: "OutwaitedInLine", name: "a job runs again for a caller whose WithHolderWait has outlasted an outage and the period", scenario: scenarioPeriodInLine},
	{m: "SweepsAttempts", name: "a holder deletes the key of an attempt", scenario: scenarioAttemptBesideHolder},
	{m: "NoRefresh", hazard: "H8", name: "a long mutex is not refreshed", scenario: scenarioMutexInRollingRestart},
	{m: "NoRefillInQuarantine", hazard: "H8", name: "a mutex needs a quorum to refill a restarted node", scenario: scenarioMutexOnBareQuorum},
	{m: "RefreshNeedsBacking", hazard: "H8", name: "a mutex does not count a restarted node that never voted", scenario: scenarioMutexWonInRollingRestart},
	{m: "SlowRefill", hazard: "H8", name: "a refilled key waits for the next refresh", scenario: scenarioRestartAfterRefill},
	{m: "RefillsBlindly", hazard: "H4", name: "a refresh sets any absent key", scenario: scenarioUnlockedByValue},
	{m: "GapExcused", name: "after a gap, only the nodes of the last refresh show a loss", scenario: scenarioRivalInAGap},
	{m: "LongRefill", hazard: "H4", name: "a refill sets a key for the whole expiry", scenario: scenarioUnlockedBeforeARefill},
	{m: "RefillsAfterGap", hazard: "H4", name: "a refresh after a gap refills without a quorum", scenario: scenarioUnlockedInAGap},
	{m: "RefillsMajority", hazard: "H4", name: "refills of restarted nodes form a quorum", scenario: scenarioUnlockedBeforeRestarts},
	{m: "SilenceAgrees", hazard: "H4", name: "a quorum is refilled although a silent node may remember an unlock", scenario: scenarioUnlockedBeforeRestarts},
	{m: "ForgottenIsLost", hazard: "H8", name: "a long mutex ends when a quorum forgets it", scenario: scenarioMutexAloneInRestart},
	{m: "NoQuorumRefill", hazard: "H8", name: "a long mutex never refills a quorum", scenario: scenarioMutexAloneInRestart},
	{m: "AnyAbsenceExcused", hazard: "H4", name: "a key counts as forgotten outside a quarantine", scenario: scenarioMutexDeletedAlone},
	{m: "OneLossForAll", hazard: "H4", name: "a quarantine explains a key that was there after it began", scenario: scenarioMutexDeletedInQuarantine},
	{m: "MarkExcused", hazard: "H4", name: "a mutex waits for the mark of a Break to expire", scenario: scenarioMutexBrokenBeforeRefill},
	{m: "StaleGoesFirst", hazard: "H4", name: "a mutex refills a quorum at once after a gap", scenario: scenarioStaleMutexReturns},
	{m: "RefillsLate", hazard: "H4", name: "a quorum is refilled after its quarantine", scenario: scenarioRefillAfterQuarantine},
	{m: "NoRestore", hazard: "H14", name: "an evicted lock counts as free", scenario: scenarioEvictedLockAndLabel},
	{m: "SetOverEvicted", hazard: "H14", name: "an evicted lock counts as free for a first try", scenario: scenarioEvictedLock},
	{m: "PlainSet", hazard: "H14", name: "a plain SET NX passes the ledger by", scenario: scenarioEvictedLock},
	{m: "FirstExpiry", hazard: "H14", name: "the ledger misses a renewal", scenario: scenarioEvictedAfterRenewal},
	{m: "EntryOutlives", hazard: "H14", name: "a release leaves its entry", scenario: scenarioEvictedAndReleased},
	{m: "BreakRestored", hazard: "H14", name: "a Break leaves the entry", scenario: scenarioEvictedAndBroken},
	{m: "LedgerUnread", hazard: "H14", name: "a client without a ledger reports a Break", scenario: scenarioBrokenWithoutLedger},
	{m: "AnyValue", hazard: "H14", name: "a reservation hides an eviction", scenario: scenarioReservedAfterEviction},
	{m: "AnyReaders", hazard: "H14", name: "another client's readers hide an eviction", scenario: scenarioStrayReaderExpires},
	{m: "ReadersBeside", hazard: "H14", name: "a reader joins another client's readers beside an evicted writer", scenario: scenarioStrayReaderBesideWriter},
	{m: "ReplacesReaders", hazard: "H14", name: "the ledger replaces another client's readers", scenario: scenarioStrayReaderCounts},
	{m: "LedgerUnchecked", hazard: "H14", name: "a node votes without its ledger", scenario: scenarioLedgerEvicted},
	{m: "RefreshCompletes", hazard: "H14", name: "a refreshed seal hides the loss of the ledger", scenario: scenarioLedgerEvictedBeforeRefresh},
	{m: "QuarantineEvicted", hazard: "H14", name: "an eviction ends a quarantine", scenario: scenarioCacheEvictsQuarantine},
	{m: "RefreshEndsQuarantine", hazard: "H14", name: "a refreshed seal ends an evicted quarantine", scenario: scenarioRefreshInEvictedQuarantine},
	{m: "HeirLostLedger", hazard: "H14", name: "a handover hides the loss of the ledger", scenario: scenarioHeirEvictsLedger},
	{m: "ColdLedger", hazard: "H14", name: "an idle client lets the ledger be evicted", scenario: scenarioIdleLedger},
	{m: "CounterEvicted", hazard: "H14", name: "an evicted counter is ahead of the clock", scenario: scenarioFreshCounterEvicted},
	{m: "NoHighWater", hazard: "H14", name: "an evicted counter is ahead of a clock that was set back", scenario: scenarioOldCounterEvicted},
	{m: "EvictedCounterMoved", hazard: "H14", name: "a move to slower clocks misses an evicted counter", scenario: scenarioEvictedCounterMoves},
	{m: "RecordEvicted", hazard: "H14", name: "the ledger keeps no crash marker", scenario: scenarioRecordEvicted},
	{m: "ForgottenJob", hazard: "H14", name: "a job runs on a server that may evict the ledger", scenario: scenarioJobOnAllkeys},
	{m: "EvictedUnlisted", hazard: "H14", name: "a move misses an evicted crash marker", scenario: scenarioEvictedRecordMoves},
	{m: "LeftEvicted", hazard: "H14", name: "leaving cache mode drops an evicted crash marker", scenario: scenarioEvictedRecordLeavesCacheMode},
	{m: "OpenRecordKept", hazard: "H14", name: "a move to cache mode does not wait for a holder's record", scenario: scenarioHolderEndsDuringTheMove},
	{m: "EarlyRecords", hazard: "H14", name: "an incomplete ledger puts a record back", scenario: scenarioHolderEndsDuringTheMove},
	{m: "LedgerStays", hazard: "H14", name: "an outdated ledger comes back into use", scenario: scenarioBackToCacheMode},
}

// moreStories are further situations in which a guard of mutantCases is needed.
var moreStories = []mutantCase{
	{m: "ConnectedStays", hazard: "H12", name: "a probe of the heir confirms a connection to the old master", scenario: scenarioDialBehindProbe},
	{m: "Unprobed", hazard: "H12", name: "a server gains and loses its replica during a rest", scenario: scenarioRestsThroughMigration},
	{m: "Unprobed", hazard: "H12", name: "the successor refuses writes when a client that has rested finds it", scenario: scenarioMuteSuccessor},
	{m: "LeftServer", hazard: "H11", name: "an endpoint leads back to the master that it had left", scenario: scenarioLedBack},
	{m: "KeptPipelines", hazard: "H12", name: "the connection to a process that the sentinels do not watch is kept", scenario: scenarioNameMovesAfterFailover},
	{m: "RecurringDebt", name: "the long release of a value that recurs is sent again after a restart", scenario: scenarioRecurringAfterRestart},
	{m: "OldMaster", name: "a master is cut off with a client, and replaced by force", scenario: scenarioForcedFailover},
	{m: "UnbackedRenewal", name: "an answer is lost while a lease renews itself", scenario: scenarioLostAnswerWhileRenewing},
	{m: "UnbackedRenewal", name: "a holder has a shorter TTL than its rival", scenario: scenarioShorterTTL},
	{m: "UnbackedRenewal", name: "an Extend is shorter than what is left", scenario: scenarioShortExtend},
	{m: "UnbackedRenewal", name: "a lease had ended on an old master before that stood down", scenario: scenarioAnyHeir},
	{m: "InitSkips", name: "Init takes a cache that evicted its seal for new", scenario: scenarioInitAfterEviction},
	{m: "NoInfo", name: "a replica's role is not read", scenario: scenarioReplica},
}

// This test plays every scenario with all guards on. It needs no switches, so it can run with the race detector.
func TestScenarios_FindNoViolationWithAllGuardsOn(t *testing.T) {
	for _, c := range slices.Concat(mutantCases, moreStories) {
		t.Run(c.name, func(t *testing.T) { require.Empty(t, c.scenario(t)) })
	}
}

func TestEveryMutantHasACase(t *testing.T) {
	all, err := mutant.All("../..")
	require.NoError(t, err)
	var cases []mutant.Mutant
	for _, c := range mutantCases {
		require.NotContains(t, cases, c.m, "a second case belongs in moreStories")
		require.True(t, slices.Contains(all, c.m), "no guard has a comment for the mutant %s", c.m)
		require.NotNil(t, c.scenario, "the case of %s needs a scenario", c.m)
		cases = append(cases, c.m)
	}
	for _, m := range all {
		require.True(t, m.IsRace() || slices.Contains(cases, m), "the mutant %s needs a row in mutantCases", m)
	}
	for _, c := range slices.Concat(controls, realControls) {
		require.True(t, slices.Contains(all, c.m), "no guard has a comment for the mutant %s", c.m)
	}
}

// TestMutants plays all cases, and the controls in virtual time, in a program of its own: only there can guards be
// turned off (package mutant).
func TestMutants(t *testing.T) {
	testmain.Long(t)
	if !mutant.Switched() {
		playSwitched(t)
		return
	}

	for _, c := range controls {
		t.Run(c.name, c.run)
	}

	verbose := *mutantAll || testing.Verbose()
	for _, c := range slices.Concat(mutantCases, moreStories) {
		t.Run(c.name, func(t *testing.T) {
			start := time.Now()
			violation := c.play(t)
			if verbose {
				fmt.Printf("%-20s %-8s %-100s %6v  %s\n", c.m, c.hazard, c.name, time.Since(start).Round(time.Millisecond), violation)
			}
		})
	}

	if !strings.Contains(flag.Lookup("test.run").Value.String(), "/") { // all cases have run
		sites, err := mutant.Sites("../..")
		require.NoError(t, err)
		unreached := slices.DeleteFunc(sites, func(s mutant.Site) bool { return s.IsReached() || s.Mutant.IsRace() })
		require.Empty(t, unreached, "no case runs these switches: give their mutants a scenario that does")
	}
}

// TestMutantsOnRealServers plays the controls that have deadlines, and so must not run beside tests that compute.
func TestMutantsOnRealServers(t *testing.T) {
	testmain.Long(t)
	if !mutant.Switched() {
		playSwitched(t)
		return
	}
	for _, c := range realControls {
		t.Run(c.name, c.run)
	}
}

// playSwitched builds the tests of this package with switches for the guards, and has them play the test t. Go's build
// cache knows an overlay by its contents, so a second call only links.
func playSwitched(t *testing.T) {
	dir := t.TempDir()
	overlay, err := mutant.Overlay("../..", dir)
	require.NoError(t, err)
	program := filepath.Join(dir, "switched.test")
	build := exec.CommandContext(t.Context(), "go", "test", "-c", "-race=false", "-vet=off", "-overlay", overlay, "-ldflags", "-w "+mutant.Switch, "-o", program, ".")
	out, err := build.CombinedOutput()
	require.NoError(t, err, "%s", out)

	args := []string{"-test.timeout=0", "-test.run=^" + t.Name() + "$"} // and nothing else of the package
	flag.Visit(func(f *flag.Flag) {
		switch f.Name {
		case "test.run":
			if _, part, ok := strings.Cut(f.Value.String(), "/"); ok {
				args[1] += "/" + part
			}
		case "test.v", "mutant.all":
			args = append(args, "-"+f.Name+"="+f.Value.String())
		}
	})
	out, err = exec.CommandContext(t.Context(), program, args...).CombinedOutput()
	require.NoError(t, err, "%s", out)
	if *mutantAll || testing.Verbose() {
		fmt.Printf("%s", out)
	}
}

// play fails the test for a mutant that survives, and returns what went wrong without the guard.
func (c mutantCase) play(t *testing.T) (violation string) {
	t.Helper()
	require.Empty(t, c.scenario(t), "with the guard")
	mutant.Turn(c.m)
	defer mutant.Turn(mutant.None)
	violation = c.scenario(t)
	require.NotEmpty(t, violation, "the mutant survived its scenario")
	if showsTwoHolders.MatchString(violation) {
		require.NotContains(t, offPath, c.m, "it ends in two holders, so its guard belongs on the reviewer's path")
	}
	return violation
}

// A test that sees nothing proves nothing. A control is the same test without the guard:
// it has to see what the guard prevents.
type control struct {
	name string
	m    mutant.Mutant
	test func(t *testing.T)
}

// controls run in virtual time.
var controls = []control{
	{"a node restarts under a bare majority", "NoSeal", func(t *testing.T) {
		require.NoError(t, bareMajority(t), "a second holder was expected")
	}},
	{"the search finds a renewal without backing", "UnbackedRenewal", search.FindsCounterexample},
	{"the search finds a late grant", "LateGrant", search.FindsCounterexample},
	{"the search finds a quorum of one", "HalfQuorum", search.FindsCounterexample},
	{"the search finds a validity from the answer", "ValidFromReply", search.FindsCounterexample},
	{"the search finds an acquire behind its release", "SendsAfterEnd", search.FindsPipelineCounterexample},
	{"the search finds a vote without its closing check", "ResumedUnchecked", search.FindsPipelineCounterexample},
	{"the search finds a vote of a node that forgot", "NoSeal", search.FindsPipelineCounterexample},
	{"the search finds a key that a lost connection left", "NoKill", search.FindsPipelineCounterexample},
	{"readers and writers without quarantine", "NoQuarantine", mixes},
	{"readers and writers who join them", "JoinsReaders", mixes},
	{"readers that pass writers while nodes fail", "ReadersPass", func(t *testing.T) {
		for _, nodes := range []int{3, 5} {
			_, vain := starved(t, nodes)
			require.NotZero(t, vain)
		}
	}},
	{"twenty hosts run a tick below the recorded one", "EarlierTick", jobsFail},
	{"twenty hosts follow a clock that is far ahead", "TickAhead", jobsFail},
	{"twenty hosts replace a record that they have not read", "UnseenRecord", jobsFail},
	{"redeemers take the lock from whoever has it", "AnyTicket", ticketsFail},
	{"redeemers count a ticket from a snapshot", "TicketSnapshot", ticketsFail},
	{"redeemers that fail delete the ticket", "TicketDeleted", ticketsFail},
	{"redeemers get no new fencing token", "TicketNumber", ticketsFail},
}

// realControls run on real servers, Sentinels and Clusters.
var realControls = []control{
	{"a real copy that lags, and back", "NoInfo", func(t *testing.T) {
		require.NoError(t, lagging(t), "a second holder was expected")
	}},
	{"a real Cluster's slots are taken over by a copy that lags", "BucketSeal", func(t *testing.T) {
		require.NoError(t, takenOver(t), "a second holder was expected")
	}},
	{"real sentinels promote a copy that lags", "NoSeal", func(t *testing.T) {
		runs := 2 * sentinelRuns(t)
		doubles, _ := promoted(t, runs)
		t.Logf("two holders, of %d promotions: %v", runs, doubles)
		require.NotZero(t, doubles["lacked"], "two holders were expected")
	}},
	{"an answer of a real server is lost", "UnbackedRenewal", failsOnServers(scenarioRealLostAnswer)},
	{"a delete is late at a real server", "LateUndo", failsOnServers(scenarioRealLateDelete)},
}

// failsOnServers is the control of a scenario that takes seconds, and has a test of its own with the guard.
func failsOnServers(scenario func(*testing.T) string) func(*testing.T) {
	return func(t *testing.T) {
		require.NotEmpty(t, scenario(t))
	}
}

func mixes(t *testing.T) {
	require.NotEmpty(t, share(t, 300).violation)
}

func (c control) run(t *testing.T) {
	mutant.Turn(c.m)
	defer mutant.Turn(mutant.None)
	c.test(t)
}
