/* Mutual exclusion on three nodes: two leases are never valid at once.
 *
 * node.pml proves the lemma about one node, with messages in detail. This model checks the rest without assuming
 * the lemma: rounds, quorums and the validity, over nodes that forget and are sealed again. Messages are coarser
 * here. A call, its closing check and its answer are one step, or the answer is lost. A client may still be paused
 * between its last answer and its verdict.
 *
 * There are two clients, 0 and 1. Both acquire, renew and release, and begin again with a new token. */

#include "common.pml"

mtype = {
	none,
	majority,         /* an acquire needs two nodes of three */
	renewal_majority, /* a renewal needs two nodes of three */
	from_request,     /* a validity is counted from the start of the round, not from the verdict */
	quarantine,       /* a grant in quarantine does not count */
	backed_renewal,   /* a renewal in quarantine counts only while the node backs the token */
	no_early_delete   /* no delete is sent for a token that can still win */
};

#ifndef TTL
#define TTL 2 /* the max TTL and the quarantine, in ticks, after the drift. Every round asks for 1 to TTL */
#endif
#ifndef FORGETFUL
#define FORGETFUL 1 /* so many nodes may restart empty, at any time and again and again */
#endif
#define NOBODY 2

typedef Node { byte owner = NOBODY; byte life; bool sealed = true; byte quarantineLeft };
Node n[3];
#define votes(i) (n[i].sealed && n[i].quarantineLeft == 0)

typedef Client {
	bool asks;       /* it has a token, and no lease yet */
	byte valid;      /* ticks left of its lease; 0 for none */
	byte roundLeft;  /* ticks left of the TTL of its open round; 0 for none */
	bool counted[3]; /* in that round */
	byte backed[3];  /* ticks for which each node backs the token */
	bool lateDelete[3]
};
Client c[2];

#define SAFE !(c[0].valid > 0 && c[1].valid > 0)
#define alive(x) (c[x].asks || c[x].valid > 0)
#define votesFor(x) (c[x].counted[0] + c[x].counted[1] + c[x].counted[2])

inline closeRound(x) { c[x].roundLeft = 0; for (k : 0 .. 2) { c[x].counted[k] = false } }

/* The keys of a token that has ended go at once: while they stood they would only refuse the other client. */
inline forgetToken(x) {
	closeRound(x);
	c[x].asks = false; c[x].valid = 0;
	for (k : 0 .. 2) {
		c[x].backed[k] = 0; c[x].lateDelete[k] = false;
		if :: n[k].owner == x -> n[k].owner = NOBODY; n[k].life = 0 :: else fi
	}
}

inline tickFor(x) {
	countDown(c[x].valid);
	if :: has(from_request) -> countDown(c[x].roundLeft) :: else fi;
	for (k : 0 .. 2) { countDown(c[x].backed[k]) }
	if :: c[x].roundLeft == 0 -> closeRound(x); c[x].asks = false :: else fi;
	if :: !alive(x) -> forgetToken(x) :: else fi
}

inline tick() {
	printf("a tick passes\n");
	for (k : 0 .. 2) {
		countDown(n[k].life);
		countDown(n[k].quarantineLeft);
		if :: n[k].life == 0 -> n[k].owner = NOBODY :: else fi
	}
	tickFor(0);
	tickFor(1)
}

inline restart(i) {
	printf("node %d restarts empty\n", i);
	n[i].owner = NOBODY; n[i].life = 0; n[i].sealed = false; n[i].quarantineLeft = 0
}

inline seal(i) { printf("a client seals node %d\n", i); n[i].sealed = true; n[i].quarantineLeft = TTL }

inline beginRound(x, ticks) {
	if
	:: c[x].valid > 0 -> printf("client %d renews, TTL %d\n", x, ticks)
	:: else -> printf("client %d asks, TTL %d\n", x, ticks); c[x].asks = true
	fi;
	closeRound(x);
	c[x].roundLeft = ticks
}

inline release(x) { printf("client %d releases\n", x); forgetToken(x) }

/* The key expires as early as it can: a TTL after the round began. One that lives longer only refuses the other
 * client. For the same reason a call whose answer is lost needs no step: this one counts as much whether or not
 * the key stood there before. */
#define mayCall(x, i) (c[x].roundLeft > 0 && !c[x].counted[i] && (n[i].owner == NOBODY || n[i].owner == x))
#define counts(x, i) (votes(i) || (c[x].asks -> !has(quarantine) : c[x].backed[i] > 0 || !has(backed_renewal)))

inline call(x, i) {
	printf("node %d votes for client %d\n", i, x);
	n[i].owner = x; n[i].life = max(n[i].life, c[x].roundLeft);
	c[x].counted[i] = true; c[x].backed[i] = max(c[x].backed[i], c[x].roundLeft)
}

#define needed(x) (c[x].asks -> (has(majority) -> 2 : 1) : (has(renewal_majority) -> 2 : 1))

inline win(x) {
	printf("client %d has its quorum, and is valid for %d\n", x, max(c[x].valid, c[x].roundLeft));
	c[x].valid = max(c[x].valid, c[x].roundLeft); c[x].asks = false;
	closeRound(x)
}

inline sendEarlyDelete(x, i) { printf("client %d has no vote of node %d, and sends a delete\n", x, i); c[x].lateDelete[i] = true }

inline runLateDelete(x, i) {
	printf("node %d runs that delete\n", i);
	c[x].lateDelete[i] = false; n[i].owner = NOBODY; n[i].life = 0
}

#define stepsAt(x, i) \
	:: step(mayCall(x, i) && counts(x, i), call(x, i)) \
	:: step(c[x].asks && !c[x].counted[i] && !has(no_early_delete), sendEarlyDelete(x, i)) \
	:: step(c[x].lateDelete[i] && n[i].owner == x, runLateDelete(x, i))

#define stepsOf(x) \
	:: step(!c[x].asks, beginRound(x, 1)) \
	:: step(!c[x].asks, beginRound(x, 2)) \
	:: step(!c[x].asks && TTL >= 3, beginRound(x, 3)) \
	:: step(c[x].roundLeft > 0 && votesFor(x) >= needed(x), win(x)) \
	:: step(alive(x), release(x)) \
	stepsAt(x, 0) stepsAt(x, 1) stepsAt(x, 2)

#define faultsOf(i) \
	:: step(i < FORGETFUL, restart(i)) \
	:: step(!n[i].sealed, seal(i))

active proctype world() {
	do
	:: step(true, tick())
	faultsOf(0) faultsOf(1) faultsOf(2)
	stepsOf(0)
	stepsOf(1)
	od
}
