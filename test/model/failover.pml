/* The lemma for a vote whose master may be replaced: it does not back two tokens at once.
 *
 * Three servers are one Sentinel group, one shard of a Cluster, or stand behind one address. Each failover begins an
 * epoch. Clients may go on using the master of an earlier epoch for LAG ticks, as confirm.pml shows.
 * A server that is cut off, or lags, is one that takes no step.
 * Replication ids follow Redis: a promotion, and a partial resynchronization with a promoted master,
 * keep the old id as the second one; a full one, a first replica and a freed backlog clear it.
 *
 * With MOVES, the last master's host name moves to a new process, its twin, while that master runs on. No epoch begins.
 *
 * The model follows one lease, from its first grant for as long as the vote backs it. The claim is that no rival can be
 * granted the lock meanwhile. A call and its closing check are one step: node.pml has what lies between them.
 * A quarantine runs in true time, since the seal's time guards it against the server's clock.
 * An address is an Endpoint here: confirm.pml has the short quarantine of the others.
 *
 * The library has three more conditions, which exclusion needs in no known scope: that both masters show the same second
 * offset, that their second id is not zeros, and that an origin names the id in the seal. Three conditions of
 * neverVoted are in the model, but are no guards for the same reason. */

#include "common.pml"
#include "route.pml"

mtype = {
	none,
	term,            /* under Sentinel, a seal of an earlier epoch is stale */
	lag,             /* a quarantine is longer by the time for which an old master may keep serving */
	since_named,     /* under Sentinel it counts from when they named this master, and not an earlier one */
	named_anew,      /* and only if they have named it since it last became a master */
	own_loss,        /* but lasts for the max TTL from now, unless the server has never voted */
	heir_promoted,   /* it has never voted only if this process has read from a master */
	heir_whole,      /* and it has evicted nothing */
	calm_renewal,    /* a renewal in quarantine counts only if no old master is still serving */
	named_since,     /* or if the backing outlasts them, and sentinels have named the server since it last became a master */
	same_process,    /* a process grants nothing while most sentinels show another run id */
	copy_renews_not, /* and renews nothing, not even a key that it has */
	shown_by_most,   /* one sentinel's run id is not enough */
	redials,         /* clients connect to the sentinels again and again, and so leave one that was replaced */
	blank_no_seal,   /* while they show no run id, only a process that is sealed or was promoted in this epoch is used */
	blank_no_return, /* and not one that clients have left: a reset also restarts the age of the naming */
	blind_asks_name, /* for a sentinel that goes on showing none, clients look where the name leads */
	blind_no_memory, /* and a look that fails does not confirm the process that the last one found */
	since_watched,   /* a quarantine counts from when they showed the process, unless it was promoted in this epoch */
	watched_renewal, /* and so does the time that a backing has to outlast */
	only_for_heir,   /* an old master that has stepped down vouches only for a promoted process */
	same_run,        /* a new replication id is harmless only in the process that was sealed */
	never_replica,   /* and only if that shows no master_replid2 */
	only_evicted,    /* an eviction has the short quarantine only if id and term are right */
	calm_before,     /* and only if the previous seal was not waiting for an old master, or was past its quarantine */
	from_origin,     /* to name a former master: the new master's master_replid2 is the last id in the origin */
	was_replica,     /* and this process has read from a master */
	past_quarantine, /* and the replicated seal is past its quarantine */
	next_epoch,      /* and the sentinels' epoch is the one after the replicated term */
	former_run,      /* to shorten a quarantine: the process that answers is the former master */
	stood_down,      /* and it is a replica */
	others_down,     /* in a Cluster, so is every server of the shard that may have been a master since */
	conditional,     /* a quarantine is shortened only if the seal is still the one that the inquiry began with */
	leases_expire,   /* a quarantine that is shortened still lasts for the max TTL */
	heir_unchanged,  /* to delete a quarantine: the new master has the replication id that it was sealed with */
	same_id,         /* and the former master shows the new one's replication id */
	same_id2,        /* and both show the same master_replid2 */
	former_kept,     /* and the former master has the sealed count of evictions */
	heir_kept,       /* and the new master has evicted nothing */
	clock_behind,    /* and the new master's clock is not ahead */
	others_followed, /* and no other server of the shard has a history of its own */
	others_stayed    /* and none of them has restarted within a quarantine */
};

#ifndef EVENTS
#define EVENTS 0 /* how many of the following faults may happen */
#endif
#define RESTART 1
#define EVICTION 2
#define BACKUP 4
#define SNAPSHOT 8 /* without it, servers restart from the data that they began with */
#define BY_HAND 16 /* a replica is promoted without a failover */
#define OVERFLOW 32 /* a replica copies everything, though it could have continued */
#define LATE 64     /* the write of an inquiry is late */
#ifndef FAULTS
#define FAULTS 127
#endif
#ifndef FAULTY
#define FAULTY 7 /* the servers that they happen to, a bit each; any server may have OVERFLOW and LATE */
#endif
#define may(fault) (((FAULTS) & fault) && events + (fault == SNAPSHOT) < EVENTS) /* a snapshot needs a restart */
#ifndef FAST
#define FAST 3 /* the server whose clock is a tick ahead; 3 is none */
#endif
#define ahead(i) ((i) == FAST -> 1 : 0)
#ifndef PREDECESSOR
#define PREDECESSOR 0 /* 1: a holder renews in quarantine on the word of its own old master, too */
#endif
#define EARLY 1  /* the name may move before the failover's quarantine is over */
#define RESETS 2 /* sentinels may be reset, and may get no INFO */
#ifndef MOVES
#define MOVES 0 /* a sum of those two. Server 2 is then the twin. For Sentinel and ROUTE=1 */
#endif

/* -DBREAK=name drops an assumption. */
#define BACKLOG_LASTS 1   /* a promoted server keeps its backlog for a quarantine */
#define EPOCHS_RISE 2     /* sentinels that forgot their epochs do not fail over within a quarantine */
#define SHARD_KNOWN 3     /* a deposed master stays in its shard for a quarantine */
#define NO_WAY_BACK 4     /* an address leads on to a replica, and not to a master that ran on */
#define HEIR_FOLLOWED 5   /* that replica has synchronized with the last master */
#define NO_SECOND_START 6 /* a master that fell back to older data is not promoted while clients still use it */
#define NO_SECOND_HEIR 7  /* a replaced master is not promoted by hand while clients still use it */
#define NONE_UNSEEN 8     /* a holder sees every master */
#define NAME_STAYS 9      /* a name does not lead back to a process that has run on */
#define NO_QUICK_RESET 10 /* a sentinel that has followed the name is not reset while clients still use the old process */
#define NO_EARLY_TWIN 11  /* the name does not move to a replica that is promoted by hand just after a failover */
#ifndef BREAK
#define BREAK 0
#endif
#define assumed(assumption) (BREAK != assumption)

/* -DREACH=name claims instead that no lease sees that pause cut, so a counterexample shows that one does. */
#define CALM 1
#define RENAMED 2
#define STOOD_DOWN 3
#define HANDED_OVER 4
#define SPARED 5
#define WHILE_BLANK 6 /* HANDED_OVER, before any sentinel shows a run id */
#define TWIN_VOTES 7
#ifndef REACH
#define REACH 0
#endif
bool broken;
#define SAFE !broken
#define took(cut) broken = (REACH != 0 && REACH == cut && backed > 0)

/* Offsets are not counted. short1: the writer of id has written more than this server has; short2: so for id2. */
typedef Server {
	unsigned replica : 1 = 1; unsigned restarts : 2; unsigned evicted : 2; unsigned id2 : 4; unsigned short2 : 1;
	unsigned hasRead : 1 = 1;  /* this process has read from a master */
	unsigned backlog : 3;      /* ticks for which it keeps the backlog of its promotion */
	unsigned young : 3;        /* ticks until it has been up for a quarantine */
	unsigned followed : 1 = 1; /* it has synchronized with the master to which an address leads */
	unsigned fellBack : 1;     /* it has gone back to older data, while clients use it */
	unsigned since : 2;        /* under Sentinel, the epoch in which it last became a master */

	/* The rest is data, which replicas and snapshots copy. */
	unsigned id : 4 = 1; unsigned short1 : 1;
	unsigned key : 3;  /* the date at which the lease's key expires, in ticks from now */
	unsigned left : 3; /* of the quarantine */
	unsigned sealId : 4 = 1; unsigned sealEvicted : 2; unsigned sealTerm : 2;
	unsigned originRun : 4 = 1; unsigned originId : 4 = 1; unsigned calm : 1;
	unsigned former : 4; unsigned formerEvicted : 2; unsigned formerTerm : 2
};
#define DISK 3
Server n[4];
#define runOf(i) (1 + (i) + 3 * n[i].restarts)
#define serverOf(runId) (((runId) + 2) % 3)

byte ids = 1, events;
byte owed[4];                     /* by epoch, under Sentinel: what is left of a long quarantine that began with it */
byte backed, backedIn, backedBy;  /* ticks for which the vote backs the lease; the epoch and process that last did */
byte cut, cutOn;                  /* the write of an inquiry that is on its way */
byte length;     /* of the quarantine that this step begins */
byte s, e, a, b; /* this step's server, its client's epoch, and two other servers; 0 between steps */

/* What a sentinel shows as the master's run id: that of server NAMED or TWIN, or none. */
#define BLANK 0 /* since a failover or a reset, for less than a quarantine */
#define NAMED 1
#define TWIN 2
#define BLIND 3 /* for longer, since it gets no INFO */
byte shows[3];
bool linked[3];       /* by sentinel: it is blank, and its connection leads to the twin */
bool hasTwin, moved;  /* the twin runs; the name leads to it */
bool ghost;           /* a sentinel that was replaced runs on, and shows the old process to clients that stay with it */
bool twinWatched;     /* a majority has shown the twin */
byte usable[3];       /* by server: for how many ticks clients of the last epoch may still use it */
byte owedTwin;        /* what is left of a long quarantine that began with twinWatched */

inline tick() {
	printf("a tick passes\n");
	countDown(usable[NAMED]); countDown(usable[TWIN]); countDown(owedTwin);
	countDown(backed);
	for (k : 0 .. 3) { countDown(n[k].key); countDown(n[k].left); countDown(n[k].backlog); countDown(n[k].young); countDown(goesOn[k]); countDown(owed[k]) }
}

#define LONG (TTL + (has(lag) -> LAG : 0))

/* Replication. */

inline copy(to, from) {
	n[to].id = n[from].id; n[to].short1 = n[from].short1; n[to].key = n[from].key; n[to].left = n[from].left;
	n[to].sealId = n[from].sealId; n[to].sealEvicted = n[from].sealEvicted; n[to].sealTerm = n[from].sealTerm;
	n[to].originRun = n[from].originRun; n[to].originId = n[from].originId; n[to].calm = n[from].calm;
	n[to].former = n[from].former; n[to].formerEvicted = n[from].formerEvicted; n[to].formerTerm = n[from].formerTerm
}

inline wrote() {
	for (k : 0 .. 3) {
		n[k].short1 = n[k].short1 || k != s && n[k].id == n[s].id;
		n[k].short2 = n[k].short2 || n[k].id2 == n[s].id
	}
}

inline drawId() { ids++; n[s].id = ids; n[s].short1 = 0 }
inline shiftId() { n[s].id2 = n[s].id; n[s].short2 = n[s].short1 }
inline clearId2() { n[s].id2 = 0; n[s].short2 = 0 }

inline promote() {
	shiftId(); drawId(); n[s].replica = 0; n[s].since = epoch;
	n[s].backlog = (((FAULTS) & BACKUP) && assumed(BACKLOG_LASTS) -> TTL + LAG : 0)
}

#define lastLed(i) (epoch >= 3 && master(3) == i -> 4 : (epoch >= 2 && master(2) == i -> 3 : (epoch >= 1 && master(1) == i -> 2 : (i == 0))))
#define matters(i) (KIND == CLUSTER || i < 2 || leadsLater(i) || ledSince(i, 0) || may(BY_HAND))
#define replicates (MOVES == 0 || ((MOVES) & EARLY) && !hasTwin) /* which keeps the searches with a twin small */
#define follows (replicates && n[s].replica && matters(s) && (KIND != CLUSTER || lastLed(a) > lastLed(s) || !assumed(SHARD_KNOWN)))
/* Of two that are short, either may have more. */
#define mayContinue (n[s].id == n[a].id || n[s].id == n[a].id2 && (n[s].short1 || !n[a].short2))

inline sync(partial) {
	n[s].fellBack = n[s].fellBack || n[a].id < n[s].id || lastLed(a) > 0 && lastLed(a) < lastLed(s);
	if
	:: partial -> printf("server %d catches up with server %d\n", s, a); if :: n[s].id != n[a].id -> shiftId() :: else fi
	:: else -> printf("server %d copies server %d in full\n", s, a); clearId2()
	fi;
	copy(s, a); n[s].hasRead = 1; n[s].followed = (KIND != ADDRESS || a == master(epoch))
}

/* What happens to servers. */

#define mayPromote(i) (!n[i].replica || !n[i].fellBack || !assumed(NO_SECOND_START))
#define mayPromoteByHand (KIND != CLUSTER && mayPromote(s) && (s == master(epoch) || !isUsed(s) || !assumed(NO_SECOND_HEIR)))
#define mayLead(i) (KIND == SENTINEL && mayPromote(i) || KIND == CLUSTER && n[i].replica || KIND == ADDRESS && \
	(n[i].replica -> n[i].followed || !assumed(HEIR_FOLLOWED) : !assumed(NO_WAY_BACK)))

inline failOver() {
	s = master(epoch + 1);
	printf("failover to server %d\n", s);
	endEpoch();
	owed[epoch] = (KIND == SENTINEL && has(since_named) -> LONG : 0);
	if :: n[s].replica -> promote() :: else fi;
	for (k : 0 .. 2) { n[k].followed = (KIND != ADDRESS) }
}

inline standDown() { printf("server %d becomes a replica\n", a); n[a].replica = 1; n[a].backlog = 0 }
inline promoteByHand() { printf("server %d is promoted by hand\n", s); events++; promote() }
inline backUp() { printf("server %d gets a first replica, or frees its backlog\n", s); events++; drawId(); clearId2() }
inline save() { printf("server %d saves a snapshot\n", s); events++; copy(DISK, s) }

inline evict() {
	printf("server %d evicts\n", s);
	events++; n[s].evicted++; n[s].key = 0;
	if :: !n[s].replica -> wrote() :: else fi
}

inline restart(asReplica, withId) {
	events++; copy(s, DISK); clearId2(); n[s].since = epoch;
	n[s].young = (KIND == CLUSTER -> TTL + LAG : 0); n[s].fellBack = 1; n[s].restarts++; n[s].hasRead = 0; n[s].evicted = 0; n[s].backlog = 0; n[s].replica = asReplica; n[s].followed = (KIND != ADDRESS);
	if
	:: asReplica -> printf("server %d restarts from the snapshot, as a replica\n", s)
	:: else -> printf("server %d restarts from the snapshot, as a master\n", s); if :: withId -> shiftId() :: else fi; drawId()
	fi;
	if :: cutOn == s -> cut = 0; cutOn = 0 :: else fi
}

/* The name that moves (internal/core/sentinel/process.go and trust/watched.go). A lookup is one step here, may miss any one
 * sentinel, and is trusted for as long as an epoch. Clients reach either process at any time, by old and new connections. */

#define isTwin (MOVES && s == TWIN)
#define probed(p) (p == (moved -> TWIN : NAMED) || p == NAMED && usable[NAMED] > 0 && !has(blind_no_memory))
#define showsRun(i, p) (shows[i] == p || shows[i] == BLIND && (probed(p) || !has(blind_asks_name)))
#define showing(p) (showsRun(0, p) + showsRun(1, p) + showsRun(2, p) + (ghost && p == NAMED))
#define blanks ((shows[0] == BLANK) + (shows[1] == BLANK) + (shows[2] == BLANK))
#define watched(p) (showing(p) >= (has(shown_by_most) -> 2 : 1))
#define isHeir(p) (n[p].hasRead && n[p].sealId != 0 && n[p].sealTerm < epoch)
#define wasLeft(p) (twinWatched && usable[p] == 0 && has(blank_no_return))
#define tolerated(p) (showing(p) + blanks >= 2 && (n[p].sealId == n[p].id || isHeir(p) || !has(blank_no_seal)) && !wasLeft(p))
#define admitted(p) (watched(p) || tolerated(p) || !has(same_process))
#define mayUse (e < FAILOVERS || usable[s] > 0)
#define isSettled (!lasts(0) && watched(NAMED) && n[NAMED].sealTerm == epoch && (!PREDECESSOR || backedIn == epoch))
#define mayReset (!showsRun(a, TWIN) || usable[NAMED] == 0 || !assumed(NO_QUICK_RESET))

inline lookUp() {
	if :: !twinWatched -> owedTwin = (has(since_watched) -> LONG : 0); twinWatched = hasTwin && watched(TWIN) :: else fi;
	if :: admitted(NAMED) -> usable[NAMED] = LAG + 1 :: else fi;
	if :: hasTwin && admitted(TWIN) -> usable[TWIN] = LAG + 1 :: else fi
}

inline moveName(withData, byHand) {
	s = TWIN; hasTwin = 1; moved = 1;
	printf("the name of server 1 moves to server 2; with a copy of the data: %d; promoted by hand: %d\n", withData, byHand);
	if :: withData -> copy(TWIN, NAMED) :: else fi;
	promote(); n[s].hasRead = byHand
}

/* A sentinel that takes no such step has kept its connection, or shows a stale run id. */
inline readInfo(ofTwin) { shows[a] = (ofTwin -> TWIN : NAMED); linked[a] = 0; printf("a sentinel shows server %d\n", shows[a]) }
/* The time until clients have left the old sentinel is a part of LAG. */
inline replaceSentinel() { printf("a sentinel's name moves too\n"); shows[a] = TWIN; ghost = !has(redials) }
inline reset() { printf("a sentinel is reset\n"); shows[a] = BLANK; linked[a] = moved }
inline goBlind() { printf("a sentinel gets no INFO\n"); shows[a] = BLIND; linked[a] = 0 }

/* Seals (internal/core/trust/readseal.go and origin.go). An address has no terms, and only slot.pml needs a Cluster's.
 * Behind an address, a client names a former master only if that is the server which it knew before, or if it knew none.
 * Any client may be a new one that knew none, so the model does without that condition. */

#define sameProcess ((n[s].originRun == runOf(s) || !has(same_run) && n[s].originRun != 0) && (n[s].id2 == 0 || !has(never_replica)))
#define rightId (n[s].sealId == n[s].id || sameProcess)
#define rightTerm (KIND != SENTINEL || n[s].sealTerm >= e || !has(term))
#define sealed (rightId && rightTerm && n[s].sealEvicted == n[s].evicted)
#define votes (sealed && n[s].left == 0)
#define isCalm ((rightId && rightTerm || !has(only_evicted)) && (n[s].calm || n[s].left == 0 || !has(calm_before)))
#define knowsFormer (n[s].originRun != 0 && (n[s].id2 == n[s].originId || !has(from_origin)) && (n[s].hasRead || !has(was_replica)) && \
	(n[s].left == 0 || !has(past_quarantine)) && \
	(KIND != SENTINEL || e == n[s].sealTerm + 1 || !has(next_epoch) || !assumed(EPOCHS_RISE) && e > n[s].sealTerm))

inline clearFormer() { n[s].former = 0; n[s].formerEvicted = 0; n[s].formerTerm = 0 }

inline writeSeal(ticks) {
	n[s].left = max(n[s].left, ticks);
	n[s].sealEvicted = n[s].evicted; n[s].sealTerm = (KIND == ADDRESS -> 0 : e);
	if :: cutOn == s && has(conditional) -> cut = 0; cutOn = 0 :: else fi;
	wrote()
}

/* internal/core/trust/spared.go. The model leaves out the limit by the uptime, which only lengthens a quarantine. */
#define neverVoted ((n[s].hasRead || !has(heir_promoted)) && n[s].originRun != 0 && n[s].id2 == n[s].originId && \
	n[s].sealTerm < e && n[s].left == 0 && (n[s].evicted == 0 || !has(heir_whole)))
#define unwatched (isTwin && !isHeir(s) -> owedTwin : 0)
#define needed (KIND != SENTINEL || e < n[s].since && has(named_anew) -> LONG : max(max(owed[e], unwatched), (neverVoted || !has(own_loss) -> 0 : TTL)))

inline seal() {
	a = isCalm; b = !a && knowsFormer; length = (a -> TTL : needed);
	took((!a && length < LONG -> SPARED : 0));
	clearFormer();
	if
	:: a -> printf("a client of epoch %d seals server %d, with the short quarantine\n", e, s); took(CALM)
	:: b ->
		printf("a client of epoch %d seals server %d, with server %d as the former master\n", e, s, serverOf(n[s].originRun));
		n[s].former = n[s].originRun; n[s].formerEvicted = n[s].sealEvicted; n[s].formerTerm = n[s].sealTerm
	:: else -> printf("a client of epoch %d seals server %d\n", e, s)
	fi;
	if :: !sameProcess -> n[s].sealId = n[s].id :: else fi;
	n[s].calm = a; n[s].originRun = runOf(s); n[s].originId = n[s].id;
	writeSeal(length)
}

inline renewOrigin() {
	printf("a client renews the origin on server %d\n", s);
	took((n[s].sealId != n[s].id -> RENAMED : 0));
	n[s].originRun = runOf(s); n[s].originId = n[s].id; wrote()
}

/* The inquiry (internal/core/trust/inquiry.go): s is the new master, a the former one, and b the third server. */

#define ledSince(i, t) (master(t) == i || t < 1 && epoch >= 1 && master(1) == i || t < 2 && epoch >= 2 && master(2) == i || epoch >= 3 && master(3) == i)
#define asksThird (KIND == CLUSTER && assumed(SHARD_KNOWN) && (n[b].replica || ledSince(b, n[s].formerTerm)))
#define retired ((runOf(a) == n[s].former || !has(former_run)) && (n[a].replica || !has(stood_down)) && \
	(!asksThird || n[b].replica || !has(others_down)))
#define thirdFollowed ((n[b].id == n[s].id2 || n[b].id == n[s].id && n[b].id2 == n[s].id2 || !has(others_followed)) && \
	(n[b].young == 0 || !has(others_stayed)))
#define lostNothing ((n[s].id == n[s].originId || !has(heir_unchanged)) && \
	(n[a].id == n[s].id || !has(same_id)) && (n[a].id2 == n[s].id2 || !has(same_id2)) && \
	(n[a].evicted == n[s].formerEvicted || !has(former_kept)) && (n[s].sealEvicted == 0 || !has(heir_kept)) && \
	(ahead(s) <= ahead(a) || !has(clock_behind)) && (!asksThird || thirdFollowed))
#define inquires (cut == 0 && n[s].former != 0 && n[s].originRun == runOf(s) && a != s && retired && (!n[s].calm || lostNothing))

inline inquire() {
	cutOn = s;
	if
	:: lostNothing -> printf("an inquiry finds that server %d has all that server %d wrote\n", s, a); cut = HANDED_OVER
	:: else -> printf("an inquiry on server %d finds that server %d has stood down\n", s, a); cut = STOOD_DOWN
	fi
}

inline cutQuarantine() {
	s = cutOn; took((n[s].left > TTL -> (MOVES && blanks == 3 && cut == HANDED_OVER -> WHILE_BLANK : cut) : 0));
	if
	:: cut == HANDED_OVER || !has(leases_expire) -> printf("the quarantine of server %d is deleted\n", s); n[s].left = 0; clearFormer()
	:: else -> printf("the quarantine of server %d is shortened\n", s); n[s].left = (n[s].left > TTL -> TTL : n[s].left)
	fi;
	n[s].calm = 1; wrote(); cut = 0; cutOn = 0
}

/* The lease, and its rival. */

/* internal/core/trust/predecessor.go */
#define predecessorRetired (PREDECESSOR && e > backedIn && runOf(master(backedIn)) == backedBy && n[master(backedIn)].replica && \
	(e == backedIn + 1 || !assumed(NONE_UNSEEN)) && (!isTwin || n[s].hasRead || !has(only_for_heir)))
/* confirm.pml has how a holder knows that its backing outlasts the earlier epochs. */
#define outlasted(i) (e <= i || goesOn[i] <= backed)
#define outlastsNamed (!isTwin || twinWatched && usable[NAMED] <= backed || !has(watched_renewal))
#define outlasts (KIND == SENTINEL && outlastsNamed && (e >= n[s].since || !has(named_since)) && outlasted(0) && outlasted(1) && outlasted(2))
#define renews (backed > 0 && (isCalm || outlasts || predecessorRetired || !has(calm_renewal)))

inline hold() {
	printf("server %d grants or renews the lease, for a client of epoch %d\n", s, e);
	n[s].key = max(n[s].key, TTL + ahead(s)); backed = TTL; wrote();
	took((isTwin && votes -> TWIN_VOTES : 0));
	if :: PREDECESSOR && (votes || isCalm) -> backedIn = e; backedBy = runOf(s) :: else fi
}

inline grantRival() { printf("server %d grants the lock to a rival of epoch %d\n", s, e); broken = (REACH == 0) }

#define inUse(i) (lasts(i) && !n[master(i)].replica)
#define isUsed(i) (hasTwin && i == TWIN || lasts(0) && i == 0 || lasts(1) && i == master(1) || lasts(2) && i == master(2) || lasts(3) && i == master(3))
#define usedBefore(i, t) (t < n[i].since && lasts(t) && master(t) == i)
#define leadsLater(i) (epoch < 1 && master(1) == i || epoch < 2 && FAILOVERS >= 2 && master(2) == i || epoch < 3 && FAILOVERS == 3 && master(3) == i)

/* What nobody will read is erased, so that it adds no states. So is the key of a server that lags, which only helps the rival. */
inline tidy() {
	for (k : 0 .. 2) {
		if
		:: (n[k].replica || epoch == FAILOVERS && !isUsed(k)) && !leadsLater(k) && !may(BY_HAND) && !may(SNAPSHOT) ->
			n[k].key = 0; n[k].left = 0; n[k].sealId = 0; n[k].sealEvicted = 0; n[k].sealTerm = 0; n[k].originRun = 0; n[k].originId = 0;
			n[k].hasRead = 0; n[k].followed = 0
		:: else
		fi;
		if :: KIND != SENTINEL || n[k].replica || !usedBefore(k, 0) && !usedBefore(k, 1) && !usedBefore(k, 2) -> n[k].since = 0 :: else fi;
		if :: !may(BACKUP) -> n[k].backlog = 0 :: else fi;
		if :: !isUsed(k) || !leadsLater(k) && !may(BY_HAND) -> n[k].fellBack = 0 :: else fi;
		if :: epoch == FAILOVERS && k == master(epoch) -> n[k].young = 0 :: else fi;
		if :: n[k].short1 -> n[k].key = 0 :: else fi;
		if :: k < epoch && n[master(k)].replica && !leadsLater(master(k)) && !may(BY_HAND) && !may(RESTART) -> goesOn[k] = 0 :: else fi;
		if :: n[k].left == 0 -> n[k].calm = 0; n[k].former = 0; n[k].formerEvicted = 0; n[k].formerTerm = 0 :: else fi
	}
	for (k : 0 .. 3) { if :: !lasts(k) -> owed[k] = 0 :: else fi }
#if MOVES
	if :: epoch == FAILOVERS -> lookUp() :: else fi;
	/* The sentinels are alike, so they are kept in order. */
	for (k : 0 .. 2) {
		a = k % 2;
		if
		:: 2 * shows[a] + linked[a] > 2 * shows[a + 1] + linked[a + 1] ->
			b = shows[a]; shows[a] = shows[a + 1]; shows[a + 1] = b;
			b = linked[a]; linked[a] = linked[a + 1]; linked[a + 1] = b
		:: else
		fi
	}
#endif
	s = 0; e = 0; a = 0; b = 0; length = 0
}

/* One request of a client of epoch e to server s. */
inline serve() {
	if
	:: step(votes || renews, hold())
	:: step(votes && backed > 0 && n[s].key <= ahead(s), grantRival())
	:: step(!sealed, seal())
	:: step(votes && (n[s].originId != n[s].id || n[s].originRun != runOf(s)), renewOrigin())
	:: step(inquires, inquire(); cutQuarantine())
	:: step(inquires && may(LATE), events++; inquire())
	:: else
	fi
}

active proctype world() {
	n[0].replica = 0;
	do
	:: atomic {
		if
		:: skip
		:: step(backed != 1, tick())
		:: step(cut != 0 && !n[cutOn].replica, cutQuarantine())
		:: step(epoch < FAILOVERS && mayLead(master(epoch + 1)), failOver())
#if MOVES
		:: epoch == FAILOVERS && (((MOVES) & EARLY) || n[NAMED].sealTerm == epoch && n[NAMED].left == 0) ->
			if
			:: step(!hasTwin, moveName(0, 0))
			:: step(!hasTwin, moveName(1, 0))
			:: step(!hasTwin && (isSettled || !assumed(NO_EARLY_TWIN)), moveName(1, 1))
			:: step(moved && !assumed(NAME_STAYS), printf("the name leads back to server 1\n"); moved = 0)
			:: if :: skip :: a = 1 :: a = 2 fi;
				if
				:: step(shows[a] == BLANK, readInfo(linked[a]))
				:: step(true, readInfo(moved))
				:: step(moved && shows[a] == NAMED, replaceSentinel())
				:: step(((MOVES) & RESETS) && mayReset, reset())
				:: step(((MOVES) & RESETS) && shows[a] == BLANK, goBlind())
				fi
			fi
#endif
		:: events < EVENTS ->
			if :: FAULTY & 1 :: FAULTY & 2 -> s = 1 :: FAULTY & 4 -> s = 2 fi;
			if
			:: step(may(BY_HAND) && n[s].replica && mayPromoteByHand, promoteByHand())
			:: step(may(BACKUP) && !n[s].replica && n[s].backlog == 0, backUp())
			:: step(may(SNAPSHOT), save())
			:: step(may(EVICTION), evict())
			:: may(RESTART) -> if :: a = 1 :: b = 1 :: skip fi; step(true, restart(a, b))
			:: else
			fi
		:: if :: !n[0].replica :: !n[1].replica -> a = 1 :: !n[2].replica -> a = 2 fi;
			if
			:: step(MOVES == 0 || a == 0 && replicates, standDown())
			:: if :: s = (a + 1) % 3 :: s = (a + 2) % 3 fi;
				if
				:: step(follows && mayContinue, sync(true))
				:: step(follows && (!mayContinue || may(OVERFLOW)), events = events + mayContinue; sync(false))
				:: else
				fi
			fi
		:: if :: inUse(0) :: inUse(1) -> e = 1 :: inUse(2) -> e = 2 :: inUse(3) -> e = 3 :: hasTwin && !n[TWIN].replica -> e = epoch; s = TWIN fi;
			d_step { s = (isTwin -> TWIN : master(e)); a = serverOf(n[s].former); b = (6 - s - a) % 3 }
#if MOVES
			if
			:: mayUse -> serve()
			:: step(!mayUse && backed > 0 && n[s].key > 0 && !has(copy_renews_not), hold())
			:: else
			fi
#else
			serve()
#endif
		fi;
		d_step { tidy() }
	}
	od
}
