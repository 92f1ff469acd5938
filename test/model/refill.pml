/* The refreshes of package redsync put back the keys that nodes lost, and undo no unlock by value.
 *
 * One holder has a long lease on three nodes, and its keys never expire. Any process that knows the value may unlock
 * it, which the holder cannot tell from a loss of data. An unlock is undone if a quorum shows the value afterwards.
 * The model has no ticks: a gap begins, and a quarantine ends, at any time. The rules are in protocol/byvalue.go. */

#include "common.pml"

mtype = {
	none,
	minority,      /* the nodes that were refilled since the last successful round never form a quorum */
	seen_absent,   /* a refresh refills only a node that lacked the key in the round before */
	seen_quorum,   /* and only if that round succeeded, or the node was in quarantine */
	no_gap,        /* and only if the last successful round began less than a max TTL ago */
	in_quarantine  /* a node in quarantine is refilled after a failed round, too */
};

/* The scenes. */
#define EVERYWHERE 1 /* the unlock reaches all nodes, and leaves no marks, as the original redsync's. Nodes restart at will */
#define MARKED 2     /* it misses a node, and leaves marks for a max TTL, in which no node restarts */
#define UNMARKED 4   /* it misses a node, leaves no marks, and overlaps no round. No node ever restarts */
#define ROLLING 8    /* no unlock. One node at a time is down, and ROUNDS rounds lie between two returns */
#define FORGOTTEN 16 /* as MARKED, but nodes restart at will. This lies beyond the claim */
#ifndef SCENES
#define SCENES (EVERYWHERE | MARKED | UNMARKED | ROLLING)
#endif
#define ROUNDS 3 /* one finds the key absent, one sets it, and one counts it */
byte scene;

#define NOBODY 3
bool value[3] = true, quarantined[3], marked[3], unlocked;
byte down = NOBODY, roundsOwed;

#define SILENT 0
#define MINE 1
#define SET 2
#define ABSENT 3
#define FORGOT 4 /* absent, and in quarantine */
byte answer[3];
bool sets[3];                         /* the open round may set the key */
bool confirmed[3] = true, refilled[3]; /* in the last successful round; since it began */
bool gap;

#define count(p) (p(0) + p(1) + p(2))
#define shows(i) value[i]
#define isMine(i) (answer[i] == MINE)
#define isGone(i) (confirmed[i] && answer[i] > MINE)
#define isMarked(i) marked[i]
#define isRefilled(i) refilled[i]
#define isAwaited(i) (answer[i] == SILENT && down != i)
#define isFree(i) (!value[i] && !quarantined[i])

/* A round that finds the key gone from a quorum ends the lease. The holder goes on here, as if it had missed that. */
#define STAYS_UNLOCKED !(unlocked && count(shows) >= 2)
#define SURVIVES (scene != ROLLING || count(shows) > 0 && count(isGone) < 2 && count(isFree) < 2)
#define SAFE (STAYS_UNLOCKED && SURVIVES)

#define lacked(i) (answer[i] >= ABSENT || answer[i] == SILENT && !has(seen_absent))
#define isDue(i) (lacked(i) && (count(isMine) >= 2 || !has(seen_quorum)) || answer[i] == FORGOT && has(in_quarantine))

inline nextRound() {
	if
	:: count(isMine) >= 2 ->
		printf("the round succeeds, and the next begins\n");
		gap = false;
		for (k : 0 .. 2) { confirmed[k] = isMine(k); refilled[k] = sets[k] }
	:: else -> printf("the round fails, and the next begins\n")
	fi;
	for (k : 0 .. 2) {
		sets[k] = isDue(k) && (!gap || !has(no_gap)) && (count(isRefilled) == refilled[k] || !has(minority));
		refilled[k] = refilled[k] || sets[k]
	}
	for (k : 0 .. 2) { answer[k] = SILENT }
	countDown(roundsOwed)
}

inline call(i) {
	if
	:: value[i] -> printf("node %d shows the value\n", i); answer[i] = MINE
	:: !value[i] && sets[i] && !marked[i] -> printf("node %d is refilled\n", i); answer[i] = SET; value[i] = true
	:: else -> printf("node %d lacks the key\n", i); answer[i] = (quarantined[i] -> FORGOT : ABSENT)
	fi
}

/* An extend that is still on its way has passed its not-after time. */
inline beginGap() {
	printf("a max TTL passes without a successful round\n");
	gap = true;
	for (k : 0 .. 2) { marked[k] = false; sets[k] = false; answer[k] = SILENT }
}

inline unlock(missed) {
	if
	:: missed == NOBODY -> printf("the value is unlocked on all nodes\n")
	:: else -> printf("the value is unlocked, except on node %d\n", missed)
	fi;
	unlocked = true;
	for (k : 0 .. 2) { value[k] = value[k] && k == missed; marked[k] = (scene == MARKED || scene == FORGOTTEN) && k != missed }
}

inline restart(i) { printf("node %d restarts empty\n", i); value[i] = false; marked[i] = false; quarantined[i] = true }
inline stop(i) { printf("node %d stops\n", i); down = i }
inline comeBack(i) { restart(i); down = NOBODY; roundsOwed = ROUNDS + (answer[i] != SILENT) }
inline endQuarantine(i) { printf("the quarantine of node %d ends\n", i); quarantined[i] = false }

#define mayRestart (scene == EVERYWHERE || scene == FORGOTTEN || scene == MARKED && count(isMarked) == 0)
#define mayMiss (scene == MARKED || scene == FORGOTTEN || scene == UNMARKED && count(isAwaited) == 3)

#define stepsAt(i) \
	:: step(isAwaited(i), call(i)) \
	:: step(mayMiss && !unlocked, unlock(i)) \
	:: step(mayRestart, restart(i)) \
	:: step(scene == ROLLING && down == NOBODY, stop(i)) \
	:: step(down == i && roundsOwed == 0, comeBack(i)) \
	:: step(quarantined[i] && roundsOwed == 0, endQuarantine(i))

#define choose(s) :: SCENES & s -> scene = s

active proctype world() {
	if choose(EVERYWHERE) choose(MARKED) choose(UNMARKED) choose(ROLLING) choose(FORGOTTEN) fi;
	do
	:: step(scene != ROLLING || count(isAwaited) == 0, nextRound())
	:: step(scene != ROLLING, beginGap())
	:: step(scene == EVERYWHERE && !unlocked, unlock(NOBODY))
	stepsAt(0) stepsAt(1) stepsAt(2)
	od
}
