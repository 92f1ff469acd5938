// Package acl knows the rights that the lock needs on a server.
package acl
