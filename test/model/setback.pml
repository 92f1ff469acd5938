/* A quarantine on a server whose clock is set back, or whose successor's clock is behind.
 *
 * The quarantine key expires at a time of day, so the step lengthens it. Clients store a bound with the key, and cut the
 * key to that bound. They also end a quarantine that they have waited out by their own clock.
 * A bound counts only beside the seal with which it was written. Exclusion does not need that condition here.
 *
 * The claim: the node stays in quarantine for as long as any client that sealed it needs. The key stands for the ledger's
 * marker as well. No clock jumps forward, and two seals with a time never have the same text. */

#include "common.pml"

mtype = {
	none,
	stored_bound, /* a quarantine is cut to a stored bound, and not to the length that the reader would give it */
	bound_covers, /* a new bound covers what is left of the running quarantine */
	waited_out,   /* a client ends a quarantine only after all the time that it has read */
	read_of_seal  /* and only if the node still has the seal with which it read that time */
};

#define SHORT 2
#define LONG 4 /* with the lag of a failover, or for the leases of an earlier max TTL */
#define MOST 7 /* the steps add up to no more */

/* What a search with -DREACH must find. */
#define CUT 1
#define UNCUT 2
#ifndef REACH
#define REACH 0
#endif

/* The texts of a seal. All others have a time. All seals without a time look the same. */
#define MISSING 0
#define TIMELESS 1

byte seal = TIMELESS;
byte left;   /* by the server's clock */
byte needed; /* in real time, by the client that needs most */

/* The two copies of the bound; 0 if there is none. */
#define IN_KEY 0
#define IN_LEDGER 1
byte bound[2], boundFor[2];

/* A client that waits for the quarantine. */
byte watched = MISSING; /* the seal that it has read */
byte wait;

bool reached;
#define SAFE (left >= needed && !reached)

#define min(x, y) ((x) < (y) -> (x) : (y))
#define isForSeal(i) (seal != MISSING && boundFor[i] == seal)
#define limit(i) (bound[i] > 0 && isForSeal(i) -> bound[i] : MOST)
#define longest (has(stored_bound) -> min(limit(IN_KEY), limit(IN_LEDGER)) : SHORT)

/* The seal gets a text that nobody remembers. */
inline dateSeal() {
	seal = TIMELESS + 1;
	do
	:: seal == boundFor[IN_KEY] || seal == boundFor[IN_LEDGER] || seal == watched -> seal++
	:: else -> break
	od
}

inline eraseBound(i) { bound[i] = 0; boundFor[i] = MISSING }

inline storeBound(ticks) {
	bound[IN_KEY] = ticks; boundFor[IN_KEY] = seal;
	bound[IN_LEDGER] = ticks; boundFor[IN_LEDGER] = seal
}

inline cut() {
	printf("a client cuts %d ticks to at most %d\n", left, longest);
	reached = REACH == CUT && left > longest || REACH == UNCUT && min(left, longest) > LONG;
	left = min(left, longest)
}

/* With 0 ticks, this only corrects the seal's time. */
inline writeSeal(ticks) {
	printf("a client seals, and needs %d ticks\n", ticks);
	left = max(min(left, longest), ticks);
	needed = max(needed, ticks);
	dateSeal();
	if
	:: has(bound_covers) -> storeBound(left)
	:: else -> storeBound(ticks)
	fi
}

inline watch() {
	printf("a client reads the seal and the quarantine\n");
	watched = seal;
	wait = (has(waited_out) -> min(left, longest) : SHORT)
}

#define hasWaited (watched != MISSING && wait == 0 && (watched == seal || !has(read_of_seal)))

inline endQuarantine() {
	printf("a client has waited, and ends the quarantine\n");
	left = 0;
	eraseBound(IN_KEY); eraseBound(IN_LEDGER)
}

inline clearTime() { printf("a client has waited, and clears the seal's time\n"); seal = TIMELESS; watched = MISSING }

inline rewriteTerm() { printf("a client writes the same seal again\n"); left = min(left, longest); storeBound(left) }

inline setBack() { printf("the clock is set back by a tick\n"); left++ }

inline evictSeal() { printf("the seal is evicted\n"); seal = MISSING }

inline evictBound(i) { printf("copy %d of the bound is evicted or expires\n", i); eraseBound(i) }

inline tick() { printf("a tick passes\n"); countDown(left); countDown(needed); countDown(wait) }

active proctype world() {
	do
	:: step(true, tick())
	:: step(left < MOST, setBack())
	:: step(true, writeSeal(SHORT))
	:: step(true, writeSeal(LONG))
	:: step(seal != MISSING, writeSeal(0))
	:: step(seal != MISSING, rewriteTerm())
	:: step(true, cut())
	:: step(true, watch())
	:: step(hasWaited, endQuarantine())
	:: step(hasWaited, clearTime())
	:: step(true, evictSeal())
	:: step(true, evictBound(IN_KEY))
	:: step(true, evictBound(IN_LEDGER))
	od
}
