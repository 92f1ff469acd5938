/* Which server a client of a Cluster takes for the owner of a bucket, when an address may lead anywhere.
 *
 * A holder renews its lease on the owner, for as long as the Cluster exists. The model follows a rival, and claims that it
 * writes to no other server meanwhile. It would seal that server, and be granted the lock there after a quarantine.
 *
 * The rival has two configured addresses, and the owner's, which it has learned. Each may lead to any server at any time,
 * and an open link stays where it is. Whether a majority of the masters answers is left to chance: confirm.pml has why a
 * majority names the right owner. The rules about replies and leaving are also those of a Sentinel group (internal/core/locate/home.go). */

#include "common.pml"

mtype = {
	none,
	known_members,   /* a reply counts only if it shows a member of the client's Cluster */
	one_master,      /* and not if it has another master in the same epoch: a sentinel lists ours once they have met */
	owners_id,       /* a bucket uses a link only if the owner's node ID has answered on it */
	kept_by_seed,    /* a client keeps its Cluster while a configured address leads there */
	left_by_seed,    /* and leaves it only for one to which a configured address leads */
	needs_slots,     /* and a server that knows no slots is no Cluster */
	patient          /* and it waits before it leaves, unless a stranger has the owner's address */
};

/* -DBREAK=name drops an assumption. */
#define STARTS_AT_HOME 1   /* the rival's first lookup has found the holder's Cluster */
#define SHORT_DOUBT 2      /* lookups do not fail for PATIENCE while the configured addresses lead only to strangers */
#define ONE_ADDRESS_KEPT 3 /* and meanwhile strangers do not have all learned addresses, too */
#ifndef BREAK
#define BREAK 0
#endif
#define assumed(assumption) (BREAK != assumption)
#ifndef REACH
#define REACH 0 /* 1: claims instead that the rival never uses a Cluster that has replaced its own */
#endif
#define PATIENCE 2

/* The servers. */
#define NOBODY 0
#define OWNER 1
#define OLD_MASTER 2 /* a member that does not know that it was replaced */
#define STRANGER 3   /* the owner in another Cluster, whose epochs are higher */
#define EMPTY 4
#define isMember(server) (server == OWNER || server == OLD_MASTER)

#define LEARNED 2
byte leads[3] = OWNER; /* by address: where a new connection arrives */
byte link[3];          /* and where the open one has */
byte home = (assumed(STARTS_AT_HOME) -> OWNER : NOBODY); /* the owner in the rival's Cluster */
byte doubted;          /* 1 + the ticks since the rival began to doubt its Cluster; 0 if it does not */
byte astray;           /* the same, for the lookups that SHORT_DOUBT is about */
bool met;              /* the stranger shows members of the holder's deployment, as only a sentinel can */
bool gone;             /* the holder's Cluster has stopped for good */
bool broken;
#define SAFE !broken

#define seedAt(server) (link[0] == server || link[1] == server)
#define seedAtHome (isMember(link[0]) || isMember(link[1]))
#define hearsHome (seedAtHome || isMember(link[LEARNED]))
#define hearsStranger (seedAt(STRANGER) || link[LEARNED] == STRANGER)
#define passesForMember (!has(known_members) || met && !has(one_master))
#define looksCreatedAnew (!hearsHome && link[LEARNED] == STRANGER)

#define isAstray (seedAt(STRANGER) && !seedAtHome)
#define isAssumedAway (astray > PATIENCE && assumed(SHORT_DOUBT) || looksCreatedAnew && assumed(ONE_ADDRESS_KEPT))
#define mayMiss (home == OWNER && (gone || !isAstray || !isAssumedAway))
#define seesOther (seedAt(STRANGER) || hearsStranger && !has(left_by_seed) || seedAt(EMPTY) && !has(needs_slots))
#define age(ticks) ticks = (ticks > 0 && ticks <= PATIENCE -> ticks + 1 : ticks)

inline confirm(owner) { printf("a lookup names server %d\n", owner); home = owner; doubted = 0; astray = 0 }

inline miss() {
	printf("a lookup has no majority\n");
	astray = (seedAtHome -> 0 : max(astray, isAstray));
	if
	:: seedAtHome && has(kept_by_seed) -> doubted = 0
	:: (!seedAtHome || !has(kept_by_seed)) && seesOther ->
		doubted = max(doubted, 1);
		if :: doubted > PATIENCE || looksCreatedAnew || !has(patient) -> printf("the rival leaves its Cluster\n"); home = NOBODY :: else fi
	:: else
	fi
}

#define mayWrite (home != NOBODY && link[LEARNED] != NOBODY && link[LEARNED] != EMPTY && (link[LEARNED] == home || !has(owners_id)))

inline write() {
	printf("the rival writes to server %d\n", link[LEARNED]);
	broken = link[LEARNED] != OWNER && gone == REACH
}

inline stop() {
	printf("the holder's Cluster stops for good\n"); gone = 1;
	for (k : 0 .. 2) { leads[k] = NOBODY; link[k] = NOBODY }
}

inline move(server) { printf("address %d leads to server %d\n", _pid, server); leads[_pid] = server }

active [3] proctype address() {
	do
	:: step(true, move(NOBODY))
	:: step(!gone, move(OWNER))
	:: step(!gone, move(OLD_MASTER))
	:: step(true, move(STRANGER))
	:: step(true, move(EMPTY))
	:: step(true, printf("the rival dials address %d\n", _pid); link[_pid] = leads[_pid])
	od
}

active proctype rival() {
	do
	:: step(home == NOBODY && seedAtHome || home == OWNER && hearsHome, confirm(OWNER))
	:: step(home == NOBODY && seedAt(STRANGER) || hearsStranger && passesForMember, confirm(STRANGER))
	:: step(mayMiss, miss())
	:: step(mayWrite, write())
	:: step(true, printf("a tick passes\n"); age(doubted); age(astray))
	:: step(!met && !gone && leads[LEARNED] == STRANGER, printf("members greet the stranger at the old address\n"); met = 1)
	:: step(!gone, stop())
	od
}
