// Package lockkeys finds the keys of a lock on the servers of a chaos run, whatever a program calls them and stores in
// them, and notices when a client asks for them. It changes no key. Start at [Reader].
package lockkeys
