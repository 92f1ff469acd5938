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
// in the given number of seeds, or a scenario that keeps its end with the guard and
// loses it without. make mutants prints the table.

var mutantAll = flag.Bool("mutant.all", false, "print what caught each mutant")

// mutantCase says what notices that a guard is off.
type mutantCase struct {
	m        mutant.Mutant
	name     string
	seeds    int                                   // the simulator's budget…
	set      sim.Settings                          // …aimed at what the guard is for…
	with     func(g *simclient.Simulation)         // …with something in it that the ordinary runs have not
	scenario func(t *testing.T) (violation string) // …or a scenario, or both: what went wrong, "" for nothing
}

var mutantCases = []mutantCase{
	{m: mutant.NoInfo, name: "closing check without INFO", seeds: 300, set: simclient.CalmThree, with: simclient.Both(simclient.Overtaken, simclient.Lapse)},
	{m: mutant.NoSeal, name: "votes count whatever the seal says", seeds: 100, set: simclient.CalmThree, with: simclient.Both(simclient.Rebooted, simclient.Lapse)},
	{m: mutant.TokenReused, name: "one token for all attempts", scenario: scenarioTokenReused},
	{m: mutant.ValidFromReply, name: "validity from the answer", seeds: 300, set: simclient.FarRun, with: simclient.Lapse, scenario: scenarioFromReply},
	{m: mutant.NoDrift, name: "no drift", seeds: 50, set: simclient.CalmRun, with: simclient.Both(simclient.EdgeClocks, simclient.Lapse), scenario: scenarioDrift},
	{m: mutant.WonLate, name: "a majority that came too late wins", seeds: 500, set: simclient.CalmRun, with: simclient.Stops("acquiring"), scenario: scenarioWonLate},
	{m: mutant.HalfQuorum, name: "half of the nodes is enough", seeds: 1000, scenario: scenarioHalfQuorum},
	{m: mutant.ReaddedCounts, name: "READDED counts in its own round", seeds: 1000, set: simclient.CalmRun, with: simclient.Deletes, scenario: scenarioReadded},
	{m: mutant.ReaddedTrusted, name: "a node given the key back counts at once", seeds: 1000, set: simclient.CalmRun, with: simclient.Deletes, scenario: scenarioReadded},
	{m: mutant.LateExtend, name: "an extend after the end counts", seeds: 1000, scenario: scenarioLateExtend},
	{m: mutant.LostByStrangers, name: "nodes that never had the key speak for a loss", seeds: 1000, set: simclient.RestartRun, with: simclient.Survives, scenario: scenarioStrangers},
	{m: mutant.ExtendBound, name: "no extend on a node in quarantine", seeds: 1000, set: simclient.RestartRun, with: simclient.Survives, scenario: scenarioStrangers},
	{m: mutant.NoQuarantine, name: "no quarantine", seeds: 100, set: simclient.CalmThree, with: simclient.Both(simclient.Rebooted, simclient.Lapse)},
	{m: mutant.NodeClockOnly, name: "quarantine by the node's clock only", seeds: 1000, set: simclient.CalmThree, with: simclient.Both(simclient.Rebooted, simclient.Lapse)},
	{m: mutant.SealAge, name: "a seal that we saw appear is as old as two wall clocks say", scenario: scenarioSealAge},
	{m: mutant.ReplicaVotes, name: "a replica votes", scenario: scenarioReplica},
	{m: mutant.ForeignCounts, name: "votes under a foreign seal count", seeds: 1000, set: sim.Settings{Nodes: 5}, with: simclient.Others, scenario: scenarioForeign},
	{m: mutant.SealEarly, name: "sealed before every node was asked", seeds: 1000, set: sim.Settings{Nodes: 5}, with: simclient.Others, scenario: scenarioSealEarly},
	{m: mutant.SameServer, name: "one server, two votes", scenario: scenarioSameServer},
	{m: mutant.Evicting, name: "what a server evicted counts for nothing", seeds: 1000, with: simclient.Evicting, scenario: scenarioEvicting},
	{m: mutant.InitTrusts, name: "Init with one seal present skips quarantine", scenario: scenarioInitTrusts},
	{m: mutant.UndoGranted, name: "undone only where it was granted", seeds: 1000},
	{m: mutant.HeldStays, name: "no undo where a renewal may have brought the key back", seeds: 1000},
	{m: mutant.SendsAfterEnd, name: "what is queued goes out after the end", seeds: 1000, scenario: scenarioResumedAfterRelease},
	{m: mutant.NoStamp, name: "extends without a not-after stamp", seeds: 1000, scenario: scenarioStamp},
	{m: mutant.NoKill, name: "broken connections are not killed", seeds: 1000},
	{m: mutant.KillsStrangers, name: "CLIENT KILL without run_id", scenario: scenarioKillsStrangers},
	{m: mutant.NoDebts, name: "an unanswered delete is forgotten", seeds: 1000},
	{m: mutant.ShortDebts, name: "an owed delete is forgotten with its first answer, while the old connection lives", scenario: scenarioShortDebts},
	{m: mutant.KeptNot, name: "a delete that is owed forgets the min hold", scenario: scenarioKeptNot},
	{m: mutant.ResumedLate, name: "a call that met NOSCRIPT runs behind its undoing", scenario: scenarioResumedLate},
	{m: mutant.ResumedUnchecked, name: "a call that met NOSCRIPT has no closing check of its own", scenario: scenarioResumedUnchecked},
	{m: mutant.UnfitVotes, name: "votes count beside a connection check that fails", scenario: scenarioUnfitVotes},
	{m: mutant.ReleaseOnCtx, name: "Release ends with its caller's context", scenario: scenarioReleaseOnCtx},
	{m: mutant.NoMargin, name: "the Context lives until the very end", seeds: 1000, scenario: scenarioNoMargin},
	{m: mutant.OneClock, name: "validity by the clock that stands still in suspend", scenario: scenarioOneClock},
	{m: mutant.NoBreakMark, name: "a renewal brings back what Break freed", seeds: 1000, set: simclient.CalmRun, with: simclient.Breaking, scenario: scenarioBreakMark},
	{m: mutant.Ownerless, name: "a token without owner during a hand-over", scenario: scenarioOwnerless},
	{m: mutant.OldHandle, name: "a lease that was handed over still releases", scenario: scenarioOldHandle},
	{m: mutant.UndoWakes, name: "the undoing of an attempt reserves the lock", scenario: scenarioUndoWakes},
	{m: mutant.NoPassOn, name: "a waiter that leaves does not pass its turn on", scenario: scenarioWokenWaiterLeaves},
	{m: mutant.NoPoll, name: "a waiter in the queue never polls", scenario: scenarioNoPoll},
	{m: mutant.StaleGift, name: "a hand-over without a look at the validity", seeds: 200, set: simclient.CalmRun, with: simclient.Stops("handing over"), scenario: scenarioStaleGift},
	{m: mutant.BlindGift, name: "a lease is handed on however long ago the nodes were asked", scenario: scenarioBlindGift},
	{m: mutant.BriefGift, name: "a lease is handed on whose key ends before the new holder's min hold", scenario: scenarioBriefGift},
	{m: mutant.NoStandBack, name: "hand-overs without end", scenario: scenarioNoStandBack},
	{m: mutant.NoLag, name: "a Sentinel vote with the quarantine of a plain master", seeds: 200, set: simclient.TogetherRun(node.DeposedFor), scenario: scenarioNoLag},
	{m: mutant.PlainHeir, name: "a promoted master that is listed as one by itself has no longer quarantine", scenario: scenarioPlainHeir},
	{m: mutant.LaxScripts, name: "an old master's scripts write although its plain commands may not", scenario: scenarioLaxScripts},
	{m: mutant.SilentReplica, name: "an address that fails over is believed although the server's replica fell silent", seeds: 200, set: simclient.EndpointRun(simclient.TogetherRun(0)), scenario: scenarioSilentReplica},
	{m: mutant.DroppedReplica, name: "an address is believed again when its server drops the silent replica", scenario: scenarioDroppedReplica},
	{m: mutant.LedBack, name: "an address that fails over is believed when it leads back to a master that was replaced", seeds: 200, set: simclient.EndpointRun(simclient.BackRun), scenario: scenarioLedBack},
	{m: mutant.SealLeft, name: "a master keeps its seal when the address moves on", scenario: scenarioRolledBack},
	{m: mutant.NoSpare, name: "no spare connection to the server behind an address", scenario: scenarioEarlyHandOver},
	{m: mutant.CopyCounts, name: "an extend counts on a promoted copy while its old master may grant", seeds: 300, set: simclient.SwiftRun(), with: simclient.Endures, scenario: scenarioCopyCounts},
	{m: mutant.LastAsked, name: "an extend counts on a promoted copy although only the last of several old masters has stood down", scenario: scenarioLastAsked},
	{m: mutant.AnyRetired, name: "an extend counts on a promoted copy when somebody else answers at the old master's address", scenario: scenarioAnyRetired},
	{m: mutant.EarlyWord, name: "an extend counts on a promoted copy because the old master stood down in an earlier failover", scenario: scenarioEarlyWord},
	{m: mutant.FirstView, name: "the first node says who owns a slot", scenario: scenarioFirstView},
	{m: mutant.OldMaster, name: "a Cluster's master votes although no majority confirms it", scenario: scenarioOldMaster},
	{m: mutant.OwnersAlone, name: "only masters with buckets say who owns a slot", scenario: scenarioLopsided},
	{m: mutant.BucketSeal, name: "a bucket's seal is not checked", scenario: scenarioBucketSeal},
	{m: mutant.InnerFrees, name: "a nested Release frees the name", scenario: scenarioInnerFrees},
	{m: mutant.ReleasedTwice, name: "a handle is released twice", scenario: scenarioReleasedTwice},
	{m: mutant.NestedUnfenced, name: "a nested call gets no fence where it asked for one", scenario: scenarioNestedUnfenced},
	{m: mutant.NoWriteBack, name: "a fence is not written back", seeds: 100, set: simclient.FencedRun, with: simclient.Alternately},
	{m: mutant.LoneWriteBack, name: "a fence is written back to one node", scenario: scenarioLoneWriteBack},
	{m: mutant.ShortCounter, name: "a counter is forgotten sooner than the clocks of two nodes may differ", scenario: scenarioShortCounter},
	{m: mutant.AnyFence, name: "a fence is any node's, not the highest", seeds: 100, set: simclient.FencedRun, with: simclient.Alternately, scenario: scenarioAnyFence},
	{m: mutant.BlockStart, name: "the first number of a block is stored, not the last", seeds: 200, set: sim.Settings{Clocks: 350 * time.Millisecond}, with: simclient.Alternately, scenario: scenarioBlockStart},
	{m: mutant.OldNumbers, name: "numbers that were left are used however old they are", scenario: scenarioOldNumbers},
	{m: mutant.OldEnd, name: "an old end counts for a new block however late it is shown", scenario: scenarioOldEnd},
	{m: mutant.BlindNumbers, name: "numbers that were left are used although the counters moved on", seeds: 100, set: simclient.FencedRun, with: simclient.Alternately, scenario: scenarioBlindNumbers},
	{m: mutant.PastBlock, name: "a lease is handed on past the end of its block", scenario: scenarioPastBlock},
	{m: mutant.NoSpread, name: "a fence from clocks that are far apart", scenario: scenarioNoSpread},
	{m: mutant.FarWriteBack, name: "a counter is lifted far ahead of its node's clock", scenario: scenarioFarWriteBack},
	{m: mutant.ExtendsFirst, name: "only the first of several names is extended", seeds: 1000, with: simclient.Severally, scenario: scenarioExtendsFirst},
	{m: mutant.FirstSentinel, name: "the first sentinel says who is master", seeds: 1000, set: simclient.CutRun(0), scenario: scenarioFirstSentinel},
	{m: mutant.OldTerm, name: "a master that was replaced and is back votes by its old seal", seeds: 1000, set: simclient.SlotRun, with: simclient.Both(simclient.Eagerly, simclient.Lapse), scenario: scenarioOldTerm},
	{m: mutant.NamedAnew, name: "a master that was replaced and is back votes where its sentinels have forgotten that", scenario: scenarioNamedAnew},
	{m: mutant.RestedTrust, name: "a Locker that has rested trusts the master that it knew", scenario: scenarioRestedLocker},
	{m: mutant.SlowAge, name: "a slow answer makes a master look older", scenario: scenarioSlowAge},
	{m: mutant.SlowOldMaster, name: "a late reply counts after its master was replaced", scenario: scenarioSlowOldMaster},
	{m: mutant.SlowWord, name: "a late answer retires a master that was replaced again since", scenario: scenarioSlowWord},
	{m: mutant.DoubtedOnce, name: "a master that was named anew abstains for one check only", scenario: scenarioRestedLocker},
	{m: mutant.NoWitness, name: "nodes that forgot are sealed although none shows that the list is in force", scenario: scenarioNoWitness},
	{m: mutant.ShortSeal, name: "nodes that forgot are sealed for the leases of the new setting only", scenario: scenarioShortSeal},
	{m: mutant.SlowSealer, name: "a seal bears the sealer's time, however late its clock is", scenario: scenarioSlowSealer},
	{m: mutant.FreedEarly, name: "a lease that runs out is freed before its Until", seeds: 50, set: simclient.CalmRun, with: simclient.Both(simclient.EdgeClocks, simclient.Lapse), scenario: scenarioFreedEarly},
	{m: mutant.KeptPipelines, name: "connections to a replaced master are kept", seeds: 1000, set: simclient.CutRun(0), scenario: scenarioKeptPipelines},
	{m: mutant.Unheard, name: "a master is trusted although no majority of the sentinels was heard", seeds: 1000, set: simclient.CutRun(0), scenario: scenarioUnheard},
	{m: mutant.OldStaysOpen, name: "a list is opened while the old one was not closed", scenario: scenarioOldStaysOpen},
	{m: mutant.UndoAtOnce, name: "an undo opens the old list while the new one may be opened yet", scenario: scenarioUndoAtOnce},
	{m: mutant.BlindWrite, name: "a change writes over a seal that it has not read", scenario: scenarioLateWrite},
	{m: mutant.NoCommit, name: "a list is opened before the old nodes know of it", scenario: scenarioMovedElsewhere},
	{m: mutant.AnyMinority, name: "a list is opened although another one may have a majority", scenario: scenarioMovedElsewhere},
	{m: mutant.OpenForgotten, name: "a change that goes on with another forgets which list that may open", scenario: scenarioOpenForgotten},
	{m: mutant.DoneTwice, name: "the seal of a finished change is given to other nodes", scenario: scenarioFinishedTwice},
	{m: mutant.ResealShrinks, name: "Reseal leaves nodes with the old seal behind", scenario: scenarioResealShrinks},
	{m: mutant.QuarantineForgotten, name: "a change forgets a longer quarantine that stands", scenario: scenarioQuarantineForgotten},
	{m: mutant.AnyGroup, name: "several names are locked in the first one's group", scenario: scenarioAnyGroup},
	{m: mutant.JoinsReaders, name: "a writer is granted where readers stand", seeds: 1000, with: simclient.Readily, scenario: scenarioJoinsReaders},
	{m: mutant.ReadersPass, name: "readers pass a writer in the queue", scenario: scenarioReadersPass},
	{m: mutant.UnsharedDebt, name: "a delete that is owed for a reader is sent as a writer's", seeds: 1000, with: simclient.Readily, scenario: scenarioUnsharedDebt},
	{m: mutant.Upgrades, name: "a writer nests in a lease that reads", scenario: scenarioUpgrades},
	{m: mutant.SealAtOnce, name: "a refused seal is written again at once", scenario: scenarioSealAtOnce},
	{m: mutant.NoPrune, name: "an entry in a queue outlives its waiter", scenario: scenarioNoPrune},
	{m: mutant.ArrivalTicket, name: "each node numbers the waiters by itself", scenario: scenarioArrivalTicket},
	{m: mutant.FreshTicket, name: "a waiter draws a new number when it polls", scenario: scenarioFreshTicket},
	{m: mutant.ReleaseDeletes, name: "a release does not reserve the lock", scenario: scenarioReleaseDeletes},
	{m: mutant.ReservedVote, name: "a wake-up counts as a vote", scenario: scenarioReservedVote},
	{m: mutant.NoLeave, name: "a waiter that gives up stays in the queue", scenario: scenarioWokenWaiterLeaves},
	{m: mutant.KeepsPlace, name: "a process stays first after its turn", scenario: scenarioKeepsPlace},
	{m: mutant.HopelessFirst, name: "a plain caller that can never win stays first", scenario: scenarioHopelessFirst},
	{m: mutant.InheritedNumber, name: "a fair entry does not move to its next caller's number", scenario: scenarioInheritedNumber},
	{m: mutant.DepartedTurn, name: "a caller tries with the turn of one that has left", scenario: scenarioDepartedTurn},
	{m: mutant.EndlessGather, name: "a multi-lock keeps its turn for ever", scenario: scenarioNestedLocking},
	{m: mutant.NoGather, name: "a multi-lock keeps no turn while it waits for its other locks", scenario: scenarioBusyLocks},
	{m: mutant.AskerBehind, name: "a caller that asks queues behind plain waiters", scenario: scenarioAskerBehind},
	{m: mutant.NoYield, name: "a holder that was asked releases to its own process", scenario: scenarioNoYield},
	{m: mutant.OlderIgnored, name: "an older client's waiter gets no turn", scenario: scenarioOlderWaiter},
	{m: mutant.NoNotify, name: "the release of a permit wakes nobody", scenario: scenarioNoNotify},
	{m: mutant.NobodyGoesOn, name: "callers who split the votes all give way", scenario: scenarioMeeting},
	{m: mutant.AllGoOn, name: "callers who split the votes all go on", scenario: scenarioMeeting},
	{m: mutant.HastyBurial, name: "a rival that waits for a node is taken for dead", scenario: scenarioMeetingWhileANodeHangs},
	{m: mutant.FightsReservations, name: "a newcomer goes on against reservations", scenario: scenarioReservedForOthers},
	{m: mutant.ListsUnsaid, name: "nobody says by which list of nodes it votes", scenario: scenarioLists},
	{m: mutant.ListsUndated, name: "a client's list of before a restart or a change is taken for one in use", scenario: scenarioLists},
	{m: mutant.AnyTicket, name: "a ticket takes the name from whoever has it", seeds: 100, with: simclient.Travelling},
	{m: mutant.TicketAgain, name: "a late write brings back a ticket that was redeemed", scenario: scenarioTicketAgain},
	{m: mutant.TicketSnapshot, name: "a ticket counts on a node that has restarted", scenario: scenarioTicketSnapshot},
	{m: mutant.TicketNumber, name: "a redeemed lease gets no new fencing token", seeds: 100, set: simclient.FencedRun, with: simclient.Travelling},
	{m: mutant.LongTicket, name: "an offer that failed is not undone", scenario: scenarioLongTicket},
	{m: mutant.TicketDeleted, name: "a Redeem that failed deletes the ticket", scenario: scenarioRedeemGivenUp},
	{m: mutant.SweepsUnrecorded, name: "a long key without a record is swept", scenario: scenarioForeignLongLock},
	{m: mutant.SweepsOffer, name: "the keys of an offer are deleted, and not cut", scenario: scenarioOfferSwept},
	{m: mutant.LateRecord, name: "a record is written without the lock's token", scenario: scenarioLateRecord},
	{m: mutant.UnseenRecord, name: "a write replaces a record that was not read", scenario: scenarioUnseenRun},
	{m: mutant.UnjudgedRecord, name: "the answers to the write of a run are not judged", scenario: scenarioOneRemembers},
	{m: mutant.EarlierTick, name: "a tick below the recorded one runs", scenario: scenarioEarlierTick},
	{m: mutant.TickAhead, name: "a tick far ahead of the nodes' clocks is recorded", scenario: scenarioTickAhead},
	{m: mutant.LateAdmission, name: "the validity is not checked after the admission", scenario: scenarioLateAdmission},
	{m: mutant.OrderlyLoss, name: "the release of a lost lease deletes the crash marker", scenario: scenarioPauseAfterMaxHold},
	{m: mutant.AnyCrashMarker, name: "a node that takes no writes begins a crash pause", scenario: scenarioFullDisk},
	{m: mutant.UnbackedRenewal, name: "a renewal counts in quarantine after the node's backing has ended", seeds: 1000, set: simclient.CalmThree, with: simclient.Both(simclient.Contended, simclient.ForgetsVotes), scenario: scenarioLostAnswer},
	{m: mutant.LateGrant, name: "a late grant is dated by a renewal", seeds: 3000, set: simclient.DistantRun, with: simclient.Detours(simclient.TTL, backend.Extend), scenario: scenarioLateGrant},
	{m: mutant.LateUndo, name: "an uncounted grant is deleted while its token can still win", seeds: 1000, set: simclient.ManagedRun, with: simclient.Both(simclient.Detours(2*simclient.TTL, backend.Release), simclient.RefusesChecks), scenario: scenarioLateDelete},
	{m: mutant.DeleteAhead, name: "a delete goes ahead of a repeated acquire", seeds: 3000, set: simclient.ManagedRun, with: simclient.Detours(2*simclient.TTL, backend.Release), scenario: scenarioLateRepeat},
	{m: mutant.LateReader, name: "a reader's late acquire shortens its entry", scenario: scenarioLateReader},
	{m: mutant.RepeatRefused, name: "a repeated acquire is refused by its own key", scenario: scenarioRepeatRefused},
	{m: mutant.DroppedConn, name: "the oldest of many broken connections is forgotten", scenario: scenarioDroppedConn},
	{m: mutant.EndsTickets, name: "the nodes change while a ticket stands", scenario: scenarioTicketInAMove},
	{m: mutant.CountersStay, name: "a move leaves the counters behind", scenario: scenarioMoveToSlowerClocks},
	{m: mutant.ShortCopy, name: "a copied counter expires before the new clocks have passed it", scenario: scenarioShortCopy},
	{m: mutant.SlowClocks, name: "a move goes to clocks that are hours behind", scenario: scenarioSlowClocks},
	{m: mutant.FarCopy, name: "a move copies the counter of one wrong clock", scenario: scenarioFarCopy},
	{m: mutant.StalePause, name: "a pause from an earlier life of the new nodes counts", scenario: scenarioStalePause},
	{m: mutant.AnyProcess, name: "a restart is taken for a backup", scenario: scenarioRestartedServer},
	{m: mutant.OnceReplica, name: "a time as a replica is taken for a backup", seeds: 200, set: simclient.ShardRun, with: simclient.Both(simclient.Eagerly, simclient.Lapse), scenario: scenarioReplicaMeanwhile},
	{m: mutant.UncheckedID, name: "a restart behind a proxy is taken for a backup", scenario: scenarioRestartBehindProxy},
	{m: mutant.AnyOrigin, name: "an origin speaks for an older client's quarantine", scenario: scenarioOlderClientSeals},
	{m: mutant.CalmOldTerm, name: "an eviction hides that a master was replaced and is back", scenario: scenarioEvictedAndBack},
	{m: mutant.CalmUnproven, name: "an eviction hides that a master was named anew", scenario: scenarioEvictedAndNamedAnew},
	{m: mutant.CalmEarly, name: "an eviction ends the wait for an old master", scenario: scenarioEvictedQuarantine},
	{m: mutant.PolicyNow, name: "evictions count only while the policy allows them", scenario: scenarioPolicySetRight},
	{m: mutant.OtherHistory, name: "the sealed master's word counts for one that took over from another", scenario: scenarioTookOverFromAnother},
	{m: mutant.RestartedHeir, name: "a restart from a snapshot is taken for a promotion", scenario: scenarioHeirFromSnapshot},
	{m: mutant.CopiedQuarantine, name: "a failover ends the old master's own quarantine", scenario: scenarioFailoverInQuarantine},
	{m: mutant.LongerLeases, name: "the old master's word ends the wait for longer leases", scenario: scenarioLongerLeases},
	{m: mutant.SkippedEpoch, name: "the sealed master's word counts after two failovers", scenario: scenarioTwoFailovers},
	{m: mutant.AnyReplica, name: "any replica speaks for the old master", scenario: scenarioAnotherReplica},
	{m: mutant.StillMaster, name: "an old master that answers has stood down", scenario: scenarioStillMaster},
	{m: mutant.MasterBetween, name: "another master of the shard is overlooked", scenario: scenarioMasterBetween},
	{m: mutant.ReplicaBetween, name: "a replica that was the master in between is overlooked", scenario: scenarioReplicaBetween},
	{m: mutant.RestartedBetween, name: "a restart hides that a replica was the master in between", scenario: scenarioRestartedBetween},
	{m: mutant.SlotlessUnasked, name: "masters without slots are not asked", scenario: scenarioMasterBetween},
	{m: mutant.StrayUnasked, name: "replicas of a deposed master are not asked", scenario: scenarioStrayReplica},
	{m: mutant.OwnHistory, name: "an old master with a history of its own has handed over", scenario: scenarioOwnHistory},
	{m: mutant.FullSync, name: "an old master that loaded everything anew has handed over", seeds: 200, set: simclient.HandoverRun, with: simclient.Both(simclient.Eagerly, simclient.Lapse), scenario: scenarioLaggingHeir},
	{m: mutant.NoFork, name: "two servers without a former id have the same one", scenario: scenarioFreedBacklog},
	{m: mutant.OldEvicted, name: "a handover hides the old master's evictions", scenario: scenarioOldEvicted},
	{m: mutant.HeirEvicted, name: "a handover hides the new master's evictions", scenario: scenarioHeirEvicted},
	{m: mutant.HeirAhead, name: "a handover goes to a clock that is ahead", seeds: 200, set: simclient.HandoverRun, with: simclient.Both(simclient.Eagerly, simclient.Lapse), scenario: scenarioHeirAhead},
	{m: mutant.TestModeAnywhere, name: "the test mode votes on a real deployment", seeds: 20, set: simclient.CalmThree, with: simclient.Both(simclient.Rebooted, simclient.InTestMode), scenario: scenarioTestModeAnywhere},
	{m: mutant.RefusalForgotten, name: "the test mode forgets a real deployment when its server is silent", scenario: scenarioRefusalForgotten},
	{m: mutant.EndlessCopy, name: "the copy of a seal admits the test mode for ever", scenario: scenarioEndlessCopy},
	{m: mutant.ExpiryDeletes, name: "a mutex deletes at its expiry what another has extended", scenario: scenarioExtendedElsewhere},
	{m: mutant.RecurringDebt, name: "a delete is owed for a value that recurs", scenario: scenarioValueRecurs},
	{m: mutant.LabelledValue, name: "an acquire takes an equal value for its own", scenario: scenarioEqualValues},
	{m: mutant.AdoptsAbsent, name: "an Extend by value sets an absent key", scenario: scenarioOldValue},
	{m: mutant.RefillsQuorum, name: "a late Extend brings a mutex's lock back", scenario: scenarioExtendAfterExpiry},
	{m: mutant.AdoptsInQuarantine, name: "an Extend by value counts in quarantine", scenario: scenarioAdoptedInQuarantine},
	{m: mutant.AdoptionUndone, name: "an Extend by value that failed is undone", scenario: scenarioAdoptionGivenUp},
	{m: mutant.BareQuorum, name: "a long lock stands only where it had a vote", scenario: scenarioLongLockInRestarts},
	{m: mutant.LongAfterOffer, name: "a long lock relies on keys that an offer has exposed to a cut", scenario: scenarioLongOfferSwept},
}

// moreStories are further situations in which a guard of mutantCases is needed.
var moreStories = []mutantCase{
	{m: mutant.OldMaster, name: "a master is cut off with a client, and replaced by force", scenario: scenarioForcedFailover},
	{m: mutant.UnbackedRenewal, name: "an answer is lost while a lease renews itself", scenario: scenarioLostAnswerWhileRenewing},
	{m: mutant.UnbackedRenewal, name: "a holder has a shorter TTL than its rival", scenario: scenarioShorterTTL},
	{m: mutant.UnbackedRenewal, name: "an Extend is shorter than what is left", scenario: scenarioShortExtend},
	{m: mutant.UnbackedRenewal, name: "a lease had ended on an old master before that stood down", scenario: scenarioAnyHeir},
	{m: mutant.NoInfo, name: "a replica's role is not read", scenario: scenarioReplica},
}

// TestStoriesEndWell plays every scenario with all guards on. It needs no switches, so it has the race detector.
func TestStoriesEndWell(t *testing.T) {
	for _, c := range slices.Concat(mutantCases, moreStories) {
		if c.scenario != nil {
			t.Run(c.name, func(t *testing.T) { require.Empty(t, c.scenario(t)) })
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
		require.Empty(t, mutant.Unreached(), "no case runs these switches: give their mutants a scenario that does")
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

// scenarioTries is how often a scenario is told before its mutant has survived: in some, goroutines
// that are ready at the same moment may go in an order that hides the fault.
const scenarioTries = 5

// caught fails the test for a mutant that survives, and says what caught it.
func (c mutantCase) caught(t *testing.T) (by string) {
	t.Helper()
	if c.scenario != nil {
		require.Empty(t, c.scenario(t), "with the guard")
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
	if c.scenario == nil {
		return by
	}
	var violation string
	for range scenarioTries {
		if violation = c.scenario(t); violation != "" {
			break
		}
	}
	require.NotEmpty(t, violation, "the mutant survived its scenario")
	return strings.TrimPrefix(by+"; scenario: "+violation, "; ")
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
	testmain.Plain(t)
	testmain.Long(t)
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

// failsOnServers is the control of a scenario that takes seconds, and has a test of its own with the guard.
func failsOnServers(scenario func(*testing.T) string) func(*testing.T) {
	return func(t *testing.T) {
		require.NotEmpty(t, scenario(t))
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
