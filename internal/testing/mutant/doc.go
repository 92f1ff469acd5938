// Package mutant turns guards off, to show that a test misses each of them.
//
// A mutant is a comment at its guard, which has the mutant's name and what happens without the guard:
//
//	if len(valid) > 0 { //mutant:EndsTickets false
//	record.Revoke(offer) //mutant:LongTicket skip
//	//mutant:NoDrift return ttl
//
// After code, the comment replaces the last expression of its line, or skips the statement. Both expressions may be
// evaluated. If a guard is only a part of a condition, give it a variable or a case of its own. On a line of its own,
// the comment inserts statements, or declares a function that such statements need.
//
// A mutant may have several comments, a line several mutants, and a comment several names with commas between them.
// An ordinary comment may follow.
//
// A script has the same comments after "--". There they replace the condition of an if or the value of an assignment,
// or insert statements. They act on in-memory nodes only.
//
// [Overlay] makes switches of the comments for a test build, in which [Turn] turns one guard off. Each mutant needs a
// case in test/guards/mutants_test.go that reaches all its switches. If it opens a race between goroutines, its name
// begins with Race and its case is in test/interleave.
package mutant
