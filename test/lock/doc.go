// Package lock tests the public API, with one file for each subject.
//
// A test's name is the call and its result, as in TestWithFair_GrantsInOrder. A promise of docs/design/safety.md
// comes first: TestP06_Context_EndsBeforeUntil.
//
// Most tests run on in-memory nodes in virtual time (world_test.go). Those that start real servers (servers_test.go)
// end in _OnRedis, by which .ci/servers selects them.
package lock
