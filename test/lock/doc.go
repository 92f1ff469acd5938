// Package lock tests the public API. A file has the name of the root's file that it tests, or else of its subject.
// The files that begin with helpers_ have no tests.
//
// A test's name is the call and its result, as in TestWithFair_GrantsInOrder. A promise of docs/design/safety.md
// comes first: TestP06_Context_EndsBeforeUntil.
//
// Most tests run on in-memory nodes in virtual time (helpers_world_test.go). Those that start real servers
// (helpers_servers_test.go) end in _OnRedis, by which .ci/servers selects them.
package lock
