// Package interleave runs goroutines one at a time, in an order that a seed decides. Code
// whose locks, channels and clocks are those of this package (package instrument rewrites it so)
// can stop at each of them while the others go on, or while time passes. The same seed is
// the same run, if the process has one P (GOMAXPROCS=1) and no garbage collector at work.
//
// It runs in a testing/synctest bubble, whose time passes when nobody has anything to do.
package interleave
