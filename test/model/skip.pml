/* With best effort, a master's fencing tokens are above all of the master that it replaces, although both grant locks at once.
 *
 * One node has a chain of masters. Each takes over with any counter that its predecessor has had so far, of which the model
 * tries none and the latest. Its clock is right, or a tick late. An old master goes on for LAG ticks.
 *
 * The model dates a loss at once, and the code when a client notices it. So GAP stands for this condition: after each loss,
 * and on a new Redis, a lock is taken at least that long before the next loss.
 *
 * Unlike the other models, this one keeps dates: the chain is finite, and so is the time that matters. As in fence.pml, grants
 * use numbers more slowly than clocks run. The slow rise of the floor is left out: it acts like a few more grants. */

#include "common.pml"

mtype = {
	none,
	skip_ahead,  /* a master that may have lost counters gives no token below a floor, which is ahead of the time of the loss */
	skip_the_lag /* the floor is further ahead than an old master can go on */
};

#define MASTERS 3
#define PER_TICK 4 /* numbers; a master makes at most one grant in a tick */
#define LAG 2      /* ticks */
#define SKIP (has(skip_the_lag) -> 2 * LAG : LAG)
#ifndef GAP
#define GAP 3      /* ticks from the notice of a loss to the next loss, at least */
#endif
#define END 10     /* ticks */

typedef Master {
	byte counter, floor, lowest; /* lowest is its first token, and its counter its last if it has given any */
	byte replacedAt = END;
	bool isLate, hasGranted      /* in this tick */
};
Master m[MASTERS];
byte now = 1, current, lostAt;

#define isAbove(i, j) (m[i].lowest == 0 || m[j].lowest == 0 || m[i].lowest > m[j].counter)
#define SAFE (isAbove(1, 0) && isAbove(2, 0) && isAbove(2, 1))
#define clockOf(i) ((now - m[i].isLate) * PER_TICK)

inline tick() {
	now++;
	printf("it is tick %d\n", now);
	for (k : 0 .. MASTERS - 1) { m[k].hasGranted = false }
}

/* internal/core/fencing/skip.go */
inline takeOver(copied, late) {
	m[current + 1].counter = copied;
	m[current].replacedAt = now;
	current++;
	lostAt = now;
	m[current].isLate = late;
	m[current].floor = (has(skip_ahead) -> clockOf(current) + SKIP * PER_TICK : 0);
	printf("master %d takes over with the counter %d and the floor %d\n", current, m[current].counter, m[current].floor)
}

inline grant(i) {
	m[i].counter = max(max(clockOf(i), m[i].floor), m[i].counter + 1);
	m[i].lowest = (m[i].lowest == 0 -> m[i].counter : m[i].lowest);
	m[i].hasGranted = true;
	printf("master %d gives the token %d\n", i, m[i].counter)
}

#define mayTakeOver (current < MASTERS - 1 && (current == 0 || now >= lostAt + GAP))
#define mayGrant(i) (i <= current && !m[i].hasGranted && now <= m[i].replacedAt + LAG)

active proctype world() {
end:	do
	:: step(now < END, tick())
	:: step(mayTakeOver, takeOver(0, false))
	:: step(mayTakeOver, takeOver(0, true))
	:: step(mayTakeOver, takeOver(m[current].counter, false))
	:: step(mayTakeOver, takeOver(m[current].counter, true))
	:: step(mayGrant(0), grant(0))
	:: step(mayGrant(1), grant(1))
	:: step(mayGrant(2), grant(2))
	od
}
