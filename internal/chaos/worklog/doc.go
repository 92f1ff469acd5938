// Package worklog judges the log of a user's program. All copies of the program append to one file, at each step of
// their protected work:
//
//	LOCK HOLD [FENCING-TOKEN]
//
// A hold is one acquisition of a lock. Two holds of a lock whose lines interleave are two holders. Only the order of
// the lines decides, and no clock.
//
// The last line of a hold does not count, because a pause between the program's check and its write can delay one line
// under any lock. Every earlier line lies between two checks that passed, so load cannot make a correct lock look wrong.
package worklog
