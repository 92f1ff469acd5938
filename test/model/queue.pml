/* The queue of one lock on three nodes. The claims:
 *
 * EXCLUSION  No two leases are valid at once.
 * AGREEMENT  Two nodes that have run the last poll or Leave of every process give the turn to the same waiter.
 * ORDER      A fair caller that has joined is not overtaken by a fair caller that comes later.
 * WAKING     Where the lock is free or reserved, the node has told its first entry, unless something expired there.
 *
 * Two processes have one fair caller and one entry each. Process 0 may have a second caller, to whose number its entry moves.
 * A third process, the newcomer, sends a plain SET NX, again and again. The steps on a node are those of backend/queue.go.
 *
 * A waiter may poll, begin a round or give up at any time, which covers every wake-up that is lost, late or stale. A call
 * may reach any of the nodes, and a Release or a Leave arrives at any later time, or never. A node runs the polls of one
 * process in their order. Clocks are arbitrary, so a number is any that lies above the counters of a majority.
 * A key that expires ends its node's backing: that is the result of lock.pml.
 *
 * Left out: readers, semaphores, locks of several names, the pause of Yield, and restarts. */

#include "common.pml"

mtype = {
	none,
	no_vote,       /* a reservation is never a vote */
	take_reserved, /* an acquire in turn takes only a reservation, never a holder's key */
	reserve_free,  /* a release reserves only a lock that is free then */
	pass_reserved, /* a waiter that leaves passes on only a reservation */
	one_number,    /* an entry has one number on all nodes */
	renumber,      /* a poll replaces the entry's number */
	in_turn,       /* a fair caller needs the turn, also where the lock is free */
	largest_offer, /* a number is the largest offer of a quorum */
	raise_counter, /* a poll raises the counter to the highest number of the process's callers */
	own_number,    /* a caller does not get its turn by the previous caller's number */
	keep_entry,    /* an entry moves to the next caller's number without leaving the queue */
	wake_on_leave, /* a first entry that leaves wakes the next */
	wake_on_move   /* a first entry that moves back wakes the next */
};

#define EXCLUSION 1
#define AGREEMENT 2
#define ORDER 4
#define WAKING 8

#ifndef CLAIMS
#define CLAIMS 15 /* a sum */
#endif
#ifndef CALLERS
#define CALLERS 1 /* of process 0 */
#endif
#ifndef NEWCOMERS
#define NEWCOMERS 0 /* or 1 */
#endif
#ifndef RESERVES
#define RESERVES 1 /* 0: a token that ends frees the lock at once. To a caller with the turn, free and reserved are the same */
#endif
#ifndef EXPIRY
#define EXPIRY 0 /* 1: keys, reservations and entries expire at any time */
#endif

/* The processes are 0 and 1, and so are their first callers and their tokens. */
#define SECOND 2   /* the second caller of process 0 */
#define NEWCOMER 2 /* the newcomer's token */
#define NOBODY 3

/* What stands at the lock, if no live token does. */
#define FREE 3
#define ENDED 4    /* a token whose lease or round is over */
#define RESERVED 5 /* plus the process */

typedef Node {
	byte key = FREE;
	byte entry[2]; /* the number of each process, 0 for none */
	byte counter;
	byte first = NOBODY;
	byte told = NOBODY /* the entry that was last woken, or shown its turn */
};
Node n[3];

byte number[3];  /* of each caller that waits */
bool came[3];
byte joined;     /* the set of callers for which a majority has run one poll, and whose entry has expired nowhere since */
byte behind[3];  /* those that had joined when this caller came */
byte polled[2];  /* the set of nodes that have run the process's last poll */
byte votes[3];   /* the set of nodes that back each token */
bool holds[3];
bool overtaken;

/* These two are 0 between two steps. */
bool wasFirst;
byte scratch;

#define most(set) ((set) == 3 || (set) >= 5)
#define head(p) (p == 0 && number[0] == 0 -> SECOND : p)
#define waits(p) (number[head(p)] > 0)
#define callersOf(p) ((number[p] > 0) << p | (p == 0 && number[SECOND] > 0) << SECOND)
#define highest(p) (p == 0 && has(raise_counter) -> max(number[0], number[SECOND]) : number[head(p)])
#define open(i) (n[i].key == FREE || n[i].key >= RESERVED)
#define moved(p, i) (n[i].entry[p] >= number[head(p)] || !has(own_number) || !has(one_number))
#define turn(p, i) (n[i].first == NOBODY || n[i].first == p && moved(p, i))

#define heard(p, i) (waits(p) -> (polled[p] >> i) & 1 : n[i].entry[p] == 0)
#define settled(i) (heard(0, i) && heard(1, i) && n[i].first != NOBODY)
#define agree(i, j) (!(settled(i) && settled(j)) || turn(n[i].first, i) && turn(n[i].first, j))
#define awake(i) (!open(i) || n[i].told == n[i].first)

#define claim(which, holding) (((CLAIMS) & which) == 0 || holding)
#define SAFE (claim(EXCLUSION, holds[0] + holds[1] + holds[NEWCOMER] <= 1) && claim(ORDER, !overtaken) && \
	claim(AGREEMENT, agree(0, 1) && agree(0, 2) && agree(1, 2)) && claim(WAKING, awake(0) && awake(1) && awake(2)))

/* Equal numbers are ordered by the entry's name. The counter outlives the entries, and here by no time at all. */
inline setEntry(p, i, value) {
	n[i].entry[p] = value;
	if
	:: n[i].entry[0] + n[i].entry[1] == 0 -> n[i].first = NOBODY; n[i].told = NOBODY; n[i].counter = 0
	:: else -> n[i].first = (n[i].entry[0] == 0 || n[i].entry[1] > 0 && n[i].entry[1] < n[i].entry[0])
	fi
}

inline tell(i) { n[i].told = (open(i) -> n[i].first : NOBODY) }

inline reserve(i) { n[i].key = (n[i].first == NOBODY -> FREE : RESERVED + n[i].first) }

inline passOn(p, i, wakes) {
	if :: n[i].key == RESERVED + p || !has(pass_reserved) && n[i].key != FREE -> reserve(i) :: else fi;
	if :: wakes -> tell(i) :: else fi
}

#define offered(x) ((n[0].counter < x) + (n[1].counter < x) + (n[2].counter < x) >= (has(largest_offer) -> 2 : 1))

inline come(c, x) {
	printf("caller %d comes, and gets the number %d\n", c, x);
	behind[c] = joined; came[c] = true; number[c] = x; polled[c % 2] = 0
}

/* Without one_number each node gives the entry its own offer. */
#define written(p, i) (n[i].entry[p] > 0 && !(has(renumber) && has(one_number)) -> n[i].entry[p] : \
	(has(one_number) -> number[head(p)] : n[i].counter + 1))

inline register(p, i) {
	printf("node %d runs a poll of process %d\n", i, p);
	wasFirst = (n[i].first == p); scratch = written(p, i);
	setEntry(p, i, scratch);
	n[i].counter = max(n[i].counter, max(scratch, highest(p)));
	polled[p] = polled[p] | 1 << i;
	if :: most(polled[p]) -> joined = joined | callersOf(p) :: else fi;
	if
	:: n[i].first == p -> tell(i)
	:: n[i].first != p && wasFirst -> passOn(p, i, has(wake_on_move))
	:: else
	fi;
	wasFirst = false; scratch = 0
}

inline leave(p, i) {
	printf("node %d runs Leave of process %d\n", i, p);
	setEntry(p, i, 0); polled[p] = polled[p] & ~(1 << i);
	passOn(p, i, has(wake_on_leave))
}

inline grant(x, i) {
	printf("node %d grants the lock to %d\n", i, x);
	n[i].key = x; n[i].told = NOBODY; votes[x] = votes[x] | 1 << i
}

inline countWakeUp(p, i) { printf("process %d counts the wake-up of node %d\n", p, i); votes[p] = votes[p] | 1 << i }

/* A Release reserves also where its token never stood. */
inline release(i) { printf("node %d runs a Release\n", i); reserve(i); tell(i) }

inline excuse(callers) {
	joined = joined & ~(callers);
	for (k : 0 .. 2) { behind[k] = behind[k] & joined }
}

inline stopWaiting(c) { number[c] = 0; behind[c] = 0; excuse(1 << c); polled[c % 2] = 0 }

inline endToken(x) {
	holds[x] = false; votes[x] = 0;
	for (k : 0 .. 2) { if :: n[k].key == x -> n[k].key = (RESERVES -> ENDED : FREE); tell(k) :: else fi }
}

inline win(p) {
	printf("caller %d has its lease\n", head(p));
	holds[p] = true; scratch = head(p); overtaken = (behind[scratch] != 0);
	stopWaiting(scratch); scratch = 0
}

inline newcomerWins() { printf("the newcomer has its lease\n"); holds[NEWCOMER] = true }

inline finish(x) { printf("the lease or round of %d ends\n", x); endToken(x) }

inline giveUp(c) { printf("caller %d gives up\n", c); stopWaiting(c) }

/* After an expiry nobody is woken: the next poll tells. The same goes for a round that is undone without a wake-up. */
inline keyExpires(i) {
	printf("the key on node %d expires\n", i);
	scratch = n[i].key; n[i].key = FREE; tell(i);
	if
	:: scratch <= NEWCOMER ->
		votes[scratch] = votes[scratch] & ~(1 << i);
		if :: holds[scratch] && !most(votes[scratch]) -> endToken(scratch) :: else fi
	:: else
	fi;
	scratch = 0
}

inline entryExpires(p, i) {
	printf("the entry of process %d on node %d expires\n", p, i);
	setEntry(p, i, 0); polled[p] = polled[p] & ~(1 << i); tell(i);
	excuse(callersOf(p))
}

#define mayCome(c) (!came[c] && (c != SECOND || CALLERS > 1 && number[0] > 0))
#define asks(p) (waits(p) && !holds[p])

#define callerSteps(c) \
	:: step(mayCome(c) && offered(1), come(c, 1)) \
	:: step(mayCome(c) && offered(2), come(c, 2)) \
	:: step(mayCome(c) && offered(3) && CALLERS > 1, come(c, 3)) \
	:: step(number[c] > 0 && (votes[c % 2] == 0 || holds[c % 2]), giveUp(c))

#define processAt(p, i) \
	:: step(waits(p), register(p, i)) \
	:: step(n[i].entry[p] > 0 && (!waits(p) || !has(keep_entry) && number[p] == 0), leave(p, i)) \
	:: step(asks(p) && (open(i) || !has(take_reserved)) && (turn(p, i) || !has(in_turn) && n[i].key == FREE), grant(p, i)) \
	:: step(asks(p) && n[i].key == RESERVED + p && !has(no_vote), countWakeUp(p, i)) \
	:: step(EXPIRY && n[i].entry[p] > 0, entryExpires(p, i))

#define processSteps(p) \
	processAt(p, 0) processAt(p, 1) processAt(p, 2) \
	:: step(asks(p) && most(votes[p]), win(p)) \
	:: step(votes[p] != 0, finish(p))

#define nodeSteps(i) \
	:: step(RESERVES && (open(i) || n[i].key == ENDED || !has(reserve_free)), release(i)) \
	:: step(NEWCOMERS && n[i].key == FREE && !holds[NEWCOMER], grant(NEWCOMER, i)) \
	:: step(EXPIRY && n[i].key != FREE, keyExpires(i))

active proctype world() {
end: /* where all callers have come and gone */
	do
	:: step(most(votes[NEWCOMER]), newcomerWins())
	:: step(votes[NEWCOMER] != 0, finish(NEWCOMER))
	callerSteps(0) callerSteps(1) callerSteps(SECOND)
	processSteps(0) processSteps(1)
	nodeSteps(0) nodeSteps(1) nodeSteps(2)
	od
}
