// Package scripts has the Lua scripts that run on the nodes, real and in-memory ones alike.
//
// Each file of this directory is a script, and needs no entry in any list. Its header gives its KEYS, its ARGV and its
// reply. It names every key in KEYS, so that a Cluster can tag them. A line "-- include lib/queue.lua" stands for that
// file. Defining the included functions slows a release by a tenth or more, so that line comes after the point where
// the usual call returns.
//
// A script's hash is no stored format: each connection sends the source of what it runs.
package scripts
