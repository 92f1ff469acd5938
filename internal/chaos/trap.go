package chaos

import (
	"bytes"
	"context"
	"fmt"
	"regexp"
	"slices"
	"sync"

	"github.com/redlock-go/redlock/internal/chaos/faultproxy"
)

// trap holds back a client's request in the middle of an acquire or a release. It knows these by what the server stores,
// and by the log: two requests that name the lock's key are parts of one operation if the client has logged no step
// between them. The names of commands play no part.
type trap struct {
	names   []string     // of the lock's keys
	logSize func() int64 // grows only by the client's lines while the trap can spring
	// opens reports whether a request that reaches the server now may begin the operation, and springs whether one that
	// continues it is to be held back.
	opens, springs func(ctx context.Context, server int) bool
	holdsAll       bool // a server where it has sprung gets no other request either

	lifted  chan struct{} // closed to let the requests go
	servers []trapState
}

// trapState is the trap before one server.
type trapState struct {
	mu        sync.Mutex
	isOpen    bool   // an operation has begun, and no line has followed
	hasOpened bool   // at some time
	logSize   int64  // when it began
	passed    string // the command of the latest request that was let pass
	held      string // the command of the request that was held back; "" until the trap has sprung
}

// gate returns what the client's proxy to a server calls for each request.
func (t *trap) gate(server int) faultproxy.Gate {
	return func(ctx context.Context, request []byte) {
		if t.catches(ctx, server, request) {
			select {
			case <-t.lifted:
			case <-ctx.Done():
			}
		}
	}
}

// catches takes in a request, and reports whether it is to be held back.
func (t *trap) catches(ctx context.Context, server int, request []byte) bool {
	st := &t.servers[server]
	st.mu.Lock()
	defer st.mu.Unlock()
	if st.held != "" {
		return t.holdsAll
	}
	if !slices.ContainsFunc(t.names, func(name string) bool { return bytes.Contains(request, []byte(name)) }) {
		return false
	}
	size := t.logSize()
	if continues := st.isOpen && st.logSize == size; continues && t.springs(ctx, server) {
		st.held = commandOf(request)
		return true
	}
	st.isOpen, st.logSize, st.passed = t.opens(ctx, server), size, commandOf(request)
	st.hasOpened = st.hasOpened || st.isOpen
	return false
}

// trapReport is what a trap has done so far.
type trapReport struct {
	hasOpened bool
	sprung    int    // at so many servers
	where     string // as "between GET and DEL"
}

func (t *trap) report() (r trapReport) {
	for i := range t.servers {
		t.servers[i].addTo(&r)
	}
	return r
}

func (st *trapState) addTo(r *trapReport) {
	st.mu.Lock()
	defer st.mu.Unlock()
	if r.hasOpened = r.hasOpened || st.hasOpened; st.held != "" {
		r.sprung, r.where = r.sprung+1, fmt.Sprintf("between %s and %s", st.passed, st.held)
	}
}

var firstWord = regexp.MustCompile(`^\*\d+\r\n\$\d+\r\n(\w{1,30})\r\n`)

// commandOf names a request for the reader of a result.
func commandOf(request []byte) string {
	if match := firstWord.FindSubmatch(request); match != nil {
		return string(bytes.ToUpper(match[1]))
	}
	return "a request"
}
