/* How the clients of an address share their probes, in a record on its server (internal/core/trust/shared.go).
 *
 * A prober takes a turn, dials, and reports the turn's stamp. The reader dates the reported turn by its anchor, which is an
 * earlier read. It also probes by itself. Its own turns would be those of one more prober.
 *
 * The first claim is what confirm.pml assumes of a confirmation: when a vote counts, a new connection to the reader's address
 * that began at most CONFIRM ago has reached that process, and has passed the checks. The second is that the old master
 * gives no vote later than LAG after the move. It assumes that the address leads nobody there later than CONFIRM after the
 * move. If it does lead the probers there (STALE), the reader stays for at most OWN ticks more. With PROMOTES it stays no longer
 * than LAG even then, if a check has shown it the replica, and the fleet is so small that DOUBT is 0. The reader never forgets a
 * missing replica.
 *
 * Requests take any time. A late reply is the same as a client that pauses, since all dates come from requests. A prober may
 * die, and a record may be lost, at any time. Server 1 may have any older copy of the record, as a promoted replica or a
 * restored server does. A probe reaches its server as it begins, since the assumption speaks of its start. Each series has
 * a new id, both servers have one clock, and no clock drifts. A check is dated when it runs, which is no earlier than its request.
 *
 * Left out: the records under other keys, and the silence of a replica (confirm.pml).
 * These rules are left out because neither claim needs them: the pause between two turns, that a report never lowers the
 * record, and when the anchor is replaced. Unlike the library's, the anchor outlives its connection. */

#include "common.pml"

mtype = {
	none,
	turn_first,    /* a prober dials only after it has got its turn */
	turn_stamp,    /* a report has the time of its turn, and not that of its arrival */
	only_passed,   /* a probe that has failed is not reported */
	only_reached,  /* and neither is one that has reached another process */
	per_address,   /* each address of a server has its own record */
	names_process, /* a record of another process begins a new series */
	future_turn,   /* and so does a turn that is later than the server's time */
	report_series, /* a report counts only in the series of its turn */
	anchor_series, /* an anchor dates only the turns of its series */
	after_anchor,  /* and only those that are later than the anchor */
	by_anchor,     /* a probe is no newer than the anchor's request, plus the server's time from there to the turn */
	by_age,        /* and no newer than this read's request, less the turn's age by the server's clock */
	own_read,      /* a batch that was sent without a confirmation counts only by its own read */
	own_probes,    /* a turn counts at most as of a limit after the client's own last probe */
	own_result,    /* and only if that probe has reached the same process */
	lost_replica,  /* once a replica is missing, the limit is that probe, or one confirmation after the replica if that is later */
	short_doubt,   /* and the probe gets no such confirmation added, since the client's own name may be late */
	last_heard,    /* and the replica counts as of when its master last heard it, not as of the last check that listed it */
	check_first,   /* and already for the read whose closing check first shows that */
	stays_lost     /* and also after the client's next probe, since the address may move long after the promotion */
};

#ifndef CONFIRM
#define CONFIRM 1 /* for how many more ticks a confirmation is valid: trust.ConfirmationTTL */
#endif
#ifndef PROBERS
#define PROBERS 1
#endif
#ifndef MOVES
#define MOVES 0 /* 1: the address moves to server 1, and server 0 runs on */
#endif
#ifndef BACK
#define BACK 0 /* by how many ticks in all the servers' clock is set back */
#endif
#ifndef FORWARD
#define FORWARD 0 /* and by how many it jumps forward */
#endif
#ifndef COPIES
#define COPIES 0 /* 1: server 1 may get a copy of the record before the move */
#endif
#ifndef EARLY
#define EARLY 1 /* 0: the probers take no turns on server 0 */
#endif
#ifndef RESTORES
#define RESTORES 0 /* 1: server 0 gets that copy back, without a restart */
#endif
#ifndef STALE
#define STALE 0 /* 1: the address leads the probers to server 0 for ever */
#endif
#ifndef OWN
#define OWN 1 /* the ticks between two probes of the reader; they matter only with STALE */
#endif
#ifndef DOUBT
#define DOUBT 0 /* what takes the place of OWN while a replica is missing: 5 ms for each Locker */
#endif
#ifndef NAME_RIGHT
#define NAME_RIGHT 0 /* 1: from the move on, the reader's own probes do not reach server 0 */
#endif
#ifndef PROMOTES
#define PROMOTES 0 /* 1: server 1 is a replica of server 0, and is promoted at any time before the move */
#endif
#ifndef LAG
#define LAG (2 * CONFIRM + (STALE && !PROMOTES) * OWN)
#endif

/* -DBREAK=name drops an assumption of PROMOTES. */
#define REPLICA_SEEN 1 /* a check has shown the replica to the reader */
#ifndef BREAK
#define BREAK 0
#endif
#define assumed(assumption) (BREAK != assumption)
#ifndef REACH
#define REACH 0 /* 1: claims instead that no read confirms a server, so a counterexample shows that one does */
#endif

bool broken;
#define SAFE !broken
#define VALID (CONFIRM + 1)
#define min(x, y) ((x) < (y) -> (x) : (y))

/* A time of the servers' clock is kept as its age by that clock, which is negative for a time in the future. To save states,
 * it is forgotten at the age from which no step of the clock can make it matter again. */
#define NEVER 9
#define backLeft (BACK - setBack)
#define OLD (VALID + backLeft)
#define shift(age, ticks, old) age = ((age) == NEVER || (age) + (ticks) >= (old) -> NEVER : (age) + (ticks))

#define NO_SERIES 0
typedef Record { byte series; bit process; short turn = NEVER; short confirmed = NEVER };
Record record[2]; /* by server */

typedef Prober { byte series; bit server; short stamp = NEVER; bit dialled; bit reports };
Prober prober[PROBERS];
#define me prober[_pid]

/* The reader. */
bit server;      /* of its connection */
bool hasFailed;  /* its last probe */
byte ownAgo;     /* ticks since that probe; counted only with STALE */
bool knowsReplica = PROMOTES && assumed(REPLICA_SEEN);
bool missesReplica;
byte heardAgo;   /* ticks since server 0 heard it, by the last check that listed it */

/* The anchor's lead is the age of its request by the reader's clock, less the age of its time. A tick leaves that as it is. */
byte anchorSeries;
short anchorTime = NEVER, anchorLead;

/* The batch with a read that is under way. */
bool isSent;
bit batchTo;
byte sentAgo;

/* What is so. */
byte proven[2];        /* by server: ticks until the last probe that has reached it and passed is too old */
bool dropped = !assumed(REPLICA_SEEN), moved;
byte sinceMove;
byte setBack, jumped;

#define leadsTo(i) (i == 1 -> moved : sinceMove <= CONFIRM)

/* A promoted replica is dropped at any time, and at the latest when its silence would take the vote away. That silence is
 * counted from the move, which is the worst case. */
#define isListed (!dropped)

inline shiftClock(ticks) {
	for (k : 0 .. 1) { shift(record[k].turn, ticks, backLeft); shift(record[k].confirmed, ticks, OLD) }
	for (k : 0 .. PROBERS - 1) { shift(prober[k].stamp, ticks, OLD) }
	shift(anchorTime, ticks, OLD)
}

inline tick() {
	printf("a tick passes\n");
	shiftClock(1);
	ownAgo = min(ownAgo + STALE, OWN + VALID); heardAgo = min(heardAgo + knowsReplica, CONFIRM + VALID);
	countDown(proven[0]); countDown(proven[1]);
	sentAgo = min(sentAgo + isSent, VALID);
	sinceMove = min(sinceMove + moved, LAG + 1);
	dropped = dropped || PROMOTES && sinceMove > CONFIRM
}

inline stepClock(ticks) {
	shiftClock(ticks);
	if :: anchorSeries != NO_SERIES -> anchorLead = min(anchorLead - (ticks), VALID) :: else fi
}

inline move() { printf("the address moves to server 1\n"); moved = 1 }

/* The record (internal/core/scripts/probes.lua). */

#define isKept(id) (record[0].series == id || record[1].series == id)
#define ENDED 3 /* stands for all series that no record has any more, so that their ids can be used again */

inline endSeries(id) { if :: id != NO_SERIES && !isKept(id) -> id = ENDED :: else fi }

inline write(i, newSeries, newProcess, newTurn, newConfirmed) {
	record[i].series = newSeries; record[i].process = newProcess; record[i].turn = newTurn; record[i].confirmed = newConfirmed;
	endSeries(anchorSeries);
	for (k : 0 .. PROBERS - 1) { endSeries(prober[k].series) }

	/* Such an anchor is as good as none. */
	if :: anchorSeries == ENDED && has(anchor_series) -> anchorSeries = NO_SERIES; anchorTime = NEVER; anchorLead = 0 :: else fi
}

inline lose(i) { write(i, NO_SERIES, 0, NEVER, NEVER) }
inline copy(from, to) { write(to, record[from].series, record[from].process, record[from].turn, record[from].confirmed) }

#define isForeign(i) (record[i].process != i && has(names_process))
#define isFuture(i) (record[i].turn < 0 && has(future_turn))

/* Each call of the script begins with this. */
inline open(i) {
	if
	:: record[i].series == NO_SERIES || isForeign(i) || isFuture(i) ->
		lose(i);
		record[i].series = (record[1 - i].series == 1 -> 2 : 1); record[i].process = i
	:: else
	fi
}

inline stampTurn(i) { record[i].turn = (backLeft > 0 -> 0 : NEVER) }

/* The probers. One that dies takes no further step, or gives way to a new one. */

inline endProber() { me.series = NO_SERIES; me.server = 0; me.stamp = NEVER; me.dialled = 0; me.reports = 0 }

#define mayTake(i) (me.series == NO_SERIES && (i == 0 -> EARLY : moved && !STALE) && (!me.dialled || me.server == i))
inline takeTurn(i) {
	printf("prober %d takes a turn on server %d\n", _pid, i);
	open(i);
	stampTurn(i);
	me.series = record[i].series; me.server = i; me.stamp = 0
}

#define mayDial (!me.dialled && (me.series != NO_SERIES || !has(turn_first)))
inline dial(i) {
	printf("a new connection of prober %d reaches server %d\n", _pid, i);
	proven[i] = VALID;
	me.dialled = 1; me.reports = (i == me.server || !has(only_reached))
}

inline failDial() { printf("the probe of prober %d fails\n", _pid); me.dialled = 1; me.reports = !has(only_passed) }

inline report() {
	printf("the report of prober %d arrives\n", _pid);
	open(me.server);
	if
	:: me.series == record[me.server].series || !has(report_series) ->
		record[me.server].confirmed = min(record[me.server].confirmed, (has(turn_stamp) -> me.stamp : 0))
	:: else
	fi;
	endProber()
}

/* A whole turn of a client whose probe proves nothing to the reader. With its guard, that client has another key. */
inline confirmOtherwise() { open(0); stampTurn(0); record[0].confirmed = 0 }

active [PROBERS] proctype probing() {
	do
	:: step(mayTake(0), takeTurn(0))
	:: step(mayTake(1), takeTurn(1))
	:: step(mayDial && (leadsTo(0) || STALE), dial(0))
	:: step(mayDial && leadsTo(1) && !STALE, dial(1))
	:: step(mayDial && !has(only_passed), failDial()) /* with the guard, the same as a death */
	:: step(me.series != NO_SERIES && me.reports, report())
	:: step(me.series != NO_SERIES, printf("prober %d dies\n", _pid); endProber())
	od
}

/* The reader. */

/* internal/core/trust/replicas.go */
inline checkReplica(i) {
	if
	:: PROMOTES && i == 0 && isListed -> knowsReplica = 1; heardAgo = (has(last_heard) -> sinceMove : 0)
	:: PROMOTES && i == 0 && !isListed -> missesReplica = knowsReplica
	:: else
	fi
}

inline probe(i) {
	printf("a new connection of the reader reaches server %d\n", i);
	proven[i] = VALID;
	server = i; hasFailed = 0; ownAgo = 0;
	checkReplica(i);
	if :: missesReplica && !has(stays_lost) -> knowsReplica = 0; missesReplica = 0; heardAgo = 0 :: else fi
}

inline failProbe() { printf("a probe of the reader fails\n"); hasFailed = 1; ownAgo = 0 }

inline send() { printf("the reader sends a batch with a read to server %d\n", server); isSent = 1; batchTo = server }

#define shown record[batchTo]
#define isOfSeries (anchorSeries == shown.series || anchorSeries != NO_SERIES && !has(anchor_series))
#define isDated (isOfSeries && shown.confirmed != NEVER && (shown.confirmed < anchorTime || !has(after_anchor)))
#define ageByAnchor (shown.confirmed + anchorLead)
#define ageByAge (shown.confirmed + sentAgo)
#define turnAge (!has(by_anchor) -> ageByAge : (!has(by_age) -> ageByAnchor : max(ageByAnchor, ageByAge)))

/* recordLimit */
#define doubtAge min(ownAgo - (has(short_doubt) -> DOUBT : CONFIRM), heardAgo - CONFIRM)
#define limitAge (missesReplica && batchTo == 0 && has(lost_replica) -> max(doubtAge, ownAgo - OWN) : ownAgo - OWN)
#define probeAge (STALE && has(own_probes) -> max(turnAge, limitAge) : turnAge)

#define isOwnResult (server == batchTo && !hasFailed || !has(own_result))
#define confirms (isDated && probeAge < VALID && isOwnResult)

/* The claims, for votes of the batch's server that count now and for ticks - 1 more ticks. */
#define isUnfounded(ticks) (proven[batchTo] < (ticks) || batchTo == 0 && moved && sinceMove + (ticks) - 1 > LAG)

/* Any read may become the anchor. */
inline answer(anchors) {
	open(batchTo);
	if :: has(check_first) -> checkReplica(batchTo) :: else fi;
	if
	:: confirms ->
		printf("the read confirms server %d, by a probe that it takes for %d ticks old\n", batchTo, probeAge);
		broken = isUnfounded(min(VALID - probeAge, VALID)) || REACH
	:: !confirms && server != batchTo && proven[server] > 0 && !has(own_read) ->
		printf("the batch counts on server %d by the confirmation of server %d\n", batchTo, server);
		broken = isUnfounded(1)
	:: else -> printf("the read confirms nothing\n")
	fi;
	checkReplica(batchTo);
	if :: anchors -> anchorSeries = shown.series; anchorTime = 0; anchorLead = sentAgo :: else fi;
	isSent = 0; batchTo = 0; sentAgo = 0
}

active proctype reader() {
	do
	:: step(leadsTo(0) && !(moved && NAME_RIGHT), probe(0))
	:: step(leadsTo(1), probe(1))
	:: step(STALE, failProbe()) /* elsewhere it only takes confirmations away */
	:: step(!isSent, send())
	:: step(isSent, answer(false))
	:: step(isSent, answer(true))
	od
}

active proctype world() {
	do
	:: step(true, tick())
	:: step(setBack < BACK, printf("the clock is set back by a tick\n"); setBack++; stepClock(-1))
	:: step(jumped < FORWARD, printf("the clock jumps forward by a tick\n"); jumped++; stepClock(1))
	:: step(true, printf("server 0 loses the record\n"); lose(0))
	:: step(moved, printf("server 1 loses the record\n"); lose(1))
	:: step(COPIES && !moved, printf("the record is copied to server 1\n"); copy(0, 1))
	:: step(RESTORES, printf("server 0 gets that copy back\n"); copy(1, 0))
	:: step(PROMOTES && isListed, printf("server 0 drops its replica\n"); dropped = 1)
	:: step(MOVES && !moved, move())
	:: step(!has(per_address), printf("a client of a fixed address confirms server 0\n"); confirmOtherwise())
	od
}
