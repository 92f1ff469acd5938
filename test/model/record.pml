/* Run records on three nodes: no tick runs twice, and a withdrawn run turns nobody away.
 *
 * Two hosts try one run each, for tick 1 or 2. A host reads records, writes its run, and then runs the job or withdraws.
 * A third host is part of the claim: it reads any two nodes at any moment, and must not be admitted for a tick that ran.
 * A node that refuses writes is one that is only read. An answer may be lost, and a write may arrive at any later time.
 *
 * The lock is left out: any host may write at any time, which is more than record.lua allows. So the claims hold however
 * long a host is paused. Also left out: periods, reruns, and the trimming of a history.
 *
 * The claims need one assumption: a node loses an entry, by a restart without data or from an old snapshot, only
 * while both other nodes have that entry. -DLOSSES=1 allows one loss beyond that. */

#include "common.pml"

mtype = {
	none,
	seen,           /* a write replaces only a record that its writer has merged */
	stamps,         /* a record is identified by its stamp, not by a version at or below the writer's */
	majority,       /* a run needs its write on two nodes of three */
	quarantine,     /* a node that restarts during a round has no vote in it */
	judge_again,    /* a host decides again whether to run before it repeats a refused write */
	outranks,       /* in a merge, a withdrawal outranks its run */
	late_undo,      /* a withdrawal, which is repeated without the lock, replaces only what its host has merged */
	withdraw_most,  /* a withdrawal is done when two nodes have it */
	read_most       /* a host skips its run only on the replies of two nodes */
};

#ifndef LOSSES
#define LOSSES 0
#endif

/* A record is a set of entries: that the run of host x began, and that it was withdrawn. A merge is a union. A writer
 * that has the stamp of a record has merged it, so a node here takes any write that includes its entries. */
#define began(x) (1 << (x))
#define withdrawn(x) (8 << (x))
#define standing(r) ((r) & ~((r) >> 3) & 7)
#define merged(r, s) (has(outranks) -> (r) | (s) : ((r) | (s)) & ~(standing(s) << 3))
#define most(set) ((set) == 3 || (set) >= 5)

/* Versions are counted only where they decide, so that they add no states elsewhere. */
typedef Record { byte entries; byte version };
Record n[3];

#define READING 0
#define WRITING 1
#define WITHDRAWING 2
#define OVER 3

typedef Host {
	byte phase;
	Record view;  /* all answers, merged */
	Record sent;  /* the write that begins its run */
	byte nodes;   /* the set of nodes that answered its read, or took its write */
	byte barred;  /* the set of nodes that restarted during that round. A quarantine outlasts a round */
	byte gone     /* the runs whose withdrawal was done when it began to read */
};
Host h[2];

byte second;       /* the set of hosts that come for tick 2 */
byte ran;          /* the set of hosts that ran the job */
byte takenBack;    /* the set of hosts whose withdrawal is done */
byte losses;
bool wronglyRefused;

/* The runs of others that keep host x out: those of its tick or a later one. */
#define inTheWay(r, x) (standing(r) & ~began(x) & ((second & began(x)) -> second : 7))

/* One more host, which is never paused, would run the tick of x again after it has read nodes i and j. */
#define repeats(x, i, j) ((ran & began(x)) && !(standing(n[i].entries | n[j].entries) & ((second & began(x)) -> second : 7)))
#define repeatable(x) (repeats(x, 0, 1) || repeats(x, 0, 2) || repeats(x, 1, 2))
#define SAFE !(most(ran & second) || most(ran & ~second) || repeatable(0) || repeatable(1) || wronglyRefused)

#define next(x) (has(stamps) -> 0 : h[x].view.version + 1)
#define accepts(i, r, v) (!has(seen) || (has(stamps) -> (n[i].entries & ~(r)) == 0 : n[i].version < (v)))

inline merge(x, i) {
	h[x].view.entries = merged(h[x].view.entries, n[i].entries);
	h[x].view.version = max(h[x].view.version, n[i].version)
}

inline store(i, r) { n[i].entries = r.entries; n[i].version = r.version }

inline enter(x, p) { h[x].phase = p; h[x].nodes = 0; h[x].barred = 0; h[x].gone = 0 }

inline count(x, i) { h[x].nodes = h[x].nodes | (1 << i) & ~h[x].barred }

inline comeLater(x) { printf("host %d comes for tick 2\n", x); second = second | began(x) }

inline read(x, i) {
	printf("host %d reads node %d\n", x, i);
	merge(x, i);
	if
	:: h[x].phase == READING ->
		if :: h[x].nodes == 0 -> h[x].gone = takenBack :: else fi;
		count(x, i)
	:: else
	fi
}

inline turnAway(x) {
	printf("host %d is turned away\n", x);
	wronglyRefused = (inTheWay(h[x].view.entries, x) & ~h[x].gone) == 0;
	enter(x, OVER)
}

inline begin(x) {
	printf("host %d sends its run\n", x);
	h[x].view.entries = h[x].view.entries | began(x); h[x].view.version = next(x);
	h[x].sent.entries = h[x].view.entries; h[x].sent.version = h[x].view.version;
	enter(x, WRITING)
}

inline write(x, i) { printf("node %d writes the run of host %d, and answers\n", i, x); merge(x, i); store(i, h[x].sent); count(x, i) }

inline writeUnheard(x, i) { printf("node %d writes the run of host %d, and the answer is lost\n", i, x); store(i, h[x].sent) }

inline runJob(x) { printf("host %d runs the job\n", x); ran = ran | began(x); enter(x, OVER) }

inline withdraw(x) {
	printf("host %d withdraws\n", x);
	h[x].view.entries = h[x].view.entries | withdrawn(x); h[x].view.version = next(x);
	enter(x, WITHDRAWING)
}

/* A withdrawal, an outcome and a copy are the same to a node: the host's view, written over what it has seen. */
inline copy(x, i) {
	printf("node %d writes the view of host %d\n", i, x);
	store(i, h[x].view);
	if :: h[x].phase == WITHDRAWING -> count(x, i) :: else fi
}

inline endWithdrawal(x) { printf("the withdrawal of host %d is done\n", x); takenBack = takenBack | began(x); enter(x, OVER) }

/* Any older snapshot, and an empty node, is reached by losing one entry after the other. */
#define onOthers(i, entry) (n[(i + 1) % 3].entries & n[(i + 2) % 3].entries & (entry))
#define mayLose(i, entry) ((n[i].entries & (entry)) && (onOthers(i, entry) || losses < LOSSES))

inline lose(i, x, entry) {
	if
	:: entry == began(x) -> printf("node %d restarts without the run of host %d\n", i, x)
	:: else -> printf("node %d restarts without the withdrawal of host %d\n", i, x)
	fi;
	if :: !onOthers(i, entry) -> losses++ :: else fi;
	n[i].entries = n[i].entries & ~(entry);
	for (k : 0 .. 1) {
		if :: has(quarantine) && h[k].nodes != 0 -> h[k].barred = h[k].barred | (1 << i) & ~h[k].nodes :: else fi
	}
}

#define admitted(x) (inTheWay(h[x].view.entries, x) == 0)
#define enough(x, guarded) (guarded -> most(h[x].nodes) : h[x].nodes != 0)
#define mayWrite(x, i) (h[x].sent.entries != 0 && accepts(i, h[x].sent.entries, h[x].sent.version))
#define undoesBlindly(x, i) (!has(late_undo) && (h[x].view.entries & withdrawn(x)) && (n[i].entries & began(x)))
#define mayCopy(x, i) (accepts(i, h[x].view.entries, h[x].view.version) || undoesBlindly(x, i))

#define stepsAt(x, i) \
	:: step(h[x].phase != OVER, read(x, i)) \
	:: step(h[x].phase == WRITING && mayWrite(x, i), write(x, i)) \
	:: step(mayWrite(x, i), writeUnheard(x, i)) \
	:: step(h[x].phase >= WITHDRAWING && mayCopy(x, i), copy(x, i)) \
	:: step(mayLose(i, began(x)) && !(n[i].entries & withdrawn(x)), lose(i, x, began(x))) \
	:: step(mayLose(i, withdrawn(x)), lose(i, x, withdrawn(x)))

#define stepsOf(x) \
	:: step(x > 0 && h[x].phase == READING && h[x].nodes == 0, comeLater(x)) \
	:: step(h[x].phase == READING && !admitted(x) && enough(x, has(read_most)), turnAway(x)) \
	:: step(h[x].phase == READING && admitted(x), begin(x)) \
	:: step(h[x].phase == WRITING && h[x].view.entries != h[x].sent.entries && (admitted(x) || !has(judge_again)), begin(x)) \
	:: step(h[x].phase == WRITING && enough(x, has(majority)) && (admitted(x) || !has(judge_again)), runJob(x)) \
	:: step(h[x].phase == WRITING, withdraw(x)) \
	:: step(h[x].phase == WITHDRAWING && enough(x, has(withdraw_most)), endWithdrawal(x)) \
	stepsAt(x, 0) stepsAt(x, 1) stepsAt(x, 2)

active proctype world() {
	do
	stepsOf(0)
	stepsOf(1)
	od
}
