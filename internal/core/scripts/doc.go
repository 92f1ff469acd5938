// Package scripts has the Lua scripts that run on the nodes, real and in-memory ones alike.
//
// Each file of this directory is a script, and needs no entry in any list. Its header gives its KEYS, its ARGV and its
// reply. It names every key in KEYS, so that a Cluster can tag them; only lib/lasting.lua finds keys in an index. A line
// "-- include lib/queue.lua" stands for that file. Defining the included functions slows a release by a tenth or more,
// so that line comes after the point where the usual call returns.
//
// In cache mode a server may evict keys, so a sorted set without a TTL, the ledger, has a copy of them. lib/ledger.lua
// runs around every script that has a lock, a counter or a record among its KEYS, so no script needs to know of
// evictions. A new kind of key needs a decision in backend.HowKept. A line "-- wrap release.lua" stands for that file
// inside the wrapper.
//
// The headers name the keys as follows. docs/design/formats.md has their formats.
//
//	lock          the holder's token, a sorted set of readers, or a reservation for the first waiter
//	label         the holder's description, for operators
//	counter       the highest fencing token; beside a queue, the highest number of a fair or asking waiter
//	mark          says that a token was broken or its ticket redeemed, so that no renewal sets it again
//	queue, ends   an entry for each waiting process, by its number and by its expiry
//	claim         a request that the holder release
//	crash marker  the token of a holder that has not released; it outlives the lock
//	seal          the deployment's settings and the server's replication ID, by which clients notice lost data
//	quarantine    exists while the node must not vote, because locks that it has lost may still be held
//	term, origin  the failover epoch in which the seal was written, and the run_id of its server
//
// A lock is read with redis.pcall('GET', …), since GET fails on a set of readers. The error is then a table, which
// equals no token. Frequent scripts copy KEYS, ARGV and redis.call to locals, which Lua reads faster than globals.
//
// A script calls a command as call('NAME', …), with the name on that line, so that [Script.CommandsAt] can tell which one a
// server has refused. It deletes keys with lib/delete.lua.
//
// The in-memory node and miniredis run gopher-lua, which differs from the Lua of Redis. So test a script on a real server
// too, and keep to these rules:
//
//   - Make text of a large number with string.format('%.0f', n). In Redis, .. and tostring keep only 14 digits.
//   - Let no value of a multiple assignment read a variable that it assigns earlier, as a swap does. A test checks this.
//   - After a pcall that failed, let no function assign to a variable outside it.
//
// A script's hash is no stored format: each connection sends the source of what it runs.
package scripts
