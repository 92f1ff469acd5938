package chaos

import (
	"bytes"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/chaos/faultproxy"
)

// This file finds a place within an acquire or a release, and holds back a message there. It goes by what the servers store
// and what the client logs. The names of commands only serve the reader of the result.

// spotter watches the messages between one client and one server. Its methods describe the place if the message is to be
// held back, and else return "". Calls do not overlap.
type spotter interface {
	spotRequest(ctx context.Context, request []byte) (place string)
	spotReply(ctx context.Context, reply []byte) (place string)
}

// trap holds back one message of a client at each server.
type trap struct {
	keys     lockKeys
	holdsAll bool          // a server where it has sprung gets no other request either
	lifted   chan struct{} // closed to let the messages go
	servers  []*snare
	remove   func() // takes it out of the proxies
}

// snare is the trap before one server.
type snare struct {
	mu      sync.Mutex
	spotter spotter
	place   string // "" until it has sprung
}

// spring asks the spotter unless the snare has sprung before.
func (n *snare) spring(spot func() string) (now, before bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.place != "" {
		return false, true
	}
	n.place = spot()
	return n.place != "", false
}

func (n *snare) sprungAt() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.place
}

func (t *trap) gate(server int) faultproxy.Gate {
	n := t.servers[server]
	return faultproxy.Gate{
		Request: func(ctx context.Context, request []byte) {
			now, before := n.spring(func() string { return n.spotter.spotRequest(ctx, request) })
			if isBehind := before && t.holdsAll; now || isBehind {
				awaitLift(ctx, t.lifted)
			}
		},
		Reply: func(ctx context.Context, reply []byte) bool {
			if now, _ := n.spring(func() string { return n.spotter.spotReply(ctx, reply) }); now {
				awaitLift(ctx, t.lifted)
			}
			return true
		},
	}
}

func awaitLift(ctx context.Context, lifted <-chan struct{}) {
	select {
	case <-lifted:
	case <-ctx.Done():
	}
}

// places returns where the trap has sprung, once for each server.
func (t *trap) places() (all []string) {
	for _, n := range t.servers {
		if place := n.sprungAt(); place != "" {
			all = append(all, place)
		}
	}
	return all
}

// acquireSpotter takes two requests for parts of one acquire if both name the lock's key, the key was absent before the
// first, and the client has logged no step between them.
type acquireSpotter struct {
	fault   Kind
	keys    lockKeys
	isFree  func(context.Context) bool // the server had one of the keys, and has none now
	logSize func() int64               // grows only by this client's lines, since its rivals stand still
	onBegin func()                     // is called when an acquire begins

	first    string // the command that began the acquire; "" outside of one
	loggedBy int64  // the size of the log then
}

func (a *acquireSpotter) isWithin() bool { return a.first != "" && a.loggedBy == a.logSize() }

func (a *acquireSpotter) spotRequest(ctx context.Context, request []byte) string {
	if a.keys.indexIn(request) < 0 {
		return ""
	}
	isFree := a.isFree(ctx)
	isHarmful := a.fault == HoldRequest || !isFree // a client that has set nothing may die without harm
	if a.isWithin() && isHarmful && a.fault != HoldReply {
		return fmt.Sprintf("between %s and %s", a.first, commandOf(request))
	}
	if a.first = ""; isFree {
		a.first, a.loggedBy = commandOf(request), a.logSize()
		a.onBegin()
	}
	return ""
}

func (a *acquireSpotter) spotReply(ctx context.Context, _ []byte) string {
	if a.fault == HoldReply && a.isWithin() && !a.isFree(ctx) {
		return "at the reply to " + a.first
	}
	return ""
}

// releaseStudy learns which request removes the holder's key from one server. It holds nothing back.
type releaseStudy struct {
	keys    lockKeys
	isHeld  func(context.Context) bool // the server has the holder's key
	onLearn func(form string)

	pending  string   // the form of the request that awaits its reply, or ""
	harmless []string // the forms that have left the key in place; they are not looked at again, which would slow down the client
}

func (r *releaseStudy) spotRequest(ctx context.Context, request []byte) string {
	if form := formOf(request, r.keys); form != "" && !slices.Contains(r.harmless, form) && r.isHeld(ctx) {
		r.pending = form
	}
	return ""
}

func (r *releaseStudy) spotReply(ctx context.Context, reply []byte) string {
	switch {
	case r.pending == "" || reply[0] == '-': // after an error, such as NOSCRIPT, the request comes again
	case r.isHeld(ctx):
		r.harmless = append(r.harmless, r.pending)
	default:
		r.onLearn(r.pending)
	}
	r.pending = ""
	return ""
}

// releaseSpotter finds the request that removes the holder's key.
type releaseSpotter struct {
	keys lockKeys
	form string // that a releaseStudy has learnt
}

func (r *releaseSpotter) spotRequest(_ context.Context, request []byte) string {
	if form := formOf(request, r.keys); form != "" && form == r.form {
		return "before the " + commandOf(request) + " that removes the key"
	}
	return ""
}

func (*releaseSpotter) spotReply(context.Context, []byte) string { return "" }

// formOf returns the command that names one of the keys up to that key, which leaves out the token. It returns "" if
// there is none. A client may send a script in full and later by its hash, so the form has the hash.
func formOf(request []byte, keys lockKeys) string {
	end := keys.indexIn(request)
	if end < 0 {
		return ""
	}
	start := bytes.LastIndex(request[:end], []byte("\r\n*")) + 1
	_, form, _ := strings.Cut(string(request[start:end]), "\r\n") // after the number of arguments
	if match := withScript.FindStringSubmatch(form); match != nil {
		rest := form[len(match[0]):]
		if length, _ := strconv.Atoi(match[1]); length <= len(rest) {
			form = "$7\r\nEVALSHA\r\n$40\r\n" + redis.NewScript(rest[:length]).Hash() + rest[length:]
		}
	}
	return strings.ToUpper(form)
}

var withScript = regexp.MustCompile(`^\$4\r\n(?i:eval)\r\n\$(\d{1,9})\r\n`)

var firstWord = regexp.MustCompile(`^\*\d+\r\n\$\d+\r\n(\w{1,30})\r\n`)

// commandOf names a request for the reader of a result.
func commandOf(request []byte) string {
	if match := firstWord.FindSubmatch(request); match != nil {
		return string(bytes.ToUpper(match[1]))
	}
	return "request"
}
