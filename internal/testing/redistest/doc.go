// Package redistest is what tests of several packages do with real redis-servers, and with the
// calls that a lock sends them.
package redistest
