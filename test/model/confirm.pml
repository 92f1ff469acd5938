/* How clients confirm a vote's master: by the sentinels, or by a new connection to its address.
 *
 * The first claim is what failover.pml assumes: clients use an epoch only while it lasts (route.pml). Under Sentinel an
 * epoch ends when a lookup first names a later one. Until then no client touches the promoted server, which is a lagging
 * replica to failover.pml. The second claim is the lemma: no rival is granted the lock while the vote backs the holder.
 * A search that drops a guard or an assumption has only the second, so its counterexample ends with two holders.
 *
 * An old master runs on, and its successor lacks the key. A lookup takes any time. A client that is idle takes no step,
 * and a partition is a sentinel that learns nothing or is not asked. Any one sentinel may fail over, as SENTINEL FAILOVER
 * does without an election. Sentinels do not forget their epochs, and clocks do not drift. */

#define CONFIRM 1 /* for how many more ticks a confirmation is valid: trust.ConfirmationTTL */
#define LAG (2 * CONFIRM)
#include "common.pml"
#include "route.pml"

mtype = {
	none,
	expires,         /* a confirmation expires, also that of an idle client */
	from_start,      /* and it is dated by the start of its lookup */
	majority,        /* one sentinel's word is not enough */
	peers,           /* a group has the sentinels that its sentinels list, not only those heard on the master */
	quorum,          /* a sentinel that knows fewer sentinels than its quorum does not count */
	outlasts,        /* a renewal in quarantine counts if the backing outlasts all confirmations of earlier masters */
	from_end,        /* and those may be as late as the end of the lookup that first named this master */
	at_reply,        /* and a confirmation has to be valid when the reply arrives */
	only_sentinel,   /* and sentinels have named the master, since an address may still lead others to the old one */
	silent_replica,  /* an endpoint's master with a silent replica is not confirmed */
	despite_setting, /* and min-replicas-to-write makes no exception */
	mute_no_proof,   /* reaching another master that refuses writes does not confirm an endpoint's server */
	mute_no_heir,    /* and does not make its seal stale */
	follows_probe,   /* an undeclared server loses its vote when a probe reaches another master */
	mute_successor,  /* and also if that refuses writes, provided that it was promoted in this server's place */
	had_replicas,    /* an undeclared server needs confirmations if it has or had replicas */
	was_promoted,    /* and if it was promoted */
	first_replica,   /* and already for the batch whose check first shows that */
	led_back         /* a client that is led back to a server does not count it for a quarantine */
};

#ifndef QUORUM
#define QUORUM 2
#endif
#ifndef STRAYS
#define STRAYS 0 /* sentinels beside the group's three, which know only each other and name the empty server 2 to the rival */
#endif
#ifndef SETTING
#define SETTING 0 /* 1: min-replicas-to-write. A master without a good replica is mute: it refuses writes */
#endif
#ifndef DELAYS
#define DELAYS 0 /* 1: a batch to an undeclared server may take any time */
#endif
#ifndef OVERLAP
#define OVERLAP 1 /* 0: only one client at a time asks the sentinels */
#endif
#define ALONE 1
#define WITH_REPLICA 2
#ifndef CUT
#define CUT 0 /* how server 0 is cut off at the failover, together with clients whose address still leads to it */
#endif

/* -DBREAK=name drops an assumption. */
#define NO_STRAY_QUORUM 1 /* stray sentinels are fewer than their quorum, or their master is mute */
#define NONE_TWO_BEHIND 2 /* when a master returns, no sentinel or lookup still names it from before it was replaced */
#define NOT_CUT_OFF 3     /* no client of an undeclared address is cut off with an old master that accepts writes */
#define PROBES_ARRIVE 4   /* once an undeclared address has moved, probes reach a master in time */
#define NOT_EMPTY 5       /* an undeclared address moves only to a promoted replica */
#define ALL_SAW_HEIR 6    /* an address leads back to a master that accepts writes only if all clients have left it */
#ifndef BREAK
#define BREAK 0
#endif
#define assumed(assumption) (BREAK != assumption)
#ifndef REACH
#define REACH 0 /* 1: claims instead that no lease lives through a quarantine, so a counterexample shows that one does */
#endif

bool broken;
#define SAFE !broken
#define VALID (CONFIRM + 1)
#define LONG (TTL + LAG)

typedef Server {
	unsigned left : 3; /* of the quarantine */
	unsigned key : 2; unsigned mute : 1; unsigned replica : 1
};
Server n[3];
byte term[3] = { 1, 0, 0 }; /* by server: one more than the epoch of its seal; 0 without a valid seal */

typedef Client {
	unsigned server : 2; unsigned under : 2; /* the master that it uses, and its epoch */
	unsigned valid : 2;   /* ticks until the confirmation expires */
	unsigned others : 2;  /* ticks until all confirmations of earlier masters have expired */
	unsigned shuns : 3;   /* ticks until it counts a server to which it was led back */
	unsigned wary : 1;    /* it knows that its undeclared server needs confirmations */

	/* The lookup under way. Answers that name another server than the first one did are left out: they only add to the group. */
	unsigned answers : 2; unsigned first : 3; unsigned found : 2; unsigned foundUnder : 2;
	unsigned fresh : 2 /* what would be left of its confirmation */
};
#define HOLDER 0
#define RIVAL 1
Client client[2];
#define me client[c]
#define my n[me.server]

byte failovers;
byte knows[3];               /* by sentinel: the latest failover that it has learnt of */
byte moving;                 /* ticks for which the address may still lead to the last master, and that hears its replica */
bool replicated;             /* server 0 has or had a replica */
byte backed;                 /* ticks for which the vote backs the holder */
byte late, lateOf, lateTo;   /* a batch on its way: what is left of the lease that it asks for, its client and its server */
#define c (_pid % 2) /* this step's client */
#define s (_pid / 2) /* and the sentinel or server that it reaches */

inline tick() {
	printf("a tick passes\n");
	broken = REACH && backed > 0 && n[1].left == 1 && n[1].key > 0;
	countDown(backed); countDown(moving); countDown(late);
	for (k : 0 .. 2) { countDown(n[k].key); countDown(n[k].left); countDown(goesOn[k]) }
	for (k : 0 .. 1) {
		if :: has(expires) -> countDown(client[k].valid) :: else fi;
		countDown(client[k].others); countDown(client[k].shuns); countDown(client[k].fresh)
	}
	if :: late == 0 -> lateOf = 0; lateTo = 0 :: else fi;
	if :: SETTING && CUT == ALONE && !lasts(0) -> n[0].mute = 1 :: else fi
}

/* Lookups (internal/core/trust/failover.go). */

#define reckons (KIND == SENTINEL || !has(only_sentinel))

inline endLookup() { me.answers = 0; me.first = 0; me.found = 0; me.foundUnder = 0; me.fresh = 0 }

inline confirm() {
	printf("client %d takes server %d as confirmed\n", c, me.found);
	if
	:: reckons && c == HOLDER && (me.found != me.server || me.foundUnder != me.under) -> me.others = (has(from_end) -> VALID : me.fresh)
	:: else
	fi;
	if :: KIND == UNDECLARED && me.found < me.server && has(led_back) -> me.shuns = LONG :: me.found > me.server -> me.shuns = 0 :: else fi;
	me.server = me.found; me.under = me.foundUnder; me.valid = (has(from_start) -> me.fresh : VALID);
	do :: epoch < me.under -> endEpoch() :: else -> break od;
	endLookup()
}

/* Sentinels (internal/core/sentinel/view.go). A client starts from one of them: a Service's, or one heard on the master. */

#define STRAY 2
#define epochAt(i) (i < 3 -> knows[i] : 0)
#define namedBy(i) (i < 3 -> master(knows[i]) : STRAY)
#define listed (has(peers) -> (STRAYS > 0 && me.found == STRAY -> STRAYS : 3) : me.answers)
#define agreed (me.answers > 0 && (2 * me.answers > listed || !has(majority)) && (listed >= QUORUM || !has(quorum)))
#define mayAnswer (me.answers == 0 -> OVERLAP || client[1 - c].answers == 0 : s != me.first && namedBy(s) == me.found)
#define isBehind(i) (client[i].answers > 0 && client[i].foundUnder == 0)
#define allLearnt (knows[2] > 0 && !isBehind(HOLDER) && !isBehind(RIVAL))
#define mayForce (master(failovers + 1) != 0 || allLearnt || !assumed(NONE_TWO_BEHIND))

inline answer() {
	me.found = namedBy(s); me.foundUnder = max(me.foundUnder, epochAt(s));
	printf("sentinel %d names server %d to client %d\n", s, me.found, c);
	if :: me.answers == 0 -> me.fresh = VALID; me.first = s :: else -> me.first = 0 fi;
	me.answers++;
	if :: agreed -> confirm() :: else fi /* a later end is the same as a client that pauses */
}

inline force() { failovers++; knows[s] = failovers; printf("sentinel %d fails over to server %d\n", s, master(failovers)) }
inline learn() { knows[s]++; printf("sentinel %d learns of failover %d\n", s, knows[s]) }

/* Addresses (internal/core/sentinel/endpoint.go). A proxy that picks by role leads to a mute old master at any time. */

#define leadsTo(i) (i == master(epoch) || epoch > 0 && (moving > 0 || CUT || n[i].mute))
#define isSilent(i) (CUT && i == 0 && epoch > 0 && moving == 0)
#define isRefused(i) (KIND == ENDPOINT && isSilent(i) && has(silent_replica) && (!SETTING || has(despite_setting)))
#define mayMove (epoch == 0 -> replicated == assumed(NOT_EMPTY) : \
	moving == 0 && !n[0].replica && (client[HOLDER].server == 1 && client[RIVAL].server == 1 || !assumed(ALL_SAW_HEIR)))
#define mayFail (KIND == UNDECLARED && (me.server == master(epoch) || !assumed(PROBES_ARRIVE)))
#define showsFailovers(i) (i == 0 -> replicated && (epoch == 0 || has(had_replicas)) : assumed(NOT_EMPTY) && has(was_promoted))

inline move() { endEpoch(); moving = LAG - CONFIRM + 1; printf("the address moves to server %d\n", master(epoch)) }
#define find(i) me.answers = 1; me.found = i; me.fresh = VALID

inline probe() {
	printf("a new connection of client %d reaches server %d\n", c, s);
	if
	:: s != me.server && n[s].mute && KIND == ENDPOINT ->
		if
		:: !has(mute_no_proof) -> find(me.server)
		:: !has(mute_no_heir) && me.server == master(epoch) && term[me.server] > 0 && my.left == 0 ->
			printf("client %d makes the seal of the only working master stale\n", c); broken = 1
		:: else
		fi
	:: s != me.server && n[s].mute && KIND == UNDECLARED -> if :: s > me.server && has(mute_successor) -> find(s) :: else -> find(me.server) fi
	:: else -> if :: c == RIVAL || has(follows_probe) -> find(s) :: else -> find(me.server) fi /* the rival may be a new process */
	fi
}

/* The lease, and its rival. */

#define needsNone (KIND == UNDECLARED && !me.wary && (!showsFailovers(me.server) || !has(first_replica)))
#define writes(i) (!n[i].mute && !n[i].replica && !(SETTING && STRAYS > 0 && i == STRAY))
#define maySend ((me.valid > 0 || needsNone) && me.shuns == 0 && writes(me.server))
#define sealed (term[me.server] > me.under)
#define votes (sealed && my.left == 0)
#define renews (backed > 0 && (reckons && (backed >= me.others || !has(outlasts)) || n[0].replica))
#define grants (c == HOLDER -> votes || renews : votes && backed > 0 && my.key == 0)
#define usedEpoch (KIND == SENTINEL -> me.under : (me.server == master(epoch) -> epoch : epoch - 1))
#define overstays (WITHOUT == none && BREAK == 0 && maySend && !lasts(usedEpoch))

inline seal() {
	printf("client %d seals server %d\n", c, me.server);
	term[me.server] = me.under + 1; my.left = (assumed(NOT_EMPTY) -> LONG : TTL)
}

inline grant(ticks) {
	if
	:: c == HOLDER -> printf("server %d grants or renews the lease of client 0\n", me.server); my.key = TTL; backed = max(backed, ticks)
	:: else -> printf("server %d grants the lock to client 1 as well\n", me.server); broken = !REACH
	fi;
	me.wary = !has(first_replica) && showsFailovers(me.server)
}

/* An undeclared server needs its confirmation only when a batch is sent. */
#define mayBeLate (DELAYS && KIND == UNDECLARED || c == RIVAL && !has(at_reply))
inline send() { printf("client %d sends a batch that is delayed\n", c); late = TTL; lateOf = c; lateTo = me.server }
inline arrive() { grant(late); late = 0; lateOf = 0; lateTo = 0 }

/* One process for each client and each sentinel or server that it may reach. Choosing them in a step would add states. */
#if KIND == SENTINEL
active [6 + 2 * STRAYS] proctype link() {
#else
active [4] proctype link() {
#endif
	do
#if KIND == SENTINEL
	:: step(mayAnswer && (s < 3 || c == RIVAL), answer())
	:: step(s == 0 && me.answers > 0, printf("client %d gives its lookup up\n", c); endLookup())
	/* The sentinels are alike, so they learn of the first failover in order. */
	:: step(c == 0 && s < 3 && failovers < FAILOVERS && knows[s] == failovers && (s == 0 || failovers > 0) && mayForce, force())
	:: step(c == 0 && s < 3 && knows[s] < failovers && (s == 0 || knows[s - 1] > 0), learn())
#else
	:: step(me.answers == 0 && leadsTo(s) && !n[s].replica && !isRefused(s), probe())
	:: step(s == 0 && me.answers == 0 && mayFail, printf("a probe of client %d fails\n", c); find(me.server))
	:: step(s == 0 && me.answers > 0, confirm())
#endif
	od
}

active [2] proctype caller() {
	do
	:: step(!sealed && writes(me.server), seal())
	:: step(maySend && grants, grant(TTL))
	:: step(maySend && mayBeLate && late == 0, send())
	:: step(late > 0 && lateOf == c && lateTo == me.server && writes(lateTo) && grants, arrive())
	:: step(overstays, printf("client %d still uses server %d\n", c, me.server); broken = 1)
	od
}

active proctype world() {
	do
	:: step(backed != 1, tick())
#if KIND != SENTINEL
	:: step(!replicated && epoch == 0, printf("server 0 gets a replica\n"); replicated = 1)
	:: step(epoch < FAILOVERS && mayMove, move())
	:: step(epoch == 1 && !n[0].replica, printf("server 0 becomes a replica\n"); n[0].replica = 1)
	:: step(SETTING && epoch > 0 && !CUT && !n[0].mute, printf("server 0 refuses writes\n"); n[0].mute = 1)
	:: step(SETTING && epoch > 0 && !CUT, printf("server 1 has %d good replicas\n", n[1].mute); n[1].mute = !n[1].mute)
#endif
	od
}
