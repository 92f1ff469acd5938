// Package chaos tests the lock against real Redis servers, in containers and as child processes. The tests kill, stop,
// empty and fail over the servers while clients in several processes take locks. It is a module of its own, so that
// users of redlock do not depend on testcontainers-go.
//
// The clients record their operations in a history, and package judge checks that afterwards. Begin with
// TestKillTwoOfFiveUnderLoad in process_test.go.
package chaos
