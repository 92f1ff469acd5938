/* A ticket on three nodes: it gives one lease at most, two leases are never valid at once, healing spares a ticket
 * that can be redeemed, and a ticket that was used can be healed.
 *
 * A giver holds the lock, and may try twice to give it away. Two redeemers try once each. A stranger acquires the lock
 * and heals, again and again. Revoke, Confirm, Restore, Spend and the healer's calls arrive at any later time,
 * or never. The steps on a node are those of ticket.lua, and healing is Ticket.Sweep of package marker.
 *
 * Time is coarser than in lock.pml, whose result is used here. In one step a max TTL passes for one node: its short key
 * expires, its quarantine ends, and it backs no lease any more. A long key never expires, so the ticket outlasts any
 * number of TTLs. A node may restart at any time from any older snapshot, and has a new replication id then.
 *
 * Left out: the mark of Break, which only refuses; fencing tokens; and tickets without a record. */

#include "common.pml"

mtype = {
	none,
	replication_id, /* a node votes for a ticket only under the replication id of the offer */
	restore_own,    /* a failed Redeem puts back only what its own attempt took */
	restore_old_id, /* a failed Redeem puts back the replication id that was recorded */
	revoke_own,     /* a failed Ticket revokes only its own offer */
	end_first,      /* the giver's lease ends before the ticket exists */
	cut_only,       /* a healer deletes no key while the giver's lease may be valid */
	cut_offered,    /* a healer shortens a key only where the ticket is still an offer */
	count_after,    /* a healer deletes only on a count that began after it saw that the giver's lease had ended */
	silent_could,   /* a node that does not answer counts as one that could redeem */
	taken_could,    /* a node that an attempt has taken, and may give back, counts as one that could redeem */
	taken_expires   /* such a node stops counting when the key of that attempt has expired */
};

#ifndef GIVES
#define GIVES 2 /* calls of Ticket */
#endif
#ifndef FORGETFUL
#define FORGETFUL 1 /* so many nodes may restart, again and again */
#endif

/* The tokens. Those of the redeemers are 0 and 1. */
#define GIVER 2
#define NOBODY 3

/* The ticket's record on a node. 0 and 1 mean taken by that redeemer. */
#define ABSENT 2
#define OFFERED 3     /* by the first call of Ticket */
#define OFFERED_TOO 4 /* by the second */
#define GIVEN 5

typedef Node {
	byte owner = GIVER;
	bool lasting;         /* the key has the ticket's TTL */
	byte record = ABSENT;
	bool sameId;          /* the record has the replication id of the node's seal */
	bool quarantined
};
Node n[3];

#define IDLE 0
#define ASKING 1
#define HOLDING 2
#define FAILED 3
#define ENDED 4

byte phase[3];
byte backers[3]; /* the set of nodes that back each token */

byte gives;      /* calls of Ticket so far */
bool giving;
byte offers;     /* the set of nodes that took the offer that is out */
bool issued;     /* the ticket exists */
byte leases;     /* that the ticket gave */

#define NOTHING 0
#define AN_OFFER 1
#define AN_END 2 /* given or taken: the giver's lease has ended */

bool healing;
byte shown;      /* the most that a record has shown to the healer */
byte cannot;     /* the set of nodes that showed that they cannot redeem */
bool harmed;     /* a healer or a Revoke has hit a ticket that could be redeemed */

#define most(set) ((set) == 3 || (set) >= 5)
#define holds(x) (phase[x] == HOLDING)
#define offered(i) (n[i].record == OFFERED || n[i].record == OFFERED_TOO)
#define taken(i) (n[i].record < 2)
#define redeemable(i) (n[i].owner == GIVER && (offered(i) || n[i].record == GIVEN) && (n[i].sameId || !has(replication_id)))
#define restorable(i) (taken(i) && n[i].owner == n[i].record && n[i].sameId)
#define could(i) (redeemable(i) || n[i].owner == GIVER && n[i].record == ABSENT || \
	has(taken_could) && taken(i) && (n[i].owner == n[i].record || !has(taken_expires)))

#define keeps(i) (n[i].owner == GIVER && n[i].lasting && n[i].record == GIVEN && n[i].sameId || restorable(i))
#define intact (issued && leases == 0 && keeps(0) + keeps(1) + keeps(2) >= 2)

/* The ticket was used, no short key is left, and a healer that hears all nodes has no proof against a long key. */
#define settled(i) (n[i].owner == NOBODY || n[i].lasting)
#define stuck (leases > 0 && settled(0) && settled(1) && settled(2) && (n[0].lasting || n[1].lasting || n[2].lasting) && \
	(could(0)) + (could(1)) + (could(2)) >= 2)

/* The stranger's keys would only refuse others, so it is enough to ask whether it could win now. */
#define free(i) (n[i].owner == NOBODY && !n[i].quarantined)
#define strangerWins (free(0) + free(1) + free(2) >= 2)

#define SAFE (leases <= 1 && holds(0) + holds(1) + holds(GIVER) + strangerWins <= 1 && !harmed && !stuck)

inline setKey(i, x, isLong) { n[i].owner = x; n[i].lasting = isLong }

inline setRecord(i, r, id) { n[i].record = r; n[i].sameId = id }

inline back(x, i) { backers[x] = backers[x] | 1 << i }

inline end(x) {
	phase[x] = ENDED; backers[x] = 0;
	if :: x == GIVER -> giving = false; offers = 0 :: else fi
}

inline lapse(i) {
	printf("a max TTL passes on node %d\n", i);
	if :: !n[i].lasting -> n[i].owner = NOBODY :: else fi;
	if :: taken(i) && has(taken_expires) -> setRecord(i, GIVEN, false) :: else fi; /* which reads the same from now on */
	n[i].quarantined = false;
	for (k : 0 .. 2) {
		backers[k] = backers[k] & ~(1 << i);
		if :: holds(k) && !most(backers[k]) -> end(k) :: else fi
	}
}

inline restart(i, x, isLong, r) {
	printf("node %d restarts with the key of %d, long %d, and record %d\n", i, x, isLong, r);
	setKey(i, x, isLong); setRecord(i, r, false); n[i].quarantined = ((backers[0] | backers[1] | backers[GIVER]) >> i) & 1
}

inline renew(i) {
	printf("node %d renews the giver's key\n", i);
	n[i].owner = GIVER; back(GIVER, i)
}

inline beginGive() { printf("the giver calls Ticket\n"); gives++; giving = true }

inline give(i) {
	printf("node %d runs Offer\n", i);
	setKey(i, GIVER, true); setRecord(i, OFFERED + gives - 1, true); offers = offers | 1 << i
}

inline failGive() { printf("Ticket fails\n"); giving = false; offers = 0 }

inline issue() {
	printf("Ticket succeeds\n");
	issued = true; giving = false; offers = 0;
	if :: has(end_first) -> end(GIVER) :: else fi
}

/* The call that made this offer has failed. */
#define failed(offer) (offer - OFFERED + 1 < gives || offer - OFFERED + 1 == gives && !giving && !issued)

inline revoke(i) {
	printf("node %d runs Revoke\n", i);
	harmed = issued && !failed(n[i].record);
	setRecord(i, ABSENT, false); n[i].lasting = false
}

inline confirm(i) { printf("node %d runs Confirm\n", i); n[i].record = GIVEN; n[i].lasting = (n[i].owner == GIVER) }

inline take(x, i) {
	printf("node %d gives the key to redeemer %d\n", i, x);
	setKey(i, x, false); n[i].record = x;
	if :: phase[x] <= ASKING -> phase[x] = ASKING; back(x, i) :: else fi
}

/* From here on the healer may delete the giver's token anywhere, which covers Spend and all that a healer could read. */
inline win(x) { printf("redeemer %d has its lease\n", x); phase[x] = HOLDING; leases++; healing = false; shown = AN_END; cannot = 7 }

inline fail(x) { printf("redeemer %d gives up\n", x); phase[x] = FAILED; backers[x] = 0 }

/* The record was offered or given before. Confirm may run again, so the first covers both. */
inline restore(x, i) {
	printf("node %d runs Restore of redeemer %d\n", i, x);
	setKey(i, GIVER, true); setRecord(i, OFFERED + gives - 1, n[i].sameId || !has(restore_old_id))
}

/* A Redeem that has failed heals, too. It has the ticket, so it knows that the giver's lease has ended. */
inline healAsRedeemer() { printf("a redeemer begins to heal\n"); healing = true; shown = AN_END; cannot = 0 }

inline beginHealing() { printf("a long key refuses the stranger\n"); healing = true }

#define shows(i) (n[i].record == ABSENT -> NOTHING : (offered(i) -> AN_OFFER : AN_END))

inline read(i) {
	printf("the stranger reads node %d\n", i);
	if :: has(count_after) && shown < AN_END && shows(i) == AN_END -> cannot = 0 :: else fi;
	shown = max(shown, shows(i));
	if :: !could(i) -> cannot = cannot | 1 << i :: else fi;
	if :: most(cannot) -> cannot = 7 :: else fi
}

#define dead (shown != NOTHING && (most(cannot) || !has(silent_could)))

inline cut(i) { printf("the stranger cuts the key on node %d\n", i); harmed = intact && keeps(i); n[i].lasting = false }

inline bury(i) {
	printf("the stranger buries the ticket on node %d\n", i);
	harmed = intact && keeps(i);
	setRecord(i, GIVEN, false); /* which reads the same as used and void */
	if :: n[i].owner == GIVER -> setKey(i, NOBODY, false) :: else fi
}

#define redeemsAt(x, i) \
	:: step((x == 0 || phase[0] != IDLE) && issued && redeemable(i) && !n[i].quarantined, take(x, i)) \
	:: step(phase[x] == FAILED && taken(i) && (n[i].record == x && n[i].owner == x || !has(restore_own)), restore(x, i)) \
	:: step(i < FORGETFUL && phase[x] != IDLE, restart(i, x, false, x))

#define stepsAt(i) \
	:: step(true, lapse(i)) \
	:: step(i < FORGETFUL, restart(i, NOBODY, false, ABSENT)) \
	:: step(i < FORGETFUL, restart(i, GIVER, false, ABSENT)) \
	:: step(i < FORGETFUL && gives > 0, restart(i, GIVER, true, OFFERED)) \
	:: step(i < FORGETFUL && issued, restart(i, GIVER, true, GIVEN)) \
	:: step(holds(GIVER) && !n[i].quarantined && (n[i].owner == NOBODY || n[i].owner == GIVER), renew(i)) \
	:: step(giving && n[i].owner == GIVER && (n[i].record == ABSENT || redeemable(i)), give(i)) \
	:: step(offered(i) && (failed(n[i].record) || !has(revoke_own) && failed(OFFERED)), revoke(i)) \
	:: step(issued && offered(i) && !failed(n[i].record), confirm(i)) \
	:: step(n[i].lasting && leases == 0, beginHealing()) \
	:: step(healing, read(i)) \
	:: step(shown == AN_OFFER && n[i].lasting && (offered(i) || !has(cut_offered)), cut(i)) \
	:: step(dead && (n[i].owner == GIVER || taken(i)) && (shown == AN_END || !has(cut_only)), bury(i)) \
	redeemsAt(0, i) redeemsAt(1, i)

active proctype world() {
	d_step { phase[GIVER] = HOLDING; backers[GIVER] = 7 }
	do
	:: step(holds(GIVER) && !giving && !issued && gives < GIVES, beginGive())
	:: step(issued && shown < AN_END, healAsRedeemer())
	:: step(giving, failGive())
	:: step(giving && most(offers), issue())
	:: step(phase[0] == ASKING && most(backers[0]), win(0))
	:: step(phase[1] == ASKING && most(backers[1]), win(1))
	:: step(phase[0] == ASKING, fail(0))
	:: step(phase[1] == ASKING, fail(1))
	stepsAt(0) stepsAt(1) stepsAt(2)
	od
}
