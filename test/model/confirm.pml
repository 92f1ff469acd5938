/* How clients confirm a vote's master: by the sentinels, or by a new connection to its address.
 *
 * The first claim is what failover.pml assumes: clients use an epoch only while it lasts (route.pml). Under Sentinel an
 * epoch ends when a lookup first names a later one. Until then no client touches the promoted server, which is a lagging
 * replica to failover.pml. The second claim is the lemma: no rival is granted the lock while the vote backs the holder.
 * A search that drops a guard or an assumption has only the second, so its counterexample ends with two holders.
 *
 * An old master runs on, and its successor lacks the key. A lookup takes any time. A client that is idle takes no step,
 * and a partition is a sentinel that learns nothing or is not asked. Any one sentinel may fail over, as SENTINEL FAILOVER
 * does without an election. Sentinels do not forget their epochs, and clocks do not drift.
 *
 * A probe may be another client's (shared.pml), or the first check of a new connection. An empty server stands for a copy too,
 * whose keys could only refuse the rival. A server that has stopped is like one that has become a replica. A partition ends
 * before clients forget a silent replica. A client that is led to server 1 again does not wait, and so stands for a new one too.
 *
 * Behind an address the first claim is about sending: a batch may run and be answered later. The lemma covers that with DELAYS.
 * A batch runs as its reply is read, and not after the lease that it asks for has ended. */

#ifndef CONFIRM
#define CONFIRM 1 /* for how many more ticks a confirmation is valid: trust.ConfirmationTTL */
#endif
#ifndef MARGIN
#define MARGIN 0 /* by how many ticks the short quarantine is longer than the max TTL */
#endif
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
	at_send,         /* behind an address, a confirmation has to be valid when the batch is sent */
	same_process,    /* a vote counts only if its closing check comes from the confirmed process */
	still_same,      /* and that is the one which is confirmed when the reply is read */
	only_passed,     /* a probe that fails confirms nothing */
	promoted_long,   /* a promoted server has the long quarantine */
	endpoint_long,   /* and so has every server of an Endpoint */
	within_margin,   /* at any other address, a request is at most the quarantine's margin later than its probe */
	silent_replica,  /* the master of an address has no vote while a replica is silent */
	despite_setting, /* and min-replicas-to-write makes no exception */
	remembered,      /* and neither does a server that then drops the replica */
	in_check,        /* and each closing check judges that, since the probes may be those of other clients */
	mute_no_proof,   /* reaching another master that refuses writes does not confirm the client's server */
	mute_no_heir,    /* and does not make its seal stale */
	led_back,        /* a client that is led back to a server does not count it for a long quarantine */
	marks_older,     /* a client that is led to a newer master marks the older one's seal as replaced */
	marks_first,     /* and counts no renewal in a short quarantine until it has, or that server has stopped */
	marks_ancestor,  /* a client that is led from a promoted server back to its old master marks that one's seal */
	spares_newer,    /* and never that of the newer one */
	marked_long      /* a client that finds a marked seal begins the long quarantine, and counts no renewal in it */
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
#ifndef ENDPOINT
#define ENDPOINT 0 /* 1: the address is an Endpoint */
#endif
#ifndef EMPTY
#define EMPTY 0 /* 1: server 1 is empty, and not a promoted replica */
#endif
#ifndef DELAYS
#define DELAYS 0 /* 1: a batch may take any time */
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
#define AT_ONCE 3         /* an address moves for all clients at once, if its new server has the short quarantine */
#define MARK_ARRIVES 4    /* while the old server runs on, the holder has an open spare */
#define SILENCE_SEEN 5    /* a server drops a silent replica only after a closing check has shown it to each client */
#define HEIR_NOTICED 6    /* an address leads back to a master that accepts writes only if all have left it, or its seal is stale */
#define MARK_SEEN 7       /* when the address leads back, a holder that has stayed sees the mark before another client seals */
#ifndef BREAK
#define BREAK 0
#endif
#define assumed(assumption) (BREAK != assumption)
#ifndef REACH
#define REACH 0 /* 1: claims instead that no lease lives through a quarantine, so a counterexample shows that one does */
#endif

bool broken;
#define SAFE !broken
#define EXPIRED (KIND == ADDRESS && DELAYS -> TTL - 1 : 0) /* for how many ticks an expired confirmation may cover a batch */
#define VALID (CONFIRM + 1 + EXPIRED)
#define SHORT (TTL + MARGIN)
#define LONG (SHORT + LAG)

typedef Server {
	unsigned left : 4; /* of the quarantine */
	unsigned key : 2; unsigned mute : 1; unsigned replica : 1
};
Server n[3];
byte term[3] = { 1, 0, 0 }; /* by server: one more than the epoch of its seal; 0 without a valid seal */

typedef Client {
	unsigned server : 2; unsigned under : 2; /* the master that it uses, and its epoch */
	unsigned valid : 3;   /* ticks until the confirmation covers no batch */
	unsigned others : 3;  /* ticks until all confirmations of earlier masters have expired */
	unsigned shuns : 4;   /* ticks until it counts a server to which it was led back */
	unsigned astray : 1;  /* its connection leads to the other server */
	unsigned warned : 1;  /* a closing check has shown it the silent replica */
	unsigned outranks : 1; /* its mark is on the way to server 0: address.rival. Kept only where renewals wait for it */

	/* The lookup under way. Answers that name another server than the first one did are left out: they only add to the group. */
	unsigned answers : 2; unsigned first : 3; unsigned found : 2; unsigned foundUnder : 2;
	unsigned fresh : 3 /* what would be left of its confirmation */
};
#define HOLDER 0
#define RIVAL 1
Client client[2];
#define me client[c]
#define lingers (!has(still_same) && late > 0 && lateOf == c)
#define used (lingers -> lateTo : (me.astray -> 1 - me.server : me.server))
#define wasValid(ticksAgo) (me.valid + (ticksAgo) > EXPIRED)
#define my n[used]

byte failovers;
byte knows[3];               /* by sentinel: the latest failover that it has learnt of */
byte moving;                 /* ticks for which the address may still lead to the last master, and that hears its replica */
bool dropped;                /* server 0 no longer lists its silent replica */
bool marked;                 /* a client has set out to make its seal stale, and nobody has sealed it since */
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

/* Lookups (internal/core/trust/confirmation.go). */

#define writes(i) (!n[i].mute && !n[i].replica && !(SETTING && STRAYS > 0 && i == STRAY))
#define isPromoted(i) (i == 1 && !EMPTY)
#define isLong(i) (KIND == SENTINEL || ENDPOINT && has(endpoint_long) || isPromoted(i) && has(promoted_long))
#define mayOutrank (c == HOLDER && !isLong(1))
#define reckons (KIND == SENTINEL || !has(only_sentinel))

inline endLookup() { me.answers = 0; me.first = 0; me.found = 0; me.foundUnder = 0; me.fresh = 0 }

inline confirm() {
	printf("client %d takes server %d as confirmed\n", c, me.found);
	if
	:: reckons && c == HOLDER && (me.found != me.server || me.foundUnder != me.under) -> me.others = (has(from_end) -> VALID : me.fresh)
	:: else
	fi;
	if :: KIND == ADDRESS && me.found < me.server && has(led_back) -> me.shuns = LONG :: me.found > me.server -> me.shuns = 0 :: else fi;
	if :: mayOutrank && me.found != me.server -> me.outranks = me.found == 1 :: else fi;
	me.astray = me.astray && me.found == me.server; /* a client that sees a move drops its connection */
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

/* Addresses (internal/core/sentinel/address.go and trust/address.go). A proxy that picks by role leads to a mute old master
 * at any time. */

#define leadsTo(i) (i == master(epoch) || epoch > 0 && (moving > 0 || CUT || n[i].mute))
#define allLeft (client[HOLDER].server == 1 && client[RIVAL].server == 1)
#define mayMove (epoch == 0 || moving == 0 && !n[0].replica && (allLeft || marked || !assumed(HEIR_NOTICED)))
#define mayLag (ENDPOINT || !EMPTY || epoch > 0 || !assumed(AT_ONCE))

inline move() {
	moving = (mayLag -> LAG - CONFIRM + 1 : 0);
	endEpoch();
	printf("the address moves to server %d\n", master(epoch))
}

#define find(i) me.answers = 1; me.found = i; me.fresh = VALID

/* This gives no second holder, but lets one client stop all others. */
inline markWrongly(i) {
	if
	:: i == master(epoch) && term[i] > 0 -> printf("client %d makes the seal of the master stale\n", c); broken = 1
	:: else
	fi
}

inline probe() {
	printf("a new connection of client %d reaches server %d\n", c, s);
	if
	:: s != me.server && n[s].mute && wasValid(0) ->
		if :: !has(mute_no_proof) -> find(me.server) :: !has(mute_no_heir) -> markWrongly(me.server) :: else fi
	:: else -> find(s)
	fi
}

/* Marks (internal/core/sentinel/replaced.go). Unless a renewal waits for it, a mark helps only if the address leads back, so the
 * other scopes save its states. Server 0 has no other cause for a stale seal. */

#define isMarked(i) (KIND == ADDRESS && i == 0 && term[0] == 0 && has(marked_long))
inline markOld(isOn) {
	marked = 1;
	if :: isOn -> printf("client %d marks the seal of server 0\n", c); term[0] = 0 :: else fi
}

inline outrank() {
	if :: writes(0) -> markOld(has(marks_older)) :: else -> printf("client %d finds that server 0 grants no locks\n", c) fi;
	me.outranks = 0
}

#define seesBoth (FAILOVERS > 1 && me.answers > 0 && me.found != me.server && writes(0) && writes(1))
inline mark() {
	if
	:: me.server == 1 && !has(spares_newer) -> markWrongly(1)
	:: me.server == 1 && has(spares_newer) && isPromoted(1) -> markOld(has(marks_ancestor))
	:: me.server == 0 -> markOld(has(marks_older))
	:: else
	fi
}

/* Silent replicas (internal/core/trust/replicas.go). */

#define isSilent(i) (CUT && i == 0 && epoch > 0 && moving == 0)
#define recalls (me.warned && has(remembered) && has(in_check))
#define isRefused(i) (isSilent(i) && (!dropped || recalls) && has(silent_replica) && (!SETTING || has(despite_setting)))
#define mayDrop (isSilent(0) && !dropped && (client[HOLDER].warned && client[RIVAL].warned || !assumed(SILENCE_SEEN)))

/* The lease, and its rival. */

#define isWithinMargin(requestAge) (KIND == SENTINEL || ENDPOINT || VALID - me.valid - (requestAge) <= MARGIN || !has(within_margin))
#define passes (me.shuns == 0 && writes(used) && !(isRefused(used) && has(in_check)))
#define isConfirmed(requestAge) (KIND == SENTINEL -> wasValid(0) : wasValid(requestAge) || !has(at_send))
#define counts(requestAge) (isConfirmed(requestAge) && passes && isWithinMargin(requestAge))
#define sealed (term[used] > me.under)
#define votes (sealed && my.left == 0)
#define outlastsOld (backed >= me.others)
#define renewsInShort (!isLong(used) && !isMarked(used) && (!me.outranks || !has(marks_first)))
#define renews (backed > 0 && (reckons && (outlastsOld || !has(outlasts)) || renewsInShort || isLong(used) && n[0].replica))
#define grants (c == HOLDER -> votes || renews : votes && backed > 0 && my.key == 0)
#define usedEpoch (KIND == SENTINEL -> me.under : (used == master(epoch) -> epoch : epoch - 1))
#define overstays (WITHOUT == none && BREAK == 0 && wasValid(0) && passes && !lasts(usedEpoch))

#define hidesMark (EMPTY && c == RIVAL && epoch == 2 && isMarked(used) && client[HOLDER].server == 0 && backed > 0)
inline seal() {
	printf("client %d seals server %d\n", c, used);
	if :: isMarked(used) && !isLong(used) && me.shuns == 0 -> me.shuns = LONG :: else fi;
	term[used] = me.under + 1; my.left = (isLong(used) || me.shuns > 0 -> LONG : SHORT);
	marked = marked && used != 0
}

inline sealAsThird() { printf("a third client seals server 0\n"); term[0] = 1; n[0].left = LONG; marked = 0 }

inline grant(ticks) {
	if
	:: c == HOLDER -> printf("server %d grants or renews the lease of client 0\n", used); my.key = TTL; backed = max(backed, ticks)
	:: else -> printf("server %d grants the lock to client 1 as well\n", used); broken = !REACH
	fi
}

/* A batch may be sent before the probe that confirms it. */
#define maySend (late == 0 && (has(at_reply) -> DELAYS : c == RIVAL && counts(0)))
#define mayArrive (late > 0 && lateOf == c && lateTo == used && (has(at_reply) -> counts(TTL - late) : writes(used)))
inline send() { printf("client %d sends a batch that is delayed\n", c); late = TTL; lateOf = c; lateTo = used }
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
	:: step(me.answers == 0 && leadsTo(s) && !n[s].replica && !(isRefused(s) && !has(in_check)), probe())
	:: step(s == 0 && me.answers > 0, confirm())
	:: step(s == 1 && seesBoth, mark(); confirm()) /* the step above is a mark that is lost */
	:: step(s == 0 && me.outranks, outrank())
	:: step(s == 0 && me.outranks && !assumed(MARK_ARRIVES), printf("the spare of client %d is closed\n", c); me.outranks = 0)
	/* With their guards, these two steps only take votes away. */
	:: step(s == 0 && me.answers == 0 && !has(only_passed), printf("a probe of client %d fails\n", c); find(me.server))
	:: step(s != me.server && leadsTo(s) && !has(same_process), printf("client %d dials, and reaches server %d\n", c, s); me.astray = 1)
#endif
	od
}

active [2] proctype caller() {
	do
	:: step(!sealed && writes(used) && !(hidesMark && assumed(MARK_SEEN)), seal())
	:: step(counts(0) && grants && !lingers, grant(TTL))
	:: step(maySend, send())
	:: step(mayArrive && grants, arrive())
	:: step(isSilent(used) && !dropped, printf("a closing check shows client %d the silent replica\n", c); me.warned = 1)
	:: step(overstays, printf("client %d still uses server %d\n", c, used); broken = 1)
	od
}

active proctype world() {
	do
	:: step(backed != 1, tick())
#if KIND != SENTINEL
	:: step(epoch < FAILOVERS && mayMove, move())
	:: step(epoch == 2 && isMarked(0) && !assumed(MARK_SEEN), sealAsThird())
	:: step(mayDrop, printf("server 0 drops its silent replica\n"); dropped = 1)
	:: step(epoch == 1 && !n[0].replica, printf("server 0 becomes a replica\n"); n[0].replica = 1)
	:: step(SETTING && epoch > 0 && !CUT && !n[0].mute, printf("server 0 refuses writes\n"); n[0].mute = 1)
	:: step(SETTING && epoch > 0 && !CUT, printf("server 1 has %d good replicas\n", n[1].mute); n[1].mute = !n[1].mute)
#endif
	od
}
