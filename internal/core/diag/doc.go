// Package diag has the words for what is wrong, and what to do about it.
//
// A server says "NOPERM"; whoever reads the log wants to know which rights to give, and where.
// So every error that comes from a server or from a user's settings passes [Explain], which adds
// the advice. There are three kinds:
//
//   - [Config] breaks a rule. Waiting does not mend it, so callers stop trying.
//   - [Hinted] may end by itself, and says what ends it sooner.
//   - [Slot] and [LookUp] are a Cluster's or a Sentinel group's: the vote has another server now,
//     or none that is known.
//
// [Advice] splits any of them again into what was found and what to do, for reports.
// This package knows nothing of locks, votes or connections.
package diag
