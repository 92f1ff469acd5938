package sentinel

import (
	"context"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/usercode"
)

// This file keeps lookups from dialling a slow sentinel again and again. They end with a majority, and cancelling the late
// query would close its connection. So that query goes on, and is called overdue. Lookups ask its sentinel only if the others
// do not soon give them a majority. The answer to an overdue query confirms nothing, since its lookup is over.

// overdueQueries has the sentinels whose last query was late. The zero value is ready for use.
type overdueQueries struct {
	mu sync.Mutex
	at map[string]<-chan struct{} // by address; closed when the overdue query ends, and nil if there has been none yet
}

// keep reports whether a late query, whose lookup has succeeded without it, is to go on. ended is closed when the query ends.
func (o *overdueQueries) keep(ended <-chan struct{}, addr string) (isKept bool) {
	o.mu.Lock()
	defer o.mu.Unlock()

	// Forgetting the addresses of sentinels that are gone costs the others only a connection.
	if o.at == nil || len(o.at) > 3*MaxSentinels {
		o.at = make(map[string]<-chan struct{})
	}

	// After one late query the connection may only have been dropped, and a new one is the cure.
	last, wasLate := o.at[addr]
	if !wasLate {
		o.at[addr] = nil
		return false
	}
	if isRunning(last) {
		return false
	}

	o.at[addr] = ended
	return true
}

// isRunning reports whether ended belongs to a query that goes on.
func isRunning(ended <-chan struct{}) bool { return ended != nil && !usercode.IsDone(ended) }

// forget records that a query to addr has ended in time.
func (o *overdueQueries) forget(addr string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	delete(o.at, addr)
}

// await gives the other sentinels a head start if the one at addr has an overdue query. It fails if the lookup ends first.
func (o *overdueQueries) await(lookup context.Context, addr string, headStart time.Duration) error {
	o.mu.Lock()
	ended := o.at[addr]
	o.mu.Unlock()
	if !isRunning(ended) {
		return nil
	}

	select {
	case <-ended:
	case <-time.After(headStart):
	case <-lookup.Done():
		return diag.ErrClosed
	}
	return nil
}
