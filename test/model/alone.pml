/* A long mutex of package redsync puts its key back on a single node that has forgotten it.
 *
 * Two mutexes want the lock, and their keys never expire. A Break stands for an unlock by value too, and a DEL for one
 * that leaves no mark. The rules are in protocol/forgotten.go. The claims:
 *
 *   - A mutex that is neither broken nor cut off keeps the lock, whatever the node loses and however long it is down.
 *   - A key that was deleted never returns.
 *
 * They hold unless the node forgets a Break before the mutex has seen it, or is down after a mutex was cut off. */

#include "common.pml"

mtype = {
	none,
	puts_back,     /* a round sets a key that the node has forgotten */
	in_quarantine, /* but only while the node is in quarantine */
	new_loss,      /* and not if the node has shown the key since its last loss */
	marked,        /* a refill that a mark refuses ends the mutex */
	yields         /* after a gap of the max TTL, a mutex leaves the start of the quarantine to a successor */
};

#define MAX_TTL 2
#define QUARANTINE (MAX_TTL + 1)
#ifndef FORGETS_BREAKS
#define FORGETS_BREAKS false /* the node may lose its data before a mutex has seen that it was broken */
#endif
#ifndef LATE_OUTAGES
#define LATE_OUTAGES false /* the node may be down while a mutex that was cut off still refreshes */
#endif

#define NOBODY 2
byte key = NOBODY, quarantine;
bool down;

bool holds[2];     /* its program relies on the lock */
bool refreshes[2]; /* it has not found the lock lost */
byte trust[2];     /* the ticks until its last good round is a max TTL ago */
byte mark[2];      /* the ticks for which the node knows that it was broken */
bool shown[2];     /* the node has shown its key since its last loss */
bool asked[2];     /* it has run a round in this tick */
bool cut[2];       /* it has let a tick pass without a round, although the node was up */
bool deleted[2];   /* by a Break or a DEL */

#define isProtected(i) (holds[i] && !cut[i] && !deleted[i])
#define keeps(i) (!isProtected(i) || refreshes[i] && (key == i || key == NOBODY && quarantine > 0))
#define returns(i) (deleted[i] && key == i)
#define SAFE (keeps(0) && keeps(1) && !returns(0) && !returns(1))

inline lock(i) {
	printf("mutex %d is granted the lock\n", i);
	key = i; holds[i] = true; refreshes[i] = true; trust[i] = MAX_TTL; asked[i] = true
}

#define isForgotten(i) (key == NOBODY && (quarantine > 0 && (!shown[i] || !has(new_loss)) || quarantine == 0 && !has(in_quarantine)))
#define mustYield(i) (has(yields) && trust[i] == 0 && quarantine == QUARANTINE)

inline round(i) {
	if
	:: key == i -> printf("mutex %d finds its key\n", i)
	:: isForgotten(i) && mustYield(i) -> printf("mutex %d yields\n", i)
	:: isForgotten(i) && !mustYield(i) && mark[i] > 0 && !has(marked) -> printf("mutex %d is refused\n", i)
	:: isForgotten(i) && !mustYield(i) && mark[i] == 0 && has(puts_back) -> printf("mutex %d puts its key back\n", i); key = i
	:: else -> printf("mutex %d has lost the lock\n", i); refreshes[i] = false
	fi;
	trust[i] = (key == i -> MAX_TTL : trust[i]);
	shown[i] = shown[i] || key == i;
	asked[i] = true
}

inline unlock(i) {
	printf("mutex %d unlocks\n", i);
	key = (key == i -> NOBODY : key);
	holds[i] = false; refreshes[i] = false; trust[i] = 0; mark[i] = 0; shown[i] = false; asked[i] = false; cut[i] = false; deleted[i] = false
}

inline breakLock(i) { printf("mutex %d is broken\n", i); key = (key == i -> NOBODY : key); mark[i] = MAX_TTL; deleted[i] = true; asked[i] = false }
inline deleteKey(i) { printf("the key of mutex %d is deleted\n", i); key = NOBODY; deleted[i] = true }

inline stop() { printf("the node stops\n"); down = true }

inline forget() {
	printf("the node loses its data\n");
	key = NOBODY; quarantine = QUARANTINE; down = false;
	for (k : 0 .. 1) { mark[k] = 0; shown[k] = false; asked[k] = false }
}

inline tick() {
	printf("a tick passes\n");
	quarantine = (down || quarantine == 0 -> quarantine : quarantine - 1);
	for (k : 0 .. 1) {
		cut[k] = cut[k] || refreshes[k] && !asked[k] && !down;
		asked[k] = false;
		countDown(trust[k]);
		countDown(mark[k])
	}
}

#define isUnaware(i) (refreshes[i] && deleted[i])
#define isStale(i) (refreshes[i] && cut[i])
/* The mutex runs a round before the mark expires on which it depends. */
#define needsMark(i) (isUnaware(i) && !shown[i] && quarantine > 0)
#define missesMark(i) (needsMark(i) && mark[i] == 1 && !asked[i])

#define stepsOf(i) \
	:: step(!down && !holds[i] && key == NOBODY && quarantine == 0, lock(i)) \
	:: step(!down && refreshes[i], round(i)) \
	:: step(!down && holds[i], unlock(i)) \
	:: step(!down && refreshes[i] && !deleted[i], breakLock(i)) \
	:: step(!down && key == i && (shown[i] || quarantine == 0), deleteKey(i))

active proctype world() {
	do
	:: step(!missesMark(0) && !missesMark(1), tick())
	:: step(!isStale(0) && !isStale(1) || LATE_OUTAGES, stop())
	:: step(!isUnaware(0) && !isUnaware(1) || FORGETS_BREAKS, forget())
	stepsOf(0) stepsOf(1)
	od
}
