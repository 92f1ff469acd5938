// Package locktest has what the tests of several packages need to set up Lockers: over in-memory nodes, over
// fake Sentinels, Clusters and endpoints, and over real servers. peek.go reads their private fields.
//
// Users of the library have package redlocktest instead.
package locktest
