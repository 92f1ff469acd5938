// Package waiters decides when a caller that waits for a lock makes its next attempt.
//
// Each lock has one queue on every node (backend/queue.go is its specification). The callers of one Locker that wait
// for the same lock in the same way form a line, which has a single entry in that queue. The entry has the same
// number on all nodes, so all nodes agree on which process is next. That process is said to have the turn.
//
// # How a waiter is woken
//
//  1. A caller that cannot acquire the lock enters a line with [Lines.Enter], and blocks on its [CallerData.Signal]
//     channel. The loop that does this is in wait.go of the root package.
//  2. The line polls: it sends a Register call to every node, which writes or refreshes the entry and reads the lock
//     (poll.go, send.go). Once a line has an entry, the Locker subscribes to a pub/sub channel of its own on every node
//     ([Subscriptions.Open]).
//  3. The holder releases the lock. On each node the release script deletes the key, reserves the lock for the first
//     entry of the queue, and publishes a wake-up on that entry's channel (release.lua, next.lua and rouse.lua in
//     scripts).
//  4. Subscriptions.listen, which runs in one goroutine for each node, receives the message and passes it to
//     [Lines.HandleWakeUp]. That finds the line, records the wake-up with lineState.handleWakeUp, and calls Lines.advance.
//  5. Lines.advance asks lineState.nextStep what to do. When a quorum of nodes has woken the line, nextStep selects the first
//     caller (all callers, if they are readers), and advance signals that caller's channel. If fewer nodes have woken
//     the line, it polls after about half a round trip, and the answers decide. A multi-lock or a semaphore always
//     polls first, since a wake-up is about one lock only.
//  6. The caller wakes, learns from [Lines.NextMove] that it is to try, and runs an ordinary round of votes, in which
//     the reservation keeps other callers out. It reports the result with [Lines.Exit] or [Lines.HandleLoss].
//
// A hand-over skips the nodes. If the holder and a waiter use the same Locker, the release may give the lease directly
// to the caller that [Lines.NextWaiter] picks, and signal it with [Lines.SignalCaller]. handover.go limits how long that
// goes on while others wait.
//
// Wake-ups and reservations are hints, never votes. They may be lost, be late, or be meant for a process that has died,
// and a lock that expires sends none. This costs only time: a line also polls every [PollEvery], and the line that
// has the turn polls when the holder's key is due to expire, or that of a semaphore's oldest holder. A poll sets
// no lock, so it cannot split a vote.
//
// # Structure
//
// lineState and queueEntry are state machines without goroutines, channels or clocks.
// [Lines] drives them, and [Subscriptions] delivers the wake-ups. This package never asks a node for the
// lock, and counts no votes.
//
// A process that waits costs a node about the same whatever it waits for. Multi-locks that wait behind the same lock
// share their polls (follow.go), and a semaphore does not read its permits one by one (fullread.go).
//
// # Words
//
//   - A caller enters a line, and a line joins the queue. Only a caller makes an attempt, or tries: that is a round of
//     votes. Only a line polls. A view is one node's answer to a poll, and a report passes the views to the first caller,
//     which makes its error from them.
//   - A fair caller uses WithFair. An asking caller has asked the holder to release the lock, and goes ahead of the plain
//     callers, which are all the others.
//   - A number is a place in the queue. It is roughly the nodes' time, in µs, at which the waiter arrived. Each answer to a
//     poll has an offer: the number that this node would give to a new waiter. A line computes the numbers of plain callers
//     from that, while a fair or asking caller needs a poll of its own.
//   - A multi-lock wants all of several locks. Its anchor is the one of them in whose queue it waits.
//   - A semaphore wants any one of several locks, its permits, and has a queue of its own.
//   - A NoWait line is that of a semaphore's call that does not wait: it polls to find a free permit, and joins no queue.
//   - The backoff is the pause that the caller's own Backoff function asks for. It applies after an attempt that won
//     too late, and where the queue or the wake-ups do not work. In an outage the caller paces the line ([Lines.EndPause]).
//   - The driver, [Lines], carries out a line's steps. Nodes wake a line, and the driver signals a caller. To notify is
//     to ask the nodes to wake other entries.
//   - A turn of hand-overs is the time for which a process passes a lock among its own callers while others wait. It
//     differs from the turn in the queue, which a process has before it gets the lock.
//   - To yield is to pause the queue at a release, so that a caller outside the queue can acquire the lock. A crash pause
//     is something else: WithCrashPause keeps a lock from all callers after its holder has failed to release it.
//   - A min hold keeps a lock taken for a minimum time, even if its holder releases it sooner.
//   - A verdict is the error that tells a caller why it has to wait.
//
// A comment that begins with "mutant:" is a fault that a test build switches on, to show that a test notices it.
package waiters
