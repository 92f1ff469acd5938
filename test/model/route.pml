/* What failover.pml and confirm.pml share: the masters of a vote, and for how long clients use one that was replaced. */

#define SENTINEL 1
#define CLUSTER 2
#define ADDRESS 3 /* host:port, or an Endpoint */
#ifndef KIND
#define KIND SENTINEL
#endif
#ifndef TTL
#define TTL 2 /* the max TTL, in ticks; also the short quarantine, less its margin */
#endif
#ifndef LAG
#define LAG 1
#endif
#ifndef ROUTE
#define ROUTE 1 /* the masters after server 0, a digit each; three at most */
#endif
#define FAILOVERS (ROUTE > 99 -> 3 : (ROUTE > 9 -> 2 : 1))
#define master(i) ((i) == 0 -> 0 : ROUTE / (FAILOVERS - (i) == 2 -> 100 : (FAILOVERS - (i) == 1 -> 10 : 1)) % 10)

/* Clients use an epoch only while it lasts. failover.pml assumes that, and confirm.pml claims it. */
byte epoch, goesOn[4]; /* by epoch: for how many ticks clients may still use it */
#define lasts(i) ((i) == epoch || goesOn[i] > 0)
inline endEpoch() { goesOn[epoch] = LAG + 1; epoch++ }
