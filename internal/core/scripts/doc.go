// Package scripts has the Lua scripts that run on the nodes, real and in-memory ones alike.
//
// Each file of this directory is a script, and needs no entry in any list. Its header gives its KEYS, its ARGV and its
// reply. It names every key in KEYS, so that a Cluster can tag them. A line "-- include lib/queue.lua" stands for that
// file. Defining the included functions slows a release by a tenth or more, so that line comes after the point where
// the usual call returns.
//
// In cache mode lib/ledger.lua runs around every script that has a lock, a counter or a record among its KEYS, so no
// script needs to know of evictions. A new kind of key needs a decision in backend.HowKept. A line
// "-- wrap release.lua" stands for that file inside the wrapper.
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
