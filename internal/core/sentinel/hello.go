package sentinel

import (
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/diag"
)

// This file finds the sentinels of a go-redis failover client, which hides them. Each sentinel publishes a hello
// message on the servers that it monitors, so a short subscription shows them all. search.go decides when to listen.

const (
	// helloChannel is where each sentinel announces itself, on the master and on every replica.
	helloChannel = "__sentinel__:hello"
	// helloTime is long enough to hear every sentinel: each speaks after 2 s, at the next tick of a 100 ms timer. The
	// first hello alone would not show a second master name.
	helloTime = 2300 * time.Millisecond
)

// roster says whom a lookup asks, and about which master name. It does not change once it is in use.
type roster struct {
	name  string
	addrs []string
	size  int             // the group has at least this many sentinels
	ids   map[string]bool // of the sentinels of a failover client

	witnesses witnesses // the sentinels that named the master in the last successful lookup; none in a roster just heard

	doubleMaster string // in test mode, the address of the miniredis that plays the master; nobody is asked then
}

// hear listens for the whole helloTime, and returns the sentinels that have announced themselves on server. name is the
// master name, or "" if it is not known.
func hear(ctx context.Context, server backend.Listener, name string, timeout time.Duration) (*roster, error) {
	subscription, err := server.Listen(ctx, helloChannel, timeout)
	if err != nil {
		return nil, explainHelloError(err)
	}
	defer subscription.Close()

	// Next takes no context, so closing the subscription is what ends the wait.
	window, cancel := context.WithTimeout(ctx, helloTime)
	defer cancel()
	defer context.AfterFunc(window, subscription.Close)()

	heard := make(rosters)
	for {
		switch text, err := subscription.Next(); {
		case ctx.Err() != nil:
			return nil, diag.ErrClosed
		case window.Err() != nil:
			return heard.choose(name)
		case err != nil:
			return nil, explainHelloError(err)
		default:
			heard.add(text)
		}
	}
}

// rosters has the sentinels that were heard, by master name.
type rosters map[string]*roster

// add records a hello: the sentinel's host, port, ID and epoch, and the master's name, host, port and epoch.
func (all rosters) add(hello string) {
	f := strings.Split(hello, ",")
	// The limit bounds the memory, since any client of the server can publish on the channel.
	if len(f) < 8 || len(all) == MaxSentinels {
		return
	}

	addr := net.JoinHostPort(f[0], f[1])
	id := f[2]
	name := f[4]
	if all[name] == nil {
		all[name] = &roster{name: name, ids: make(map[string]bool)}
	}

	// A sentinel repeats its hello, and counts once.
	if r := all[name]; !r.ids[id] && r.size < MaxSentinels {
		r.ids[id] = true
		r.addrs = append(r.addrs, addr)
		r.size++
	}
}

// choose returns the roster of the given master name, or the only one if name is "". It fails if there is none, or
// several to choose from.
func (all rosters) choose(name string) (*roster, error) {
	if names := slices.Sorted(maps.Keys(all)); name == "" && len(names) > 0 {
		// Two names fail over independently, perhaps to different replicas. With a guess, this client could follow
		// another master than the other clients.
		if len(names) > 1 { //mutant:AnyMasterName false
			return nil, diag.Wrong("failover client", "", fmt.Sprintf("does not show which of its master's names %q it uses; %s", names, ClientAdvice))
		}
		name = names[0]
	}

	r := all[name]
	if r == nil {
		return nil, diag.LookUp{Text: "no sentinel announces itself on the server that the failover client leads to",
			Do: "let the sentinels reach that server, or " + ClientAdvice}
	}

	// One sentinel must never be a majority. go-redis follows a single sentinel, and if that is a stray, it leads to a
	// master on which no other sentinel is heard.
	r.size = max(r.size, 2) //mutant:OneHello skip
	return r, nil
}
