// Package testmain runs the tests of a package: passing tests print nothing, and no goroutine outlives them.
// It also decides how much of a test runs (size.go), and what becomes of one that lacks something (needs.go).
package testmain
