/* A design that is not built: a long mutex of package redsync puts its lost key back on a single node.
 *
 * It would do so while the node is in quarantine, and within a max TTL of its last good round. Nobody knows its value, so
 * nobody else unlocks it, except by Break. Two mutexes want the lock, and their keys never expire. The design holds unless
 * the node loses its data after a Break: it then forgets the Break's mark too, and the mutex takes that for a loss of its key. */

#include "common.pml"

mtype = {
	none,
	puts_back, /* a round sets an absent key while the node is in quarantine */
	no_gap     /* but only if the last good round was less than a max TTL ago */
};

#define MAX_TTL 2
#define QUARANTINE (MAX_TTL + 1)
#ifndef FORGETS_BREAKS
#define FORGETS_BREAKS false /* the node may lose its data after a Break */
#endif

#define NOBODY 2
byte key = NOBODY, quarantine;
bool anyBreak;

bool holds[2];     /* its program relies on the lock */
bool refreshes[2]; /* it has not found the lock lost */
byte trust[2];     /* the ticks until its last good round is a max TTL ago */
byte mark[2];      /* the ticks for which the node knows that it was broken */
bool asked[2];     /* it has run a round in this tick */
bool exposed[2];   /* it was broken, or has let a tick pass without a round */
bool followed[2];  /* the other mutex was granted the lock since its own grant */

bool overlap, comeback;
#define SAFE (!overlap && !comeback)

inline lock(i) {
	printf("mutex %d is granted the lock\n", i);
	overlap = holds[1 - i] && !exposed[1 - i];
	followed[1 - i] = holds[1 - i];
	key = i; holds[i] = true; refreshes[i] = true; trust[i] = MAX_TTL; mark[i] = 0; asked[i] = true
}

#define mayPutBack(i) (has(puts_back) && key == NOBODY && quarantine > 0 && mark[i] == 0 && (trust[i] > 0 || !has(no_gap)))

inline round(i) {
	if
	:: key == i -> printf("mutex %d finds its key\n", i)
	:: mayPutBack(i) -> printf("mutex %d puts its key back\n", i); key = i
	:: else -> printf("mutex %d has lost the lock\n", i); refreshes[i] = false
	fi;
	comeback = key == i && followed[i];
	trust[i] = (key == i -> MAX_TTL : 0);
	asked[i] = true
}

inline unlock(i) {
	printf("mutex %d unlocks\n", i);
	key = (key == i -> NOBODY : key);
	holds[i] = false; refreshes[i] = false; trust[i] = 0; asked[i] = false; exposed[i] = false; followed[i] = false
}

inline breakLock(i) { printf("mutex %d is broken\n", i); key = NOBODY; mark[i] = MAX_TTL; exposed[i] = true; anyBreak = true }

inline forget() { printf("the node loses its data\n"); key = NOBODY; mark[0] = 0; mark[1] = 0; asked[0] = false; asked[1] = false; quarantine = QUARANTINE }

inline tick() {
	printf("a tick passes\n");
	countDown(quarantine);
	for (k : 0 .. 1) {
		exposed[k] = exposed[k] || refreshes[k] && !asked[k];
		asked[k] = false;
		countDown(trust[k]);
		countDown(mark[k])
	}
}

#define stepsOf(i) \
	:: step(!holds[i] && key == NOBODY && quarantine == 0, lock(i)) \
	:: step(refreshes[i], round(i)) \
	:: step(holds[i], unlock(i)) \
	:: step(key == i, breakLock(i))

active proctype world() {
	do
	:: step(true, tick())
	:: step(!anyBreak || FORGETS_BREAKS, forget())
	stepsOf(0) stepsOf(1)
	od
}
