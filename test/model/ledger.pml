/* The cache mode: a ledger keeps the lemma and the order of fencing tokens on a node that evicts keys.
 *
 * The node may evict any one key between two commands, and may restart empty. The ledger is one key. A wrapper around
 * each script of the cache mode restores the lock's key from the ledger, and records the caller's token afterwards.
 * Clients of the default mode run their scripts without the wrapper. No script of a lock reads the seal.
 *
 * The model has one node, as node.pml has, and three tokens, each of a writer or a reader. A call runs at the moment at
 * which its round begins, so its key expires as early as it can. The closing check follows at any later time, or never.
 * Every TTL is the max TTL. Drift, snapshots and shortened quarantines are left out.
 *
 * With -DFENCING the model has the node's counter in place of the lock's key. */

#include "common.pml"

mtype = {
	none,
	restore,         /* the wrapper restores a key that lacks a holder of the ledger */
	record_renewals, /* the wrapper records renewals as well as acquires */
	end_own_entry,   /* a release ends only the entry of its own token */
	over_reserved,   /* the wrapper restores over a reservation */
	spare_string,    /* the wrapper never deletes the string of another writer */
	spare_readers,   /* the wrapper never deletes readers, and merges those of the ledger into their set */
	refuse_beside,   /* the wrapper refuses an acquire or a renewal if the key has readers and the ledger a writer */
	needs_marker,    /* a vote counts only if the ledger has its marker */
	plain_refresh,   /* a refresh of the seal does not write the marker */
	marker_score,    /* the closing check reads the end of the quarantine from the marker's score */
	keep_quarantine, /* a refresh of the seal restores the quarantine key before it copies that key's end to the marker */
	mode_in_seal,    /* a seal refuses the clients of the other mode */
	counter_entry,   /* a counter has an entry until the clock has passed it */
	high_water,      /* dropping that entry raises the high-water mark */
	lift_to_entry,   /* the wrapper raises a counter that exists to its entry */
	lift_to_mark     /* and to the high-water mark */
};

#ifndef FENCING

#ifndef CACHE_TOKENS
#define CACHE_TOKENS 2 /* so many of the three tokens are of the cache mode, and the others of the default mode */
#endif
#define TTL 2 /* and the quarantine */
#define NO_SEAL 0
#define CACHE 1
#define DEFAULT 2
#define modeOf(c) ((c) < CACHE_TOKENS -> CACHE : DEFAULT)

/* The node. Numbers are ticks left. */
byte life[3];  /* of each token in the lock's key */
bool reserved; /* the lock's key is a reservation, which any caller may take in its turn */
byte seal = CACHE, quarantineKey;
bool evicted;  /* a key was evicted since the seal was written */
byte entry[3];
bool marker = true;
byte markerScore; /* the end of the quarantine; one command reads the marker and its score */

/* The tokens. */
bool reads[3];
byte roundLeft[3]; /* of a call that succeeded, and awaits its closing check */
byte backed[3];

#define conflict(a, b) (!reads[a] || !reads[b])
#define bothBacked(a, b) (backed[a] > 0 && backed[b] > 0 && conflict(a, b))
#define LEMMA !(bothBacked(0, 1) || bothBacked(0, 2) || bothBacked(1, 2))

/* -DREACH=SURVIVAL or EARLY_GRANT claims that this never happens, so the counterexample shows that it does. */
#ifdef REACH
byte evictedLife; /* what would be left of the evicted key of token 0 */
bool refused;     /* token 1 was refused since that eviction */
#define SURVIVAL (evictedLife > 0 && refused && backed[0] > evictedLife)
#define EARLY_GRANT (evictedLife > 0 && backed[1] > 0 && !reads[1])
#define SAFE !(REACH)
#define observe(effect) effect
#else
#define SAFE LEMMA
#define observe(effect) skip
#endif

#define isUnused(c) (life[c] + entry[c] + roundLeft[c] + backed[c] == 0)
#define hasHolder (life[0] + life[1] + life[2] > 0)
#define writes(c) (life[c] > 0 && !reads[c])
#define hasWriter (writes(0) || writes(1) || writes(2))
#define blocks(a, c) (a != c && life[a] > 0 && conflict(a, c))
#define hasReaders (hasHolder && !hasWriter)
#define enteredWriter(c) (entry[c] > 0 && !reads[c])
#define ledgerHasWriter (enteredWriter(0) || enteredWriter(1) || enteredWriter(2))

/* The wrapper takes the key for intact if it has the holder of the first entry. */
#define firstEntry (entry[0] > 0 -> 0 : (entry[1] > 0 -> 1 : 2))
#define isLost (entry[firstEntry] > 0 && life[firstEntry] == 0)

/* Resets what no later step reads, so that it adds no states. */
inline tidy() {
	for (k : 0 .. 2) { reads[k] = reads[k] && !isUnused(k) };
	evicted = evicted && (seal == DEFAULT || !has(mode_in_seal))
}

inline tick() {
	printf("a tick passes\n");
	for (k : 0 .. 2) { countDown(life[k]); countDown(entry[k]); countDown(roundLeft[k]); countDown(backed[k]) }
	countDown(quarantineKey); countDown(markerScore); reserved = false;
	observe(countDown(evictedLife))
}

/* Lost data. */

inline dropKey() { for (k : 0 .. 2) { life[k] = 0 }; reserved = false }
inline dropLedger() { for (k : 0 .. 2) { entry[k] = 0 }; markerScore = 0; marker = false }

inline evictKey() {
	printf("the lock's key is evicted\n");
	observe(evictedLife = (backed[0] > 0 -> life[0] : 0); refused = false);
	dropKey(); evicted = true
}
inline evictLedger() { printf("the ledger is evicted\n"); dropLedger(); evicted = true }
inline evictSeal() { printf("the seal is evicted\n"); seal = NO_SEAL }
inline evictQuarantine() { printf("the quarantine key is evicted\n"); quarantineKey = 0; evicted = true }
inline restart() { printf("the node restarts empty\n"); dropKey(); dropLedger(); seal = NO_SEAL; quarantineKey = 0 }

/* Seals. A client may write a new one at any time, since its reason may be old. */

#define isForeign(mode) (seal != NO_SEAL && seal != mode && has(mode_in_seal))

inline sealCache() {
	printf("a client of the cache mode seals the node, with a quarantine\n");
	seal = CACHE; evicted = false; quarantineKey = TTL; markerScore = TTL; marker = true
}
inline sealDefault() {
	printf("a client of the default mode seals the node, with a quarantine\n");
	seal = DEFAULT; evicted = false; quarantineKey = TTL
}
inline refreshSeal() {
	printf("a client refreshes the seal\n");
	if :: quarantineKey == 0 && has(keep_quarantine) -> quarantineKey = markerScore :: else fi;
	if :: marker || !has(plain_refresh) -> marker = true; markerScore = quarantineKey :: else fi
}

/* Scripts. */

#define restores(c) (modeOf(c) == CACHE && has(restore) && isLost)
#define isFree (!hasHolder && (!reserved || has(over_reserved)))
#define mayReplace (isFree || (hasWriter && !has(spare_string)) || (hasReaders && !has(spare_readers)))
#define mayMerge (hasReaders && !ledgerHasWriter && has(spare_readers))
#define wrapperRefuses(c) (restores(c) && hasReaders && ledgerHasWriter && has(refuse_beside))

inline restoreKey(c) {
	if
	:: restores(c) && mayReplace ->
		printf("the wrapper restores the key, and ");
		for (k : 0 .. 2) { life[k] = entry[k] }; reserved = false
	:: restores(c) && mayMerge ->
		printf("the wrapper merges the ledger's readers into the key, and ");
		for (k : 0 .. 2) { life[k] = (entry[k] > 0 -> entry[k] : life[k]) }
	:: else
	fi
}

/* An acquire or a renewal. Both set an absent key. */
inline call(c, shared) {
	reads[c] = shared;
	restoreKey(c);
	if :: shared -> printf("reader %d", c) :: else -> printf("writer %d", c) fi;
	if :: modeOf(c) == DEFAULT -> printf(" (default mode)") :: else fi;
	if
	:: wrapperRefuses(c) || blocks(0, c) || blocks(1, c) || blocks(2, c) ->
		printf(" is refused\n"); observe(refused = refused || c == 1)
	:: else ->
		printf(" sets or extends its key\n");
		if :: modeOf(c) == CACHE && (life[c] == 0 || has(record_renewals)) -> entry[c] = TTL :: else fi;
		life[c] = TTL; reserved = false; roundLeft[c] = TTL
	fi
}

/* The wrapper refuses no release. */
inline release(c) {
	restoreKey(c);
	printf("token %d is released\n", c);
	life[c] = 0; entry[c] = 0; roundLeft[c] = 0; backed[c] = 0;
	if :: modeOf(c) == CACHE && !has(end_own_entry) -> for (k : 0 .. 2) { entry[k] = 0 } :: else fi
}

inline reserve() { printf("a client of the default mode reserves the lock for a waiter\n"); reserved = true }

/* The closing check. As in node.pml, a renewal in quarantine counts while the node backs the token. */

#define cacheVotes ((marker || !has(needs_marker)) && (has(marker_score) -> markerScore : quarantineKey) == 0)
#define defaultVotes (!evicted && quarantineKey == 0)
#define votes(mode) (seal != NO_SEAL && (mode == CACHE -> cacheVotes : defaultVotes))
#define counts(c) (!isForeign(modeOf(c)) && (votes(modeOf(c)) || backed[c] > 0))

inline check(c) {
	printf("the closing check lets the vote count for token %d\n", c);
	backed[c] = max(backed[c], roundLeft[c]); roundLeft[c] = 0
}

#define move(possible, effect) step(possible, effect; tidy())
#define stepsOf(c) \
	:: move(true, call(c, reads[c])) \
	:: move(isUnused(c), call(c, true)) \
	:: move(roundLeft[c] > 0 && counts(c), check(c)) \
	:: move(true, release(c))

active proctype world() {
	do
	:: move(true, tick())
	:: move(hasHolder || reserved, evictKey())
	:: move(true, evictLedger())
	:: move(true, evictSeal())
	:: move(quarantineKey > 0, evictQuarantine())
	:: move(true, restart())
	:: move(!isForeign(CACHE), sealCache())
	:: move(!isForeign(DEFAULT), sealDefault())
	:: move(seal == CACHE, refreshSeal())
	:: move(!hasHolder, reserve())
	stepsOf(0) stepsOf(1) stepsOf(2)
	od
}

#else

/* Fencing tokens and the clock are dates here, so the search ends at LAST. The seal is of the cache mode throughout.
 * The clock is set back only before the first loss of the ledger, and no token is more than LEAD ahead at such a loss. */

#define LAST 8
#define LEAD 2
#define QUARANTINE (LEAD + 1)

byte clock = 1, counter, quarantineLeft; /* 0 is no number */
byte entry, mark;
byte newest; /* the highest fencing token that has counted */
bool lostLedger, fell;

#define SAFE !fell
#define next max(clock, counter + 1)

inline tick() { clock++; countDown(quarantineLeft); printf("the clock advances to %d\n", clock) }
inline setBack() { clock--; printf("the clock is set back to %d\n", clock) }
inline evictCounter() { printf("the counter is evicted\n"); counter = 0 }

inline loseLedger() {
	printf("the ledger is lost, and the node is sealed again\n");
	entry = 0; mark = 0; lostLedger = true; quarantineLeft = QUARANTINE
}

inline purge() {
	printf("the counter's entry is dropped\n");
	if :: has(high_water) -> mark = max(mark, entry) :: else fi;
	entry = 0
}

inline grant() {
	counter = max(counter, max((counter == 0 || has(lift_to_entry) -> entry : 0), (counter == 0 || has(lift_to_mark) -> mark : 0)));
	counter = next;
	printf("the node grants the fencing token %d\n", counter);
	if :: has(counter_entry) -> entry = counter :: else -> mark = max(mark, clock) fi;
	if :: quarantineLeft == 0 -> fell = (counter <= newest); newest = counter :: else fi
}

inline grantUnwrapped() { counter = next; printf("a refused client of the default mode sets the counter to %d\n", counter) }

active proctype world() {
	do
	:: step(clock < LAST, tick())
	:: step(clock > 1 && !lostLedger, setBack())
	:: step(counter > 0, evictCounter())
	:: step(newest <= clock + LEAD, loseLedger())
	:: step(entry > 0 && entry < clock, purge())
	:: step(max(counter, max(entry, mark)) < LAST, grant())
	:: step(counter < LAST, grantUnwrapped())
	od
}

#endif
