// Package diag defines the internal error types, and adds advice on what to do about each error.
//
// A server only says "NOPERM", but the reader of the log needs to know which rights to grant, and where. So errors from
// servers pass through [Explain], which adds that advice. Errors in the user's settings are created with their advice
// by [Wrong]. The main types are:
//
//   - [Config]: a rule is broken. Waiting does not fix it, so callers stop retrying. Its [Kind] says what must be fixed.
//   - [Hinted]: the error may go away by itself, and the advice says how to fix it sooner.
//   - [Slot] and [LookUp]: a vote of a Cluster or a Sentinel group has moved to another server, or its server is unknown.
//
// [Advice] splits any of these back into the problem and the advice, for reports.
//
// This package takes no locks and opens no connections.
package diag
