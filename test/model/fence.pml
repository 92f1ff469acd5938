/* Fencing tokens rise in the order of the leases, on three nodes that forget their counters.
 *
 * Mutual exclusion is taken from lock.pml, so attempts come one after another. Each may be given
 * up at any point. A grant takes a block of two numbers from a counter, which stores the block's end. The
 * lease has the first number. The second is for a hand-over, which the model takes to follow every grant.
 *
 * A node without a counter goes on from its clock. Numbers are therefore times, and the model keeps them relative
 * to the true time NOW: every tick moves them down by PER_TICK. The library's numbers are microseconds, so attempts
 * are assumed to use them more slowly than clocks run. A client's proposal is left out: it acts like a clock that
 * is a little early. */

#include "common.pml"

mtype = {
	none,
	highest,         /* a lease takes the highest block of its quorum */
	write_back,      /* a block on which the quorum disagreed is written back */
	write_back_most, /* the block is written back to a quorum */
	block_end,       /* a counter stores the end of the block */
	quarantine,      /* a node that forgot does not vote for a quarantine */
	near_clocks      /* a node refuses a write-back that is far ahead of its clock, and nodes whose clocks are far apart do not vote together */
};

#ifndef FORGETFUL
#define FORGETFUL 1 /* so many nodes may restart, empty or with an old counter, again and again */
#endif
#ifndef WRONG_CLOCKS
#define WRONG_CLOCKS 1 /* so many of those may come back with a clock that is late or early */
#endif
#ifndef LATE
#define LATE 1 /* such a clock is so many ticks late, or one tick early, or FAR early */
#endif
#define BLOCK 2
#define ATTEMPTS 2                     /* in one tick, at most */
#define PER_TICK (BLOCK * ATTEMPTS)
#define QUARANTINE 4                   /* ticks */
#define TTL 2                          /* ticks that an attempt may take */
#define LIMIT PER_TICK                 /* a quarter of the quarantine */
#define FAR (5 * PER_TICK)             /* more than a quarantine */
#define NOW (FAR + 2 * PER_TICK)
#define PAST 1                         /* any number below all clocks; 0 is no number */

typedef Node {
	byte counter, clock = NOW, quarantineLeft;
	byte gave, told; /* to the open attempt: the end of a block, and its clock */
	bool raised      /* it took the write-back */
};
Node n[3];

mtype:phase = { idle, asking, writingBack };
mtype:phase phase = idle;
byte attempts;      /* in this tick */
byte value;         /* the end of the block that is written back */
byte ttlLeft;       /* of the open attempt */
byte newest;        /* the last fencing token in use: the end of the last lease's block */
bool fell;

#define SAFE !fell
#define age(x) x = ((x) > PER_TICK + PAST -> (x) - PER_TICK : ((x) > 0 -> PAST : 0))

inline restart(i, oldCounter) {
	printf("node %d restarts with the counter %d\n", i, oldCounter);
	n[i].counter = oldCounter;
	n[i].quarantineLeft = (has(quarantine) -> QUARANTINE : 0)
}

inline restartWithClock(i, time) {
	printf("node %d restarts empty with the clock %d; the true time is %d\n", i, time, NOW);
	n[i].counter = 0; n[i].clock = time;
	n[i].quarantineLeft = (has(quarantine) -> QUARANTINE : 0)
}

/* An attempt (internal/core/fencing, internal/core/protocol/fence.go). */

inline begin() { printf("an attempt begins\n"); phase = asking; attempts++; ttlLeft = TTL }

inline clearAnswers() { for (k : 0 .. 2) { n[k].gave = 0; n[k].told = 0; n[k].raised = false } }

inline endAttempt() {
	phase = idle; value = 0; ttlLeft = 0;
	clearAnswers();
	/* A counter that is behind its clock acts like none. Dropping it only saves states. */
	for (k : 0 .. 2) {
		if :: n[k].counter + BLOCK <= n[k].clock -> n[k].counter = 0 :: else fi
	}
}

inline tick() {
	printf("a tick passes, and all numbers move down by %d\n", PER_TICK);
	attempts = 0; countDown(ttlLeft);
	age(value); age(newest);
	for (k : 0 .. 2) { age(n[k].counter); age(n[k].gave); countDown(n[k].quarantineLeft) }
	if :: ttlLeft == 0 -> endAttempt() :: else fi
}

inline giveUp() { printf("the attempt is given up\n"); endAttempt() }

/* acquire.lua. */
inline ask(i) {
	n[i].gave = max(n[i].clock, n[i].counter + BLOCK);
	n[i].counter = n[i].gave - (has(block_end) -> 0 : BLOCK - 1);
	n[i].told = n[i].clock;
	printf("node %d gives the block that ends with %d\n", i, n[i].gave)
}

#define number (value - BLOCK + 1)

inline grant() {
	printf("a lease has the fencing token %d, after %d, and its hand-over %d\n", number, newest, value);
	fell = number <= newest;
	newest = value;
	endAttempt()
}

#define near(i, j) (n[i].told <= n[j].told + 2 * LIMIT && n[j].told <= n[i].told + 2 * LIMIT) /* each to their mean */
#define maySettle(i, j) (phase == asking && n[i].gave > 0 && n[j].gave > 0 && (near(i, j) || !has(near_clocks)))

inline settle(i, j) {
	value = (has(highest) -> max(n[i].gave, n[j].gave) : n[i].gave);
	if
	:: n[i].gave == n[j].gave || !has(write_back) -> grant()
	:: else ->
		printf("nodes %d and %d differ, so %d is written back\n", i, j, value);
		phase = writingBack;
		clearAnswers()
	fi
}

/* raise.lua. The limit is measured from a counter that is beyond it already. */
#define limitFrom(i) (n[i].counter > n[i].clock + LIMIT -> n[i].counter : n[i].clock)
#define mayRaise(i) (phase == writingBack && n[i].quarantineLeft == 0 && \
	(n[i].counter >= value || value <= limitFrom(i) + LIMIT || !has(near_clocks)))

inline raise(i) { printf("node %d takes the write-back\n", i); n[i].counter = max(n[i].counter, value); n[i].raised = true }

#define mayAsk(i) (phase == asking && n[i].gave == 0 && n[i].quarantineLeft == 0)

#define stepsAt(i) \
	:: step(mayAsk(i), ask(i)) \
	:: step(maySettle(i, (i + 1) % 3), settle(i, (i + 1) % 3)) \
	:: step(mayRaise(i), raise(i)) \
	:: step(i < FORGETFUL, restart(i, 0)) \
	:: step(i < FORGETFUL && newest > 0, restart(i, newest)) \
	:: step(i < WRONG_CLOCKS, restartWithClock(i, NOW - LATE * PER_TICK)) \
	:: step(i < WRONG_CLOCKS, restartWithClock(i, NOW + PER_TICK)) \
	:: step(i < WRONG_CLOCKS, restartWithClock(i, NOW + FAR))

active proctype world() {
	do
	:: step(true, tick())
	:: step(phase == idle && attempts < ATTEMPTS, begin())
	:: step(phase != idle, giveUp())
	:: step(phase == writingBack && n[0].raised + n[1].raised + n[2].raised >= (has(write_back_most) -> 2 : 1), grant())
	stepsAt(0) stepsAt(1) stepsAt(2)
	od
}
