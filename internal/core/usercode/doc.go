// Package usercode runs functions that may never return: the user's callbacks, and reads of the user's files. A context
// is no limit for them, since they need not look at it. docs/design/connections.md lists them.
package usercode
