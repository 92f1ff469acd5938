/* The lemma for a Cluster's bucket whose slot moves, and whose master's epoch rises without a failover.
 *
 * The slot moves between two shards, with its keys and its seal. A shard's replica lags by any amount. A master's epoch
 * also rises when it is given another slot. The second claim is that this alone begins no quarantine.
 * A replaced master may raise its epoch before it learns of the failover, and so win the slot back without a promotion.
 * Clients remember nothing, and follow the owner at once: failover.pml has old masters that keep serving. */

#include "common.pml"

mtype = {
	none,
	own_id,      /* a seal counts only on the master that it was written on */
	other_slots, /* a higher epoch alone does not make a bucket's seal stale */
	none_lost,   /* but it does if the master has lost a replica */
	all_listed   /* or shows one that the Cluster does not list */
};

#define TTL 2

/* -DBREAK=name drops an assumption. */
#define NO_QUICK_RETURN 1 /* a slot does not move back within a quarantine after its shard has lost data */
#ifndef BREAK
#define BREAK 0
#endif
#define assumed(assumption) (BREAK != assumption)
#ifndef COMPARED
#define COMPARED 0 /* 1: every higher epoch makes a seal stale, and only the lemma is claimed */
#endif

bool broken;
#define SAFE !broken

typedef Slot {
	byte sealId, key, left;
	bool older /* the seal's term is below the owner's epoch */
};
#define OWNER 0
#define REPLICA 1
#define REPLACED 2
Slot n[3];
#define slot n[OWNER]

byte id[2] = { 1, 2 }; /* by shard: its master's replication id */
byte shard, replacedId, backed;
byte shaken;           /* ticks until the last failover is a quarantine ago */
bool failedOver, moved;

/* By shard: its master's link to the replica. The Cluster lists a promoted replica again only after the master has noticed. */
#define UNNOTICED 1
#define LOST 2
byte link[2];

inline copy(to, from) { n[to].sealId = n[from].sealId; n[to].key = n[from].key; n[to].left = n[from].left; n[to].older = n[from].older }
inline clear(i) { n[i].sealId = 0; n[i].key = 0; n[i].left = 0 }
inline raiseEpoch() { for (k : 0 .. 2) { n[k].older = 1 } }

inline tick() {
	printf("a tick passes\n");
	countDown(backed); countDown(shaken);
	for (k : 0 .. 2) { countDown(n[k].key); countDown(n[k].left) }
}

inline move() {
	shard = 1 - shard; printf("the slot moves to shard %d\n", shard);
	moved = 1; replacedId = 0; clear(REPLICA); clear(REPLACED); raiseEpoch()
}

inline failOver() {
	printf("shard %d fails over\n", shard);
	failedOver = 1; shaken = TTL; replacedId = id[shard]; id[shard] = 3;
	copy(REPLACED, OWNER); copy(OWNER, REPLICA); raiseEpoch()
}

inline winBack() {
	printf("the replaced master raises its epoch, and owns the slot again\n");
	link[shard] = UNNOTICED; id[shard] = replacedId; replacedId = 0; shaken = TTL; copy(OWNER, REPLACED); raiseEpoch()
}

#define rightId (slot.sealId == id[shard] || !has(own_id) && slot.sealId != 0)
/* internal/core/trust/owner.go */
#define keptReplicas ((link[shard] != LOST || !has(none_lost)) && (link[shard] != UNNOTICED || !has(all_listed)))
#define sealed (rightId && (!slot.older || keptReplicas && has(other_slots) && !COMPARED))
#define votes (sealed && slot.left == 0)

inline seal() {
	printf("a client begins a quarantine\n");
	broken = !failedOver && !moved && !COMPARED;
	slot.sealId = id[shard]; slot.older = 0; slot.left = TTL
}

active proctype world() {
	slot.sealId = 1;
	do
	:: step(backed != 1, tick())
	:: step(true, printf("the owner is given another slot\n"); raiseEpoch())
	:: step(true, printf("the replica catches up\n"); copy(REPLICA, OWNER))
	:: step(shaken == 0 || !moved || !assumed(NO_QUICK_RETURN), move())
	:: step(!failedOver, failOver())
	:: step(replacedId != 0, winBack())
	:: step(link[shard] == UNNOTICED, printf("the owner notices that its replica has left\n"); link[shard] = LOST)
	:: step(!sealed, seal())
	:: step(votes, printf("the owner grants or renews the lease\n"); slot.key = TTL; backed = TTL)
	:: step(votes && backed > 0 && slot.key == 0, printf("the owner grants the lock to a rival\n"); broken = 1)
	od
}
