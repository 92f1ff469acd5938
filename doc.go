// Package redlock provides distributed locks on Redis or Valkey, using the Redlock algorithm.
//
//	rdb := redis.NewClient(&redis.Options{Addr: "localhost:6379"}) // the client that you already have
//	locker, err := redlock.New(redlock.Universal(rdb))
//	if err != nil {
//		return err
//	}
//	defer locker.Close()
//
//	return locker.Do(ctx, "invoice:42", func(ctx context.Context) error { // waits for the lock
//		return send(ctx) // one process at a time; ctx is cancelled if the lock is lost
//	})
//
// [Locker.Do] releases the lock when the function returns. [Locker.Acquire] and [Locker.TryAcquire] return the held
// lock as a [Lease], which you release yourself. Call [Locker.Shutdown] when a service stops, so that other processes
// can acquire its locks at once. docs/service.md is the guide for a service.
//
// # How it works
//
// An acquire sends SET NX PX to all nodes at once, and succeeds if a quorum (a majority) grants the lock in time. The
// lease is valid for the TTL, counted from before the request, minus an allowance for clock drift. It is renewed
// automatically every third of the TTL, so a long job does not need a long TTL. A TTL above the max TTL keeps the keys
// longer, but validity and renewals follow the max TTL ([WithTTL]). A release is a compare-and-delete on every node, and
// wakes the next waiter.
//
// # Deployments
//
// One node is enough; three independent nodes survive the failure of one. A [Node] is a server or managed primary
// ([Client], [Master], [Endpoint]), a [Sentinel] group, or one of the votes on a Redis [Cluster]. [ParseNodes]
// creates nodes from URLs, and [FromEnv] creates a [Locker] from environment variables.
//
// # First start
//
// Each node has a seal, a key that shows whether the server has kept its data. A node that is new, restarted, was
// promoted or lost its data does not vote until every lease that it may have lost has expired. This wait is the
// quarantine. It lasts somewhat longer than the max TTL ([WithMaxTTL]), and longer still on a node that can fail over;
// docs/topologies.md#what-an-outage-costs has the figures.
//
// On new servers, Do and Acquire therefore wait at first, and TryAcquire fails unless it has [WithQuorumWait]. To wait
// beforehand, run "redlock init" or call [Locker.Init]. In tests use [WithUnsafeTestMode].
//
// # Guarantee and assumptions
//
// Two leases of one lock never overlap, unless both are read locks. A lease lasts from the return of the acquire until
// Release is called, [Lease.Context] is done or [Lease.Until] is reached, whichever comes first. Locks are still
// granted while a minority of the nodes is down, hung, slow or cut off, or has lost its data.
//
// The guarantee rests on assumptions about clocks, servers and the settings of the clients. Read docs/assumptions.md,
// which lists them all, before you rely on the lock.
//
// # Features
//
//   - Fencing tokens: [WithFencing], and package [github.com/redlock-go/redlock/fence] to check them at the resource.
//   - Leader election: package [github.com/redlock-go/redlock/election].
//   - Read/write locks: [Locker.AcquireShared]. Semaphores: [NewSemaphore].
//   - FIFO (fair) locks: [WithFair]. Reentrant locks: [WithReentry].
//   - Multi-lock (several locks at once, all or none): [Locker.AcquireAll].
//   - Jobs that run once per period or per tick of a schedule: [WithOncePer], [WithSchedule].
//   - Tickets, which pass a held lock to another process: [Lease.Ticket].
//   - In-memory nodes with fault injection, for your tests: package [github.com/redlock-go/redlock/redlocktest].
//
// # Limits
//
// A lease is not a mutex: code that continues after its context is done may overlap with the next holder. A paused
// process can still write late, and no lock prevents that: reject stale writes with a fencing token. No lock is granted
// without a quorum. docs/limits.md has the limits on names, counts and durations.
//
// Paths that begin with docs/ are pages of the manual, in this module's repository.
package redlock

// For maintainers: redlock.go has the algorithm, and lease_driver.go shows how the private types fit together. A file's
// name begins with its family: acquire_ leads from a call to its lease, wait_ lies between its attempts, lease_ keeps
// and ends what was won, and job_ lets several hosts run a job once. The comments of this package use these terms:
//
//	token         the random value of a lock's key; not the fencing token
//	round         one request to all nodes; its verdict is the outcome, or the error that explains it
//	attempt       the effort to acquire a lock with one token
//	try           one pass of the retry loop, which may make many attempts; also a call that waits for no holder
//	split vote    simultaneous attempts have each got some nodes, and none a quorum (acquire_splitvote.go)
//	queue         the processes that wait for a lock, as the nodes store them
//	line          the callers of one Locker that wait for a lock; they share one entry in its queue (wait.go)
//	hand-over     a release passes the lease, with its token, to a waiter of the same Locker (lease_handover.go)
//	generation    the number of a token's current holder; a hand-over or a ticket raises it
//	admission     the steps between winning a lock and returning its lease (acquire_admission.go)
//	run record    what the nodes store about a run of a job (job_history.go)
//	crash marker  a key that only an orderly release deletes; a caller that finds it begins a crash pause (job_options.go)
//	long          with a TTL above the max TTL; a refresh confirms long keys without prolonging them (lease_longttl.go)
//	mutex         apart from sync.Mutex, a lock of package redsync; its options have byValue set (redsync_support.go)
//	dead ticket   a ticket that can never be redeemed, but whose keys may still block the lock (ticket.go)
//	foreign       of a key, written by another library; of a seal, written with other settings
//	owed          of a call, sent again until the node has answered it
//	bucket        one of 64 groups of locks on a Cluster; a routing key selects it, and each has its own seal
//
// docs/design/guards.md explains the numbers of hazards (H25) and promises (P6). Package internal/testing/mutant
// explains the comments with which tests turn a guard off.
