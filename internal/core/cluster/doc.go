// Package cluster makes votes of a Redis Cluster.
//
// Names are divided into 64 fixed buckets, each a hash tag in an even part of the slots. A [Vote] has
// an equal share of the buckets, in the same part of the slots for every name, so the votes of a name lie on
// different masters as long as each master has one even range of slots. Each bucket has a seal of its own, since it can
// move to another master by itself. So votes on one master all count; [Placement] says where they would fail together.
//
// [Owners] knows which master has which bucket. It believes a majority of the masters: one alone may be an old
// one that has not heard yet that it was replaced. A bucket votes only while such a majority has
// named its master lately. The buckets of a master share one connection. Redirections are not followed, since the server that they lead
// to has not been judged.
//
// This package does not decide whether a master's answers count: package node does.
package cluster
