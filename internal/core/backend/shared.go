package backend

// A call that is Shared is that of a reader. The lock that readers hold is a sorted set
// at Call.Key, of a member "shared:" and Token for each, by the ms of the node's TIME
// until which it may read; the key lives at least as long as the last of them. So a writer's
// Acquire finds something at its key, and a reader's finds a writer's. Those whose time
// is up are removed by whatever call comes next. A set whose members are others is
// somebody else's, and is left alone.
//
//   - Acquire (acquire_shared.lua): OK, and one more reader for TTL; Held where a writer
//     or anything else stands, or a key at ClaimKey, which an older client's waiting writer
//     has put there. It is always InTurn: see queue.go.
//   - Extend (extend_shared.lua): as for a writer; a reader that is not in the set is
//     absent. Neither claim nor queue matter.
//   - Release (release_shared.lua): takes away the one reader: Deleted, or Gone. With
//     KeepFor > 0 it stands for that long instead. With a WakeKey, and where nothing stands
//     at the lock then, the next waiter is woken: see queue.go.
//
// Neither has a label or a fence, nor several names. To a writer's Extend and Release a
// set is another's: Other and Gone. Break takes away the reader whose token it names.
