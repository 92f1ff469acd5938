/* A TTL above the max TTL: the keys stay for the TTL, and the holder trusts each round for the max TTL.
 *
 * The holder acquires with the max TTL, lengthens its keys with a round of extends, and only then has a lease. Later
 * rounds renew, with the whole TTL, or refresh, with what is left of it. Calls are as coarse as in lock.pml.
 *
 * A rival takes the vote of any node that is free. Its keys expire as early as they can. */

#include "common.pml"

mtype = {
	none,
	capped_validity, /* a round makes a lease valid for at most the max TTL */
	capped_backing,  /* a node backs a token for at most the max TTL after a round */
	short_attempt,   /* an acquire is sent with the max TTL */
	lengthen_first,  /* the caller gets its lease only when a quorum has the whole TTL */
	keep_keys,       /* a lease that runs out keeps its keys until it is released */
	only_the_rest,   /* a refresh is sent with what is left of the TTL */
	sweeper_holds,   /* only a client that holds the lock deletes the key of another */
	sweeps_long_keys /* it deletes only a key that outlasts the max TTL */
};

#ifndef TTL
#define TTL 4
#endif
#define MAX_TTL 2 /* and the quarantine */
#define trusted(ticks, capped) ((capped) && (ticks) > MAX_TTL -> MAX_TTL : (ticks))

byte life[3], quarantineLeft[3]; /* life: of the holder's key; 0 for none */
bool forgot;                     /* a node has restarted since the attempt began */
byte rival[3];                   /* ticks for which each node backs the rival */

#define IDLE 0
#define ASKS 1
#define WON 2
#define HOLDS 3
#define RAN_OUT 4
byte phase, valid, backed[3];
byte asked, promised;     /* ticks left of the latest TTL that was asked for, and of the latest that the caller got */
byte sent, roundLeft;     /* ticks left of the open round's TTL, and of the validity that it can give */
bool counted[3];

#define quorum(a, b, c) ((a) + (b) + (c) >= 2)
#define longest max(life[0], max(life[1], life[2]))
#define shared(i) (backed[i] > 0 && rival[i] > 0)

#define EXCLUSION !(valid > 0 && quorum(rival[0] > 0, rival[1] > 0, rival[2] > 0))
#define LEMMA !(shared(0) || shared(1) || shared(2))
#define SHORT_ATTEMPT (phase != ASKS || longest <= MAX_TTL)
#define KEYS_STAY (forgot || quorum(life[0] >= promised, life[1] >= promised, life[2] >= promised))
#define KEYS_EXPIRE (longest <= asked)
#define SAFE (EXCLUSION && LEMMA && SHORT_ATTEMPT && KEYS_STAY && KEYS_EXPIRE)

inline closeRound() { sent = 0; roundLeft = 0; for (k : 0 .. 2) { counted[k] = false } }

inline deleteKeys() { for (k : 0 .. 2) { life[k] = 0; backed[k] = 0 } }

inline end() { closeRound(); deleteKeys(); phase = IDLE; valid = 0; asked = 0; promised = 0; forgot = false }

inline tick() {
	printf("a tick passes\n");
	for (k : 0 .. 2) { countDown(life[k]); countDown(quarantineLeft[k]); countDown(backed[k]); countDown(rival[k]) }
	countDown(valid); countDown(asked); countDown(promised); countDown(sent); countDown(roundLeft);
	if :: roundLeft == 0 -> closeRound() :: else fi;
	if
	:: phase == ASKS && roundLeft == 0 || phase == WON && valid == 0 -> end()
	:: phase == HOLDS && valid == 0 ->
		printf("the lease runs out\n");
		phase = RAN_OUT; closeRound();
		for (k : 0 .. 2) { backed[k] = 0 } /* no round follows, so no backing counts any more */
		if :: !has(keep_keys) -> deleteKeys() :: else fi
	:: else
	fi
}

/* A seal that comes later only keeps the node from voting for longer. */
inline restart(i) {
	printf("node %d restarts empty, and is sealed\n", i);
	life[i] = 0; quarantineLeft[i] = MAX_TTL; forgot = (phase != IDLE); promised = 0
}

inline beginRound() { for (k : 0 .. 2) { counted[k] = false }; roundLeft = trusted(sent, has(capped_validity)) }

inline ask() { printf("the holder asks\n"); phase = ASKS; asked = TTL; sent = (has(short_attempt) -> MAX_TTL : TTL); beginRound() }
inline renew() { printf("the holder extends by the whole TTL\n"); asked = TTL; sent = TTL; beginRound() }
inline refresh() { printf("the holder refreshes\n"); sent = (has(only_the_rest) -> asked : TTL); beginRound() }
inline release() { printf("the holder releases\n"); end() }

/* Outside a quarantine, a node that backs the rival has the rival's key. */
#define counts(i) (quarantineLeft[i] == 0 -> rival[i] == 0 : phase != ASKS && backed[i] > 0)

inline call(i) {
	printf("node %d votes for the holder\n", i);
	life[i] = max(life[i], sent); counted[i] = true;
	backed[i] = max(backed[i], (has(capped_backing) -> trusted(roundLeft, true) : sent))
}

inline win() {
	valid = max(valid, roundLeft);
	printf("the holder has its quorum, and is valid for %d\n", valid);
	phase = (phase == ASKS && has(lengthen_first) -> WON : HOLDS);
	if :: phase == HOLDS && !forgot -> promised = asked :: else fi;
	closeRound()
}

#define isFree(i) (life[i] == 0 && quarantineLeft[i] == 0)

inline grantRival(i) { printf("node %d votes for the rival\n", i); rival[i] = MAX_TTL }

#define isLeftOver(i) (life[i] > (has(sweeps_long_keys) -> MAX_TTL : 0))
#define maySweep (!has(sweeper_holds) || quorum(rival[0] > 0, rival[1] > 0, rival[2] > 0))

inline sweep(i) { printf("the rival deletes the holder's key on node %d\n", i); life[i] = 0 }

#define stepsAt(i) \
	:: step(true, restart(i)) \
	:: step(roundLeft > 0 && !counted[i] && counts(i), call(i)) \
	:: step(isLeftOver(i) && maySweep, sweep(i)) \
	:: step(isFree(i), grantRival(i))

active proctype world() {
	do
	:: step(true, tick())
	:: step(phase == IDLE, ask())
	:: step(phase == WON || phase == HOLDS, renew())
	:: step(phase == HOLDS, refresh())
	:: step(quorum(counted[0], counted[1], counted[2]), win())
	:: step(phase != IDLE, release())
	stepsAt(0) stepsAt(1) stepsAt(2)
	od
}
