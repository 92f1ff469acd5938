/* The shell histories of change.pml; -DHISTORY=name chooses one. Each has some lists, and the commands that operators
 * choose from. A list is a set of nodes, a list version and a max TTL. A is in force at first.
 *
 * CHOICES is the number of nodes or of commands, whichever is higher. MORTAL is the set of nodes that may die or be retired
 * by hand: those for which the history has a list without them. */

#define A 0
#define B 1
#define C 2

#define MOVE 0   /* reconfigure */
#define UNDO 1   /* reconfigure --undo: it goes from the new list to the old one */
#define RESEAL 2 /* init --replace */

#define one(i) (1 << (i))
#define three(i, j, k) (one(i) | one(j) | one(k))

#define OVERLAP 1
#define DISJOINT 2
#define RIVALS 3
#define TWINS 4
#define SPREAD 5
#define SINGLES 6
#define ONWARD 7
#define GROW 8
#define NEW_TTL 9
#define DEAD_TTL 10
#define REPLACE 11
#define SHRINK 12
#define MISTAKEN 13
#define SWAP 14
#define WRONG_UNDO 15
#define STALE 16
#define LEFT_OUT 17

#define list(l, nodes, version_, ttl_) members[l] = nodes; version[l] = version_; ttl[l] = ttl_;
#define command(kind_, from_, to_) kinds[commands] = kind_; froms[commands] = from_; tos[commands] = to_; commands++;
#define move(from_, to_) command(MOVE, from_, to_) command(UNDO, to_, from_)
#define reseal(l) command(RESEAL, l, l)

#if HISTORY == OVERLAP /* One of three nodes is exchanged by a move. */
#define NODES 4
#define CHOICES 4
#define MORTAL one(0)
#define SETUP list(A, three(0, 1, 2), 0, 0) list(B, three(1, 2, 3), 1, 0) \
	move(A, B)

#elif HISTORY == DISJOINT /* A move to another server. */
#define NODES 4
#define CHOICES 4
#define MORTAL three(0, 1, 2)
#define SETUP list(A, three(0, 1, 2), 0, 0) list(B, one(3), 1, 0) \
	move(A, B)

#elif HISTORY == RIVALS /* Two moves with one version. */
#define NODES 3
#define CHOICES 4
#define SETUP list(A, one(0), 0, 0) list(B, one(1), 1, 0) list(C, one(2), 1, 0) \
	move(A, B) move(A, C)

#elif HISTORY == TWINS /* The same, to lists that differ in one node. */
#define NODES 5
#define CHOICES 5
#define MORTAL (one(3) | one(4))
#define SETUP list(A, one(0), 0, 0) list(B, three(1, 2, 3), 1, 0) list(C, three(1, 2, 4), 1, 0) \
	move(A, B) move(A, C)

#elif HISTORY == SPREAD /* The same, to lists that share one node. */
#define NODES 5
#define CHOICES 5
#define SETUP list(A, one(0), 0, 0) list(B, three(0, 1, 2), 1, 0) list(C, three(0, 3, 4), 1, 0) \
	move(A, B) move(A, C)

#elif HISTORY == SINGLES /* Two moves in a row, or one that skips a list. */
#define NODES 3
#define CHOICES 6
#define SETUP list(A, one(0), 0, 0) list(B, one(1), 1, 0) list(C, one(2), 2, 0) \
	move(A, B) move(B, C) move(A, C)

#elif HISTORY == ONWARD /* A move, and one back to the first server. */
#define NODES 4
#define CHOICES 4
#define SETUP list(A, one(0), 0, 0) list(B, three(1, 2, 3), 1, 0) list(C, one(0), 2, 0) \
	move(A, B) move(B, C)

#elif HISTORY == GROW /* From one Redis to three, and moves from either. */
#define NODES 4
#define CHOICES 6
#define SETUP list(A, one(0), 0, 0) list(B, three(0, 1, 2), 0, 0) list(C, one(3), 1, 0) \
	reseal(A) reseal(B) move(A, C) move(B, C)

#elif HISTORY == NEW_TTL /* Another max TTL, and a move. */
#define NODES 4
#define CHOICES 4
#define SETUP list(A, three(0, 1, 2), 0, 0) list(B, three(0, 1, 2), 0, 1) list(C, three(1, 2, 3), 1, 0) \
	reseal(A) reseal(B) move(A, C)

#elif HISTORY == DEAD_TTL /* Another max TTL, while a server dies. */
#define NODES 4
#define CHOICES 4
#define MORTAL one(2)
#define SETUP list(A, three(0, 1, 2), 0, 0) list(B, three(0, 1, 2), 0, 1) list(C, three(0, 1, 3), 0, 1) \
	reseal(A) reseal(B) reseal(C)

#elif HISTORY == REPLACE /* A server is replaced without a command; moves from either list. */
#define NODES 5
#define CHOICES 5
#define MORTAL one(2)
#define SETUP list(A, three(0, 1, 2), 0, 0) list(B, three(0, 1, 3), 0, 0) list(C, one(4), 1, 0) \
	move(A, C) move(B, C)

#elif HISTORY == SHRINK /* init --replace from five nodes to three. */
#define NODES 5
#define CHOICES 5
#define SETUP list(A, three(0, 1, 2) | one(3) | one(4), 0, 0) list(B, three(0, 1, 2), 0, 0) \
	reseal(A) reseal(B)

#elif HISTORY == MISTAKEN /* B is never in force, and has one node of A. */
#define NODES 5
#define CHOICES 5
#define SETUP list(A, three(0, 1, 2), 0, 0) list(B, three(2, 3, 4), 0, 0) list(C, one(3), 1, 0) \
	reseal(B) move(A, C) command(MOVE, B, C)

#elif HISTORY == SWAP /* init --replace with another server in the place of a live one. */
#define NODES 4
#define CHOICES 4
#define SETUP list(A, three(0, 1, 2), 0, 0) list(B, three(0, 1, 3), 0, 0) \
	reseal(A) reseal(B)

#elif HISTORY == LEFT_OUT /* The same, with another max TTL. */
#define NODES 4
#define CHOICES 4
#define SETUP list(A, three(0, 1, 2), 0, 0) list(B, three(0, 1, 3), 0, 1) \
	reseal(B)

#elif HISTORY == WRONG_UNDO /* An undo whose --from is not the old list. */
#define NODES 5
#define CHOICES 5
#define SETUP list(A, three(0, 1, 2), 0, 0) list(B, one(3), 1, 0) list(C, three(0, 1, 4), 0, 0) \
	move(A, B) command(UNDO, B, C)

#elif HISTORY == STALE /* A change has ended with B. Two servers were replaced since, which gave A, and are back empty. */
#define NODES 5
#define CHOICES 5
#define SETUP list(A, three(0, 3, 4), 0, 0) list(B, three(0, 1, 2), 0, 0) list(C, one(1), 1, 0) \
	command(MOVE, A, C) command(MOVE, B, C)
#define PAST n[0].to = B; n[0].phase = FINISH;

#endif

#ifndef PAST
#define PAST /* the records that the nodes have at first */
#endif

#ifndef MORTAL
#define MORTAL 0
#endif
