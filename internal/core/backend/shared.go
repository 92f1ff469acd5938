package backend

// This file specifies the calls of readers, which have Call.Shared set.
//
// A lock that readers hold is a sorted set at Call.Key. Each reader is a member "shared:" + Token, scored by its expiry
// in ms of the node's TIME, and the key lives at least as long as its last reader. Readers and writers use the same
// key, so each kind's Acquire sees the other kind. Expired readers are removed by the next call. A sorted set with
// other members belongs to another application, and is left alone.
//
//   - Acquire (acquire_shared.lua) adds a reader for TTL and returns OK. It returns Held if the key has a writer's
//     token or any other value. It always acts as with InTurn: see queue.go.
//   - Extend (extend_shared.lua) works as for a writer, and treats a reader that is not in the set as an absent lock.
//     It ignores the queue.
//   - Release (release_shared.lua) removes the reader, and returns Deleted or Gone. With KeepFor > 0 the reader expires
//     after that time instead. With a QueueKey, the next waiter is woken if the lock is then free: see queue.go.
//     If the reader had more than MaxTTL left, the key is shortened to the remaining readers, but not below MaxTTL.
//
// These calls support no label, no fencing token and only one lock. A writer's Extend and Release treat the set as
// another holder, and return Other and Gone. Break removes the reader whose token it is given.
