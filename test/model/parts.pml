/* A lease whose keys are at several places of a Cluster. No two callers hold a lock at once, and fencing tokens increase.
 *
 * Each place is one lock with a quorum of its own, which lock.pml covers, so here it is a single key. A caller wins its
 * parts one by one, in any order, and may give up at any time. Each part is renewed, or expires, by itself.
 * A client of 0.8 with a bucket never excluded a caller without one, so that pair is left out of the claim. */

#include "common.pml"

mtype = {
	none,
	own_key,       /* a caller with a bucket takes the lock's own key */
	copied_key,    /* and the key in that bucket */
	every_part,    /* a lease is valid only while all its parts are */
	highest_fence, /* its fencing token is the highest of its parts' */
	raised_fence   /* and every part stores that token before it is used */
};

#define TTL 2
#define LAST_FENCE 3

/* The places. */
#define OWN_A 0
#define OWN_B 1
#define COPY_B 2

/* The callers, which all want the lock b. */
#define MULTI 0  /* of a and b */
#define BUCKET 1
#define OLD 2    /* of 0.8, with that bucket */

#define needs(c, p) (c == MULTI && p != COPY_B || c == OLD && p == COPY_B || \
	c == BUCKET && (p == OWN_B && has(own_key) || p == COPY_B && has(copied_key)))
#define firstPlace(c) (needs(c, OWN_A) -> OWN_A : (needs(c, OWN_B) -> OWN_B : COPY_B))

byte owner[3], left[3], counter[3]; /* by place */
byte fence[3], used[3];             /* by caller: the token of its attempt, and the last one of a lease */
bool began[3], fell;

#define owns(c, p) (left[p] > 0 && owner[p] == c)
#define isValid(c, p) (!needs(c, p) || owns(c, p))
#define hasAll(c) (isValid(c, OWN_A) && isValid(c, OWN_B) && isValid(c, COPY_B))
#define holds(c) (began[c] && (has(every_part) -> hasAll(c) : owns(c, firstPlace(c))))
#define SAFE (!fell && !(holds(BUCKET) && (holds(MULTI) || holds(OLD))))

inline win(c, p) {
	printf("caller %d wins place %d\n", c, p);
	owner[p] = c; left[p] = TTL; counter[p]++;
	if
	:: has(highest_fence) || p == firstPlace(c) -> fence[c] = max(fence[c], counter[p])
	:: else
	fi
}

inline begin(c) {
	printf("caller %d gets its lease, with the fencing token %d\n", c, fence[c]);
	began[c] = 1;
	fell = fence[c] <= used[BUCKET] || c == BUCKET && (fence[c] <= used[MULTI] || fence[c] <= used[OLD]);
	used[c] = fence[c];
	for (k : 0 .. 2) { counter[k] = (needs(c, k) && has(raised_fence) -> max(counter[k], fence[c]) : counter[k]) }
}

inline giveUp(c) {
	printf("caller %d releases, or gives up\n", c);
	began[c] = 0; fence[c] = 0;
	for (k : 0 .. 2) { left[k] = (owns(c, k) -> 0 : left[k]) }
}

#define stepsAt(c, p) \
	:: step(needs(c, p) && !began[c] && left[p] == 0 && counter[p] < LAST_FENCE, win(c, p)) \
	:: step(began[c] && owns(c, p), printf("caller %d renews place %d\n", c, p); left[p] = TTL)
#define stepsOf(c) stepsAt(c, OWN_A) stepsAt(c, OWN_B) stepsAt(c, COPY_B) \
	:: step(!began[c] && hasAll(c), begin(c)) \
	:: step(true, giveUp(c))

active proctype world() {
	do
	:: step(true, printf("a tick passes\n"); for (k : 0 .. 2) { countDown(left[k]) })
	stepsOf(MULTI) stepsOf(BUCKET) stepsOf(OLD)
	od
}
