/* The lemma: no node backs two conflicting tokens at once.
 *
 * A node backs a token from when its answer counts until the TTL of that round, less the drift, has passed
 * since the round began, or until the token ends. A lease is valid only while a majority backs it, and two
 * majorities share a node. So the lemma about one node gives mutual exclusion on any number of nodes.
 *
 * The model has one node and two tokens, 0 and 1. Both acquire and renew at will, since other nodes may carry
 * either. A token that has ended begins again as a new one. Keys of further tokens, and of those that have ended,
 * only make the node refuse, and a refusal is no different from a request that is lost. A reader and a writer
 * refuse each other as two writers do.
 *
 * No connection is ever killed: any call that a token has sent may run at any time, and again. */

#include "common.pml"

mtype = {
	none,
	set_if_absent,     /* no call takes the key of another token */
	delete_own,        /* a delete compares the token */
	token_per_attempt, /* each attempt has a new token */
	no_early_delete,   /* no delete is sent for a token that can still win */
	never_shorten,     /* no call shortens the key of its token */
	from_request,      /* a backing is counted from the start of the round, not from the reply */
	drift,             /* a backing is shorter than the TTL by the drift */
	late_grant,        /* a grant that arrives after a renewal began does not count */
	late_renewal,      /* a reply to an earlier renewal does not count */
	check_after_write, /* the seal is read after the write */
	replication_id,    /* a seal is valid only for the process on which it was written */
	quarantine,        /* a grant in quarantine does not count */
	full_quarantine,   /* a quarantine lasts for the max TTL */
	backed_renewal     /* a renewal in quarantine counts only while the node backs the token */
};

#ifndef TTL
#define TTL 3 /* the max TTL, in ticks. Every round asks for 2 to TTL */
#endif
#define DRIFT 1 /* so many ticks early the node's timers may fire. They may be late by any time */
#define NOBODY 2

/* The node. */
byte owner = NOBODY, life; /* the lock's key, and its ticks left */
bool sealed = true;        /* it has a seal with its present replication id */
byte quarantineLeft;
#define votes (sealed && quarantineLeft == 0)

typedef Token {
	bool alive, renewing; /* renewing: its newest round is a renewal, not the acquire */
	byte ttl, roundLeft;  /* what that round asked for, and what is left of the backing that it can give */
	byte backed;          /* ticks for which the node backs the token */

	/* The batch that is out: a write, and the closing check behind it. */
	bool wrote, checked;
	bool isRenewal, outdated, inQuarantine; /* outdated: a newer round has begun */

	bool lateDelete, lateDeleteHits /* a delete is on its way; it bears the present token */
};
Token t[2];

#define SAFE !(t[0].backed > 0 && t[1].backed > 0)

/* Time. */

inline tick() {
	printf("a tick passes\n");
	countDown(life);
	countDown(quarantineLeft);
	if :: life == 0 -> owner = NOBODY :: else fi;
	for (k : 0 .. 1) {
		countDown(t[k].backed);
		if :: has(from_request) -> countDown(t[k].roundLeft) :: else fi
	}
}

inline keepKey() { printf("the node keeps the key a tick longer\n"); life++ }

/* The node forgets, and is sealed again (internal/core/trust/readseal.go, seal.lua). */

inline flush() {
	printf("the node is flushed, or restarts empty\n");
	owner = NOBODY; life = 0; sealed = false; quarantineLeft = 0
}

inline restartFromSnapshot(oldOwner) {
	printf("the node restarts from an old snapshot\n");
	owner = oldOwner; life = (owner == NOBODY -> 0 : 1); sealed = !has(replication_id); quarantineLeft = 0
}

inline seal() {
	printf("a client seals the node\n");
	sealed = true;
	quarantineLeft = TTL - DRIFT - (has(full_quarantine) -> 0 : 1)
}

/* A token's rounds (acquire_attempt.go, lease_renewal.go). */

inline dropBatch(c) {
	t[c].wrote = false; t[c].checked = false; t[c].isRenewal = false; t[c].outdated = false; t[c].inQuarantine = false
}

inline beginRound(c, ticks) {
	if
	:: t[c].alive -> printf("token %d renews, TTL %d\n", c, ticks); t[c].renewing = true; t[c].outdated = t[c].wrote
	:: else -> printf("token %d asks, TTL %d\n", c, ticks); t[c].alive = true
	fi;
	t[c].ttl = ticks;
	t[c].roundLeft = ticks - (has(drift) -> DRIFT : 0)
}

inline end(c) {
	printf("token %d ends, and sends its delete\n", c);
	t[c].alive = false; t[c].renewing = false; t[c].ttl = 0; t[c].roundLeft = 0; t[c].backed = 0;
	dropBatch(c);
	if :: owner == c -> owner = NOBODY; life = 0 :: else fi;
	t[c].lateDelete = true; t[c].lateDeleteHits = !has(token_per_attempt)
}

/* Calls on the node (acquire.lua, extend.lua, release.lua). */

#define mayWrite(c) (t[c].alive && (owner == c || owner == NOBODY || !has(set_if_absent)))

inline write(c) {
	printf("the node runs the call of token %d\n", c);
	if
	:: owner != c -> life = t[c].ttl - DRIFT
	:: owner == c && t[c].renewing -> life = max(life, t[c].ttl - DRIFT)
	:: else /* a repeated acquire leaves its key as it is */
	fi;
	owner = c; t[c].wrote = true; t[c].isRenewal = t[c].renewing
}

/* An earlier call, with the shortest TTL. keepKey stands for longer ones. */
inline writeLate(c) {
	printf("the node runs an old call of token %d, whose answer is lost\n", c);
	if :: owner != c || !has(never_shorten) -> life = 1 :: else fi;
	owner = c
}

inline check(c) {
	printf("the node shows its seal to token %d\n", c);
	t[c].checked = true; t[c].inQuarantine = !votes
}

inline sendEarlyDelete(c) {
	printf("token %d has no vote here, and sends a delete\n", c);
	t[c].lateDelete = true; t[c].lateDeleteHits = true
}

inline runLateDelete(c) {
	printf("the node runs a late delete of token %d\n", c);
	if :: owner == c && t[c].lateDeleteHits || !has(delete_own) -> owner = NOBODY; life = 0 :: else fi
}

/* Answers (internal/core/trust/answer.go, RecordVote and RecordExtend of protocol.State). The library counts fewer: it
 * does not count a renewal that had to set the key again after somebody deleted it. */

#define grantCounts(c) ((!t[c].outdated || !has(late_grant)) && (!t[c].inQuarantine || !has(quarantine)))
#define renewalCounts(c) ((!t[c].outdated || !has(late_renewal)) && (!t[c].inQuarantine || t[c].backed > 0 || !has(backed_renewal)))

inline hear(c) {
	if
	:: (t[c].isRenewal -> renewalCounts(c) : grantCounts(c)) ->
		printf("token %d counts the answer\n", c);
		t[c].backed = max(t[c].backed, t[c].roundLeft)
	:: else -> printf("token %d does not count the answer\n", c)
	fi;
	dropBatch(c)
}

inline loseAnswer(c) { printf("the answer for token %d is lost\n", c); dropBatch(c) }

#define stepsOf(c) \
	:: step(true, beginRound(c, 2)) \
	:: step(TTL >= 3, beginRound(c, 3)) \
	:: step(TTL >= 4, beginRound(c, 4)) \
	:: step(TTL >= 5, beginRound(c, 5)) \
	:: step(t[c].alive, end(c)) \
	:: step(mayWrite(c) && !t[c].wrote, write(c)) \
	:: step(mayWrite(c) && t[c].renewing, writeLate(c)) \
	:: step(t[c].alive && !t[c].checked && (t[c].wrote || !has(check_after_write)), check(c)) \
	:: step(t[c].wrote && t[c].checked, hear(c)) \
	:: step(t[c].wrote, loseAnswer(c)) \
	:: step(t[c].alive && !t[c].renewing && t[c].backed == 0 && !has(no_early_delete), sendEarlyDelete(c)) \
	:: step(t[c].lateDelete, runLateDelete(c)) \
	:: step(t[c].alive, restartFromSnapshot(c))

active proctype world() {
	do
	:: step(true, tick())
	:: step(owner != NOBODY && life < TTL - DRIFT, keepKey())
	:: step(true, flush())
	:: step(true, restartFromSnapshot(NOBODY))
	:: step(!sealed, seal())
	stepsOf(0)
	stepsOf(1)
	od
}
