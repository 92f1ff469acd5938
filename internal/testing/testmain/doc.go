// Package testmain runs the tests of a package: passing tests print nothing, and no
// goroutine outlives them.
package testmain
