// Package interleave plays whole Lockers in schedules that may stop at every lock, channel operation and
// clock reading: make interleavings.
package interleave
