// Package scenarios tests the lock as its users meet it, through its exported names alone: each promise,
// bad input, and what users of other locks have reported. Tests that look inside stand beside the code.
package scenarios
