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

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/testing/mutant"
	"github.com/redlock-go/redlock/internal/testing/search"
	"github.com/redlock-go/redlock/internal/testing/sim"
	"github.com/redlock-go/redlock/internal/testing/simclient"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// A guard that nobody misses is no guard. Every switch in mutant.go is turned
// off here in turn, and what stands for the guard has to notice: the simulator,
// in the given number of seeds, or a story that keeps its end with the guard and
// loses it without. make mutants prints the table.

var mutantAll = flag.Bool("mutant.all", false, "print what caught each mutant")

// mutantCase says what notices that a guard is off.
type mutantCase struct {
	m     mutant.Mutant
	name  string
	seeds int                                   // the simulator's budget…
	set   sim.Settings                          // …aimed at what the guard is for…
	with  func(g *simclient.Simulation)         // …with something in it that the ordinary runs have not
	story func(t *testing.T) (violation string) // …or a story, or both: what went wrong, "" for nothing
}

var mutantCases = []mutantCase{
	{m: mutant.NoInfo, name: "closing check without INFO", seeds: 300, set: simclient.CalmThree, with: simclient.Both(simclient.Overtaken, simclient.Lapse)},
	{m: mutant.NoSeal, name: "votes count whatever the seal says", seeds: 100, set: simclient.CalmThree, with: simclient.Both(simclient.Rebooted, simclient.Lapse)},
	{m: mutant.TokenReused, name: "one token for all attempts", story: scenarioTokenReused},
	{m: mutant.ValidFromReply, name: "validity from the answer", seeds: 300, set: simclient.FarRun, with: simclient.Lapse, story: scenarioFromReply},
	{m: mutant.NoDrift, name: "no drift", seeds: 50, set: simclient.CalmRun, with: simclient.Both(simclient.EdgeClocks, simclient.Lapse), story: scenarioDrift},
	{m: mutant.WonLate, name: "a majority that came too late wins", seeds: 500, set: simclient.CalmRun, with: simclient.Stops("acquiring"), story: scenarioWonLate},
	{m: mutant.HalfQuorum, name: "half of the nodes is enough", seeds: 1000, story: scenarioHalfQuorum},
	{m: mutant.ReaddedCounts, name: "READDED counts in its own round", seeds: 1000, set: simclient.CalmRun, with: simclient.Deletes, story: scenarioReadded},
	{m: mutant.ReaddedTrusted, name: "a node given the key back counts at once", seeds: 1000, set: simclient.CalmRun, with: simclient.Deletes, story: scenarioReadded},
	{m: mutant.LateExtend, name: "an extend after the end counts", seeds: 1000, story: scenarioLateExtend},
	{m: mutant.LostByStrangers, name: "nodes that never had the key speak for a loss", seeds: 1000, set: simclient.RestartRun, with: simclient.Survives, story: scenarioStrangers},
	{m: mutant.ExtendBound, name: "no extend on a node in quarantine", seeds: 1000, set: simclient.RestartRun, with: simclient.Survives, story: scenarioStrangers},
	{m: mutant.NoQuarantine, name: "no quarantine", seeds: 100, set: simclient.CalmThree, with: simclient.Both(simclient.Rebooted, simclient.Lapse)},
	{m: mutant.NodeClockOnly, name: "quarantine by the node's clock only", seeds: 1000, set: simclient.CalmThree, with: simclient.Both(simclient.Rebooted, simclient.Lapse)},
	{m: mutant.SealAge, name: "a seal that we saw appear is as old as two wall clocks say", story: scenarioSealAge},
	{m: mutant.ReplicaVotes, name: "a replica votes", story: scenarioReplica},
	{m: mutant.ForeignCounts, name: "votes under a foreign seal count", seeds: 1000, set: sim.Settings{Nodes: 5}, with: simclient.Others, story: scenarioForeign},
	{m: mutant.SealEarly, name: "sealed before every node was asked", seeds: 1000, set: sim.Settings{Nodes: 5}, with: simclient.Others, story: scenarioSealEarly},
	{m: mutant.SameServer, name: "one server, two votes", story: scenarioSameServer},
	{m: mutant.Evicting, name: "what a server evicted counts for nothing", seeds: 1000, with: simclient.Evicting, story: scenarioEvicting},
	{m: mutant.InitTrusts, name: "Init with one seal present skips quarantine", story: scenarioInitTrusts},
	{m: mutant.UndoGranted, name: "undone only where it was granted", seeds: 1000},
	{m: mutant.HeldStays, name: "no undo where a renewal may have brought the key back", seeds: 1000},
	{m: mutant.SendsAfterEnd, name: "what is queued goes out after the end", seeds: 1000, story: scenarioResumedAfterRelease},
	{m: mutant.NoStamp, name: "extends without a not-after stamp", seeds: 1000, story: scenarioStamp},
	{m: mutant.NoKill, name: "broken connections are not killed", seeds: 1000},
	{m: mutant.KillsStrangers, name: "CLIENT KILL without run_id", story: scenarioKillsStrangers},
	{m: mutant.NoDebts, name: "an unanswered delete is forgotten", seeds: 1000},
	{m: mutant.ShortDebts, name: "an owed delete is forgotten with its first answer, while the old connection lives", story: scenarioShortDebts},
	{m: mutant.KeptNot, name: "a delete that is owed forgets the min hold", story: scenarioKeptNot},
	{m: mutant.ResumedLate, name: "a call that met NOSCRIPT runs behind its undoing", story: scenarioResumedLate},
	{m: mutant.ResumedUnchecked, name: "a call that met NOSCRIPT has no closing check of its own", story: scenarioResumedUnchecked},
	{m: mutant.UnfitVotes, name: "votes count beside a connection check that fails", story: scenarioUnfitVotes},
	{m: mutant.ReleaseOnCtx, name: "Release ends with its caller's context", story: scenarioReleaseOnCtx},
	{m: mutant.NoMargin, name: "the Context lives until the very end", seeds: 1000, story: scenarioNoMargin},
	{m: mutant.OneClock, name: "validity by the clock that stands still in suspend", story: scenarioOneClock},
	{m: mutant.NoBreakMark, name: "a renewal brings back what Break freed", seeds: 1000, set: simclient.CalmRun, with: simclient.Breaking, story: scenarioBreakMark},
	{m: mutant.Ownerless, name: "a token without owner during a hand-over", story: scenarioOwnerless},
	{m: mutant.OldHandle, name: "a lease that was handed over still releases", story: scenarioOldHandle},
	{m: mutant.UndoWakes, name: "the undoing of an attempt reserves the lock", story: scenarioUndoWakes},
	{m: mutant.NoPassOn, name: "a waiter that leaves does not pass its turn on", story: scenarioWokenWaiterLeaves},
	{m: mutant.NoPoll, name: "a waiter in the queue never polls", story: scenarioNoPoll},
	{m: mutant.StaleGift, name: "a hand-over without a look at the validity", seeds: 200, set: simclient.CalmRun, with: simclient.Stops("handing over"), story: scenarioStaleGift},
	{m: mutant.BlindGift, name: "a lease is handed on however long ago the nodes were asked", story: scenarioBlindGift},
	{m: mutant.BriefGift, name: "a lease is handed on whose key ends before the new holder's min hold", story: scenarioBriefGift},
	{m: mutant.NoStandBack, name: "hand-overs without end", story: scenarioNoStandBack},
	{m: mutant.NoLag, name: "a Sentinel vote with the quarantine of a plain master", seeds: 200, set: simclient.TogetherRun(node.DeposedFor), story: scenarioNoLag},
	{m: mutant.PlainHeir, name: "a promoted master that is listed as one by itself has no longer quarantine", story: scenarioPlainHeir},
	{m: mutant.LaxScripts, name: "an old master's scripts write although its plain commands may not", story: scenarioLaxScripts},
	{m: mutant.SilentReplica, name: "an address that fails over is believed although the server's replica fell silent", seeds: 200, set: simclient.EndpointRun(simclient.TogetherRun(0)), story: scenarioSilentReplica},
	{m: mutant.DroppedReplica, name: "an address is believed again when its server drops the silent replica", story: scenarioDroppedReplica},
	{m: mutant.LedBack, name: "an address that fails over is believed when it leads back to a master that was replaced", seeds: 200, set: simclient.EndpointRun(simclient.BackRun), story: scenarioLedBack},
	{m: mutant.SealLeft, name: "a master keeps its seal when the address moves on", story: scenarioRolledBack},
	{m: mutant.NoSpare, name: "no spare connection to the server behind an address", story: scenarioEarlyHandOver},
	{m: mutant.CopyCounts, name: "an extend counts on a promoted copy while its old master may grant", seeds: 300, set: simclient.SwiftRun(), with: simclient.Endures, story: scenarioCopyCounts},
	{m: mutant.LastAsked, name: "an extend counts on a promoted copy although only the last of several old masters has stood down", story: scenarioLastAsked},
	{m: mutant.AnyRetired, name: "an extend counts on a promoted copy when somebody else answers at the old master's address", story: scenarioAnyRetired},
	{m: mutant.EarlyWord, name: "an extend counts on a promoted copy because the old master stood down in an earlier failover", story: scenarioEarlyWord},
	{m: mutant.FirstView, name: "the first node says who owns a slot", story: scenarioFirstView},
	{m: mutant.OldMaster, name: "a Cluster's master votes although no majority confirms it", story: scenarioOldMaster},
	{m: mutant.OwnersAlone, name: "only masters with buckets say who owns a slot", story: scenarioLopsided},
	{m: mutant.BucketSeal, name: "a bucket's seal is not checked", story: scenarioBucketSeal},
	{m: mutant.InnerFrees, name: "a nested Release frees the name", story: scenarioInnerFrees},
	{m: mutant.ReleasedTwice, name: "a handle is released twice", story: scenarioReleasedTwice},
	{m: mutant.NestedUnfenced, name: "a nested call gets no fence where it asked for one", story: scenarioNestedUnfenced},
	{m: mutant.NoWriteBack, name: "a fence is not written back", seeds: 100, set: simclient.FencedRun, with: simclient.Alternately},
	{m: mutant.LoneWriteBack, name: "a fence is written back to one node", story: scenarioLoneWriteBack},
	{m: mutant.ShortCounter, name: "a counter is forgotten sooner than the clocks of two nodes may differ", story: scenarioShortCounter},
	{m: mutant.AnyFence, name: "a fence is any node's, not the highest", seeds: 100, set: simclient.FencedRun, with: simclient.Alternately, story: scenarioAnyFence},
	{m: mutant.BlockStart, name: "the first number of a block is stored, not the last", seeds: 200, set: sim.Settings{Clocks: 350 * time.Millisecond}, with: simclient.Alternately, story: scenarioBlockStart},
	{m: mutant.OldNumbers, name: "numbers that were left are used however old they are", story: scenarioOldNumbers},
	{m: mutant.OldEnd, name: "an old end counts for a new block however late it is shown", story: scenarioOldEnd},
	{m: mutant.BlindNumbers, name: "numbers that were left are used although the counters moved on", seeds: 100, set: simclient.FencedRun, with: simclient.Alternately, story: scenarioBlindNumbers},
	{m: mutant.PastBlock, name: "a lease is handed on past the end of its block", story: scenarioPastBlock},
	{m: mutant.NoSpread, name: "a fence from clocks that are far apart", story: scenarioNoSpread},
	{m: mutant.FarWriteBack, name: "a counter is lifted far ahead of its node's clock", story: scenarioFarWriteBack},
	{m: mutant.ExtendsFirst, name: "only the first of several names is extended", seeds: 1000, with: simclient.Severally, story: scenarioExtendsFirst},
	{m: mutant.FirstSentinel, name: "the first sentinel says who is master", seeds: 1000, set: simclient.CutRun(0), story: scenarioFirstSentinel},
	{m: mutant.OldTerm, name: "a master that was replaced and is back votes by its old seal", seeds: 1000, set: simclient.SlotRun, with: simclient.Both(simclient.Eagerly, simclient.Lapse), story: scenarioOldTerm},
	{m: mutant.NamedAnew, name: "a master that was replaced and is back votes where its sentinels have forgotten that", story: scenarioNamedAnew},
	{m: mutant.RestedTrust, name: "a Locker that has rested trusts the master that it knew", story: scenarioRestedLocker},
	{m: mutant.DoubtedOnce, name: "a master that was named anew abstains for one check only", story: scenarioRestedLocker},
	{m: mutant.NoWitness, name: "nodes that forgot are sealed although none shows that the list is in force", story: scenarioNoWitness},
	{m: mutant.ShortSeal, name: "nodes that forgot are sealed for the leases of the new setting only", story: scenarioShortSeal},
	{m: mutant.SlowSealer, name: "a seal bears the sealer's time, however late its clock is", story: scenarioSlowSealer},
	{m: mutant.FreedEarly, name: "a lease that runs out is freed before its Until", seeds: 50, set: simclient.CalmRun, with: simclient.Both(simclient.EdgeClocks, simclient.Lapse), story: scenarioFreedEarly},
	{m: mutant.KeptPipelines, name: "connections to a replaced master are kept", seeds: 1000, set: simclient.CutRun(0), story: scenarioKeptPipelines},
	{m: mutant.Unheard, name: "a master is trusted although no majority of the sentinels was heard", seeds: 1000, set: simclient.CutRun(0), story: scenarioUnheard},
	{m: mutant.OldStaysOpen, name: "a list is opened while the old one was not closed", story: scenarioOldStaysOpen},
	{m: mutant.UndoAtOnce, name: "an undo opens the old list while the new one may be opened yet", story: scenarioUndoAtOnce},
	{m: mutant.BlindWrite, name: "a change writes over a seal that it has not read", story: scenarioLateWrite},
	{m: mutant.NoCommit, name: "a list is opened before the old nodes know of it", story: scenarioMovedElsewhere},
	{m: mutant.AnyMinority, name: "a list is opened although another one may have a majority", story: scenarioMovedElsewhere},
	{m: mutant.OpenForgotten, name: "a change that goes on with another forgets which list that may open", story: scenarioOpenForgotten},
	{m: mutant.DoneTwice, name: "the seal of a finished change is given to other nodes", story: scenarioFinishedTwice},
	{m: mutant.ResealShrinks, name: "Reseal leaves nodes with the old seal behind", story: scenarioResealShrinks},
	{m: mutant.QuarantineForgotten, name: "a change forgets a longer quarantine that stands", story: scenarioQuarantineForgotten},
	{m: mutant.AnyGroup, name: "several names are locked in the first one's group", story: scenarioAnyGroup},
	{m: mutant.JoinsReaders, name: "a writer is granted where readers stand", seeds: 1000, with: simclient.Readily, story: scenarioJoinsReaders},
	{m: mutant.ReadersPass, name: "readers pass a writer in the queue", story: scenarioReadersPass},
	{m: mutant.UnsharedDebt, name: "a delete that is owed for a reader is sent as a writer's", seeds: 1000, with: simclient.Readily, story: scenarioUnsharedDebt},
	{m: mutant.Upgrades, name: "a writer nests in a lease that reads", story: scenarioUpgrades},
	{m: mutant.SealAtOnce, name: "a refused seal is written again at once", story: scenarioSealAtOnce},
	{m: mutant.NoPrune, name: "an entry in a queue outlives its waiter", story: scenarioNoPrune},
	{m: mutant.ArrivalTicket, name: "each node numbers the waiters by itself", story: scenarioArrivalTicket},
	{m: mutant.FreshTicket, name: "a waiter draws a new number when it polls", story: scenarioFreshTicket},
	{m: mutant.ReleaseDeletes, name: "a release does not reserve the lock", story: scenarioReleaseDeletes},
	{m: mutant.ReservedVote, name: "a wake-up counts as a vote", story: scenarioReservedVote},
	{m: mutant.NoLeave, name: "a waiter that gives up stays in the queue", story: scenarioWokenWaiterLeaves},
	{m: mutant.KeepsPlace, name: "a process stays first after its turn", story: scenarioKeepsPlace},
	{m: mutant.HopelessFirst, name: "a plain caller that can never win stays first", story: scenarioHopelessFirst},
	{m: mutant.InheritedNumber, name: "a fair entry does not move to its next caller's number", story: scenarioInheritedNumber},
	{m: mutant.DepartedTurn, name: "a caller tries with the turn of one that has left", story: scenarioDepartedTurn},
	{m: mutant.EndlessGather, name: "a multi-lock keeps its turn for ever", story: scenarioNestedLocking},
	{m: mutant.NoGather, name: "a multi-lock keeps no turn while it waits for its other locks", story: scenarioBusyLocks},
	{m: mutant.AskerBehind, name: "a caller that asks queues behind plain waiters", story: scenarioAskerBehind},
	{m: mutant.NoYield, name: "a holder that was asked releases to its own process", story: scenarioNoYield},
	{m: mutant.OlderIgnored, name: "an older client's waiter gets no turn", story: scenarioOlderWaiter},
	{m: mutant.NoNotify, name: "the release of a permit wakes nobody", story: scenarioNoNotify},
	{m: mutant.NobodyGoesOn, name: "callers who split the votes all give way", story: scenarioMeeting},
	{m: mutant.AllGoOn, name: "callers who split the votes all go on", story: scenarioMeeting},
	{m: mutant.HastyBurial, name: "a rival that waits for a node is taken for dead", story: scenarioMeetingWhileANodeHangs},
	{m: mutant.FightsReservations, name: "a newcomer goes on against reservations", story: scenarioReservedForOthers},
	{m: mutant.ListsUnsaid, name: "nobody says by which list of nodes it votes", story: scenarioLists},
	{m: mutant.ListsUndated, name: "a client's list of before a restart or a change is taken for one in use", story: scenarioLists},
	{m: mutant.AnyTicket, name: "a ticket takes the name from whoever has it", seeds: 100, with: simclient.Travelling},
	{m: mutant.TicketAgain, name: "a late write brings back a ticket that was redeemed", story: scenarioTicketAgain},
	{m: mutant.TicketSnapshot, name: "a ticket counts on a node that has restarted", story: scenarioTicketSnapshot},
	{m: mutant.TicketNumber, name: "a redeemed lease gets no new fencing token", seeds: 100, set: simclient.FencedRun, with: simclient.Travelling},
	{m: mutant.LongTicket, name: "an offer that failed is not undone", story: scenarioLongTicket},
	{m: mutant.TicketDeleted, name: "a Redeem that failed deletes the ticket", story: scenarioRedeemGivenUp},
	{m: mutant.SweepsUnrecorded, name: "a long key without a record is swept", story: scenarioForeignLongLock},
	{m: mutant.SweepsOffer, name: "the keys of an offer are deleted, and not cut", story: scenarioOfferSwept},
	{m: mutant.LateRecord, name: "a record is written without the lock's token", story: scenarioLateRecord},
	{m: mutant.UnseenRecord, name: "a write replaces a record that was not read", story: scenarioUnseenRun},
	{m: mutant.UnjudgedRecord, name: "the answers to the write of a run are not judged", story: scenarioOneRemembers},
	{m: mutant.EarlierTick, name: "a tick below the recorded one runs", story: scenarioEarlierTick},
	{m: mutant.TickAhead, name: "a tick far ahead of the nodes' clocks is recorded", story: scenarioTickAhead},
	{m: mutant.LateAdmission, name: "the validity is not checked after the admission", story: scenarioLateAdmission},
	{m: mutant.OrderlyLoss, name: "the release of a lost lease deletes the crash marker", story: scenarioPauseAfterMaxHold},
	{m: mutant.AnyCrashMarker, name: "a node that takes no writes begins a crash pause", story: scenarioFullDisk},
	{m: mutant.UnbackedRenewal, name: "a renewal counts in quarantine after the node's backing has ended", seeds: 1000, set: simclient.CalmThree, with: simclient.Both(simclient.Contended, simclient.ForgetsVotes), story: scenarioLostAnswer},
	{m: mutant.LateGrant, name: "a late grant is dated by a renewal", seeds: 3000, set: simclient.DistantRun, with: simclient.Detours(simclient.TTL, backend.Extend), story: scenarioLateGrant},
	{m: mutant.LateUndo, name: "an uncounted grant is deleted while its token can still win", seeds: 1000, set: simclient.ManagedRun, with: simclient.Both(simclient.Detours(2*simclient.TTL, backend.Release), simclient.RefusesChecks), story: scenarioLateDelete},
	{m: mutant.DeleteAhead, name: "a delete goes ahead of a repeated acquire", seeds: 3000, set: simclient.ManagedRun, with: simclient.Detours(2*simclient.TTL, backend.Release), story: scenarioLateRepeat},
	{m: mutant.LateReader, name: "a reader's late acquire shortens its entry", story: scenarioLateReader},
	{m: mutant.RepeatRefused, name: "a repeated acquire is refused by its own key", story: scenarioRepeatRefused},
	{m: mutant.DroppedConn, name: "the oldest of many broken connections is forgotten", story: scenarioDroppedConn},
	{m: mutant.EndsTickets, name: "the nodes change while a ticket stands", story: scenarioTicketInAMove},
	{m: mutant.CountersStay, name: "a move leaves the counters behind", story: scenarioMoveToSlowerClocks},
	{m: mutant.ShortCopy, name: "a copied counter expires before the new clocks have passed it", story: scenarioShortCopy},
	{m: mutant.SlowClocks, name: "a move goes to clocks that are hours behind", story: scenarioSlowClocks},
	{m: mutant.FarCopy, name: "a move copies the counter of one wrong clock", story: scenarioFarCopy},
	{m: mutant.StalePause, name: "a pause from an earlier life of the new nodes counts", story: scenarioStalePause},
	{m: mutant.AnyProcess, name: "a restart is taken for a backup", story: scenarioRestartedServer},
	{m: mutant.OnceReplica, name: "a time as a replica is taken for a backup", seeds: 200, set: simclient.ShardRun, with: simclient.Both(simclient.Eagerly, simclient.Lapse), story: scenarioReplicaMeanwhile},
	{m: mutant.UncheckedID, name: "a restart behind a proxy is taken for a backup", story: scenarioRestartBehindProxy},
	{m: mutant.AnyOrigin, name: "an origin speaks for an older client's quarantine", story: scenarioOlderClientSeals},
	{m: mutant.CalmOldTerm, name: "an eviction hides that a master was replaced and is back", story: scenarioEvictedAndBack},
	{m: mutant.CalmUnproven, name: "an eviction hides that a master was named anew", story: scenarioEvictedAndNamedAnew},
	{m: mutant.CalmEarly, name: "an eviction ends the wait for an old master", story: scenarioEvictedQuarantine},
	{m: mutant.PolicyNow, name: "evictions count only while the policy allows them", story: scenarioPolicySetRight},
	{m: mutant.OtherHistory, name: "the sealed master's word counts for one that took over from another", story: scenarioTookOverFromAnother},
	{m: mutant.RestartedHeir, name: "a restart from a snapshot is taken for a promotion", story: scenarioHeirFromSnapshot},
	{m: mutant.CopiedQuarantine, name: "a failover ends the old master's own quarantine", story: scenarioFailoverInQuarantine},
	{m: mutant.LongerLeases, name: "the old master's word ends the wait for longer leases", story: scenarioLongerLeases},
	{m: mutant.SkippedEpoch, name: "the sealed master's word counts after two failovers", story: scenarioTwoFailovers},
	{m: mutant.AnyReplica, name: "any replica speaks for the old master", story: scenarioAnotherReplica},
	{m: mutant.StillMaster, name: "an old master that answers has stood down", story: scenarioStillMaster},
	{m: mutant.MasterBetween, name: "another master of the shard is overlooked", story: scenarioMasterBetween},
	{m: mutant.ReplicaBetween, name: "a replica that was the master in between is overlooked", story: scenarioReplicaBetween},
	{m: mutant.RestartedBetween, name: "a restart hides that a replica was the master in between", story: scenarioRestartedBetween},
	{m: mutant.SlotlessUnasked, name: "masters without slots are not asked", story: scenarioMasterBetween},
	{m: mutant.StrayUnasked, name: "replicas of a deposed master are not asked", story: scenarioStrayReplica},
	{m: mutant.OwnHistory, name: "an old master with a history of its own has handed over", story: scenarioOwnHistory},
	{m: mutant.FullSync, name: "an old master that loaded everything anew has handed over", seeds: 200, set: simclient.HandoverRun, with: simclient.Both(simclient.Eagerly, simclient.Lapse), story: scenarioLaggingHeir},
	{m: mutant.NoFork, name: "two servers without a former id have the same one", story: scenarioFreedBacklog},
	{m: mutant.OldEvicted, name: "a handover hides the old master's evictions", story: scenarioOldEvicted},
	{m: mutant.HeirEvicted, name: "a handover hides the new master's evictions", story: scenarioHeirEvicted},
	{m: mutant.HeirAhead, name: "a handover goes to a clock that is ahead", seeds: 200, set: simclient.HandoverRun, with: simclient.Both(simclient.Eagerly, simclient.Lapse), story: scenarioHeirAhead},
	{m: mutant.TestModeAnywhere, name: "the test mode votes on a real deployment", seeds: 20, set: simclient.CalmThree, with: simclient.Both(simclient.Rebooted, simclient.InTestMode), story: scenarioTestModeAnywhere},
	{m: mutant.RefusalForgotten, name: "the test mode forgets a real deployment when its server is silent", story: scenarioRefusalForgotten},
	{m: mutant.EndlessCopy, name: "the copy of a seal admits the test mode for ever", story: scenarioEndlessCopy},
	{m: mutant.ExpiryDeletes, name: "a mutex deletes at its expiry what another has extended", story: scenarioExtendedElsewhere},
	{m: mutant.RecurringDebt, name: "a delete is owed for a value that recurs", story: scenarioValueRecurs},
	{m: mutant.LabelledValue, name: "an acquire takes an equal value for its own", story: scenarioEqualValues},
	{m: mutant.AdoptsAbsent, name: "an Extend by value sets an absent key", story: scenarioOldValue},
	{m: mutant.RefillsQuorum, name: "a late Extend brings a mutex's lock back", story: scenarioExtendAfterExpiry},
	{m: mutant.AdoptsInQuarantine, name: "an Extend by value counts in quarantine", story: scenarioAdoptedInQuarantine},
	{m: mutant.AdoptionUndone, name: "an Extend by value that failed is undone", story: scenarioAdoptionGivenUp},
	{m: mutant.BareQuorum, name: "a long lock stands only where it had a vote", story: scenarioLongLockInRestarts},
	{m: mutant.LongAfterOffer, name: "a long lock relies on keys that an offer has exposed to a cut", story: scenarioLongOfferSwept},
}

// moreStories are further situations in which a guard of mutantCases is needed.
var moreStories = []mutantCase{
	{m: mutant.OldMaster, name: "a master is cut off with a client, and replaced by force", story: scenarioForcedFailover},
	{m: mutant.UnbackedRenewal, name: "an answer is lost while a lease renews itself", story: scenarioLostAnswerWhileRenewing},
	{m: mutant.UnbackedRenewal, name: "a holder has a shorter TTL than its rival", story: scenarioShorterTTL},
	{m: mutant.UnbackedRenewal, name: "an Extend is shorter than what is left", story: scenarioShortExtend},
	{m: mutant.UnbackedRenewal, name: "a lease had ended on an old master before that stood down", story: scenarioAnyHeir},
	{m: mutant.NoInfo, name: "a replica's role is not read", story: scenarioReplica},
}

// TestStoriesEndWell plays every story with all guards on. It needs no switches, so it has the race detector.
func TestStoriesEndWell(t *testing.T) {
	for _, c := range slices.Concat(mutantCases, moreStories) {
		if c.story != nil {
			t.Run(c.name, func(t *testing.T) { require.Empty(t, c.story(t)) })
		}
	}
}

func TestEveryMutantHasACase(t *testing.T) {
	require.GreaterOrEqual(t, len(mutantCases), 25)
	all := make(map[mutant.Mutant]bool)
	for _, c := range mutantCases {
		require.False(t, all[c.m], "%s twice", c.name)
		all[c.m] = true
	}
	for m := mutant.Mutant(1); m < mutant.End; m++ {
		require.True(t, all[m], "switch %d has no case", m)
	}
	require.Len(t, all, int(mutant.End)-1)
}

// TestMutants plays all cases and controls in a program of its own: only there can guards be
// turned off (package mutant).
func TestMutants(t *testing.T) {
	testmain.Long(t)
	if !mutant.Switched() { // alone: it takes all cores, and others have deadlines
		playSwitched(t)
		return
	}
	for _, c := range controls {
		t.Run(c.name, c.run)
	}
	for _, b := range simclient.Limits {
		if b.M != 0 {
			t.Run(b.Name, control{m: b.M, test: b.Test}.run)
		}
	}
	verbose := *mutantAll || testing.Verbose()
	for _, c := range slices.Concat(mutantCases, moreStories) {
		t.Run(c.name, func(t *testing.T) {
			start := time.Now()
			by := c.caught(t)
			if verbose {
				fmt.Printf("%-100s %6v  %s\n", c.name, time.Since(start).Round(time.Millisecond), by)
			}
		})
	}
	if !strings.Contains(flag.Lookup("test.run").Value.String(), "/") { // all cases have run
		require.Empty(t, mutant.Unreached(), "no case runs these switches: give their mutants a story that does")
	}
}

// playSwitched builds the tests of this package with switches for the guards, and has them play TestMutants.
func playSwitched(t *testing.T) {
	dir := t.TempDir()
	overlay, err := mutant.Overlay("../..", dir)
	require.NoError(t, err)
	program := filepath.Join(dir, "switched.test")
	build := exec.CommandContext(t.Context(), "go", "test", "-c", "-race=false", "-vet=off", "-overlay", overlay, "-ldflags", "-w "+mutant.Switch, "-o", program, ".")
	out, err := build.CombinedOutput()
	require.NoError(t, err, "%s", out)

	args := []string{"-test.timeout=0", "-test.run=^TestMutants$"} // and nothing else of the package
	flag.Visit(func(f *flag.Flag) {
		switch f.Name {
		case "test.run":
			if _, part, ok := strings.Cut(f.Value.String(), "/"); ok {
				args[1] += "/" + part
			}
		case "test.v", "mutant.runs", "mutant.all", "sim.first", "sim.seeds":
			args = append(args, "-"+f.Name+"="+f.Value.String())
		}
	})
	out, err = exec.CommandContext(t.Context(), program, args...).CombinedOutput()
	require.NoError(t, err, "%s", out)
	if *mutantAll || testing.Verbose() {
		fmt.Printf("%s", out)
	}
}

// scenarioTries is how often a story is told before its mutant has survived: in some, goroutines
// that are ready at the same moment may go in an order that hides the fault.
const scenarioTries = 5

// caught fails the test for a mutant that survives, and says what caught it.
func (c mutantCase) caught(t *testing.T) (by string) {
	t.Helper()
	if c.story != nil {
		require.Empty(t, c.story(t), "with the guard")
	}
	mutant.Turn(c.m)
	defer mutant.Turn(0)
	if c.seeds > 0 {
		by = "simulator: " + simclient.MedianSeeds(func(run int) int {
			_, broken, seed, _, _ := simclient.PlaySeeds(run*100_000, c.seeds, c.set, c.prepare)
			require.NotEmpty(t, broken, "the mutant survived %d seeds", c.seeds)
			return int(seed) - run*100_000 + 1
		})
	}
	if c.story == nil {
		return by
	}
	var violation string
	for range scenarioTries {
		if violation = c.story(t); violation != "" {
			break
		}
	}
	require.NotEmpty(t, violation, "the mutant survived its story")
	return strings.TrimPrefix(by+"; story: "+violation, "; ")
}

// prepare readies a run of the simulator.
func (c mutantCase) prepare(g *simclient.Simulation) {
	if c.with != nil {
		c.with(g)
	}
}

// TestAimedRunsKeepTheirGuards: what the simulator sees without a guard it must not see
// with it, in the very runs that are aimed at the guard.
func TestAimedRunsKeepTheirGuards(t *testing.T) {
	testmain.Long(t)
	testmain.Plain(t)
	for _, c := range mutantCases {
		if c.seeds == 0 {
			continue
		}
		played, broken, seed, _, grants := simclient.PlaySeeds(*simclient.FirstSeed, max(*simclient.Seeds/100, 3), c.set, c.prepare)
		require.Empty(t, broken, "%s: seed %d", c.name, seed)
		require.Greater(t, grants, played, c.name)
	}
}

// A test that sees nothing proves nothing. A control is the same test without the guard:
// it has to see what the guard prevents.
type control struct {
	name string
	m    mutant.Mutant
	test func(t *testing.T)
}

var controls = []control{
	{"a node restarts under a bare majority", mutant.NoSeal, func(t *testing.T) {
		require.NoError(t, bareMajority(t), "a second holder was expected")
	}},
	{"a real copy that lags, and back", mutant.NoInfo, func(t *testing.T) {
		require.NoError(t, lagging(t), "a second holder was expected")
	}},
	{"a real Cluster's slots are taken over by a copy that lags", mutant.BucketSeal, func(t *testing.T) {
		require.NoError(t, takenOver(t), "a second holder was expected")
	}},
	{"real sentinels promote a copy that lags", mutant.NoSeal, func(t *testing.T) {
		runs := 2 * sentinelRuns(t)
		doubles, _ := promoted(t, runs)
		t.Logf("two holders, of %d promotions: %v", runs, doubles)
		require.NotZero(t, doubles["lacked"], "two holders were expected")
	}},
	{"the search finds a renewal without backing", mutant.UnbackedRenewal, search.FindsCounterexample},
	{"the search finds a late grant", mutant.LateGrant, search.FindsCounterexample},
	{"the search finds a quorum of one", mutant.HalfQuorum, search.FindsCounterexample},
	{"the search finds a validity from the answer", mutant.ValidFromReply, search.FindsCounterexample},
	{"the search finds an acquire behind its release", mutant.SendsAfterEnd, search.FindsPipelineCounterexample},
	{"the search finds a vote without its closing check", mutant.ResumedUnchecked, search.FindsPipelineCounterexample},
	{"the search finds a vote of a node that forgot", mutant.NoSeal, search.FindsPipelineCounterexample},
	{"the search finds a key that a lost connection left", mutant.NoKill, search.FindsPipelineCounterexample},
	{"an answer of a real server is lost", mutant.UnbackedRenewal, failsOnServers(scenarioRealLostAnswer)},
	{"a delete is late at a real server", mutant.LateUndo, failsOnServers(scenarioRealLateDelete)},
	{"readers and writers without quarantine", mutant.NoQuarantine, mixes},
	{"readers and writers who join them", mutant.JoinsReaders, mixes},
	{"readers that pass writers while nodes fail", mutant.ReadersPass, func(t *testing.T) {
		for _, nodes := range []int{3, 5} {
			_, vain := starved(t, nodes)
			require.NotZero(t, vain)
		}
	}},
	{"who overtakes in a queue is seen as such, not only by what follows", mutant.FreshTicket, func(t *testing.T) {
		for seed := range uint64(300) {
			g := simclient.New(seed, sim.Settings{})
			simclient.Fairly(g)
			if g.Play(); strings.Contains(g.Broken, "stood in the queue") {
				t.Logf("seed %d: %s", seed, g.Broken)
				return
			}
		}
		t.Fatal("waiters lose their places, and nobody noticed")
	}},
	{"a queue whose entries outlive their waiters", mutant.NoPrune, queues(300)},
	{"a queue where each node numbers the waiters by itself", mutant.ArrivalTicket, queues(3000)},
	{"a queue where a waiter draws a new number when it polls", mutant.FreshTicket, queues(3000)},
	{"a queue where a release deletes", mutant.ReleaseDeletes, queues(3000)},
	{"a queue where a wake-up counts as a vote", mutant.ReservedVote, queues(300)},

	// Two guards keep an old master's clients from a second truth: see TestSimulationSentinelBeyond.
	{"unheard sentinels, but min-replicas", mutant.Unheard, func(t *testing.T) { simclient.CutHolds(t, node.DeposedFor) }},
	{"unheard sentinels, and no min-replicas", mutant.Unheard, func(t *testing.T) { simclient.CutBreaks(t, 0) }},
	{"a group with the quarantine of a plain master", mutant.NoLag, func(t *testing.T) { simclient.CutBreaks(t, node.DeposedFor) }},
}

// failsOnServers is the control of a story that takes seconds, and has a test of its own with the guard.
func failsOnServers(story func(*testing.T) string) func(*testing.T) {
	return func(t *testing.T) {
		require.NotEmpty(t, story(t))
	}
}

func mixes(t *testing.T) {
	require.NotEmpty(t, share(t, 300).violation)
}

// queues looks for what callers that queue run into, in so many seeds.
func queues(seeds int) func(t *testing.T) {
	return func(t *testing.T) {
		t.Log(simclient.MedianSeeds(func(run int) int {
			_, broken, seed, _, _ := simclient.PlaySeeds(run*seeds, seeds, sim.Settings{}, simclient.Fairly)
			require.NotEmpty(t, broken, "the mutant survived %d seeds", seeds)
			return int(seed) - run*seeds + 1
		}))
	}
}

func (c control) run(t *testing.T) {
	mutant.Turn(c.m)
	defer mutant.Turn(0)
	c.test(t)
}
