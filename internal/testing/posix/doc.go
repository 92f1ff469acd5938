// Package posix has the signals and system calls that tests need and Windows lacks. There they fail, so that the other
// tests of a package still compile.
package posix
