// Package acl generates the Redis ACL rules that the lock needs, which redlock acl prints. The lists of commands and
// keys are in package diag, whose advice names them too.
package acl
