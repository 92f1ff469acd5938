// Package acl generates the Redis ACL rules that the lock needs.
package acl
