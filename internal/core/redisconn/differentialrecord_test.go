package redisconn_test

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/inspect"
	"github.com/redlock-go/redlock/internal/core/marker"
)

func (w *twins) pick(prefix string, n int) string { return prefix + strconv.Itoa(w.rnd.IntN(n)) }

// takes makes some acquires ones that take a ticket.
func (w *twins) takes(c *backend.Call, key string) {
	if w.rnd.IntN(4) == 0 {
		*c = w.ticketCall(backend.TicketTake, key, w.pick("token", 3), c.Token)
	}
}

func (w *twins) ticketCall(step backend.TicketStep, key, from, id string) backend.Call {
	c := backend.TicketCall(step, key, from, "redlock:seal:")
	c.Token = id
	c.TTL = w.ttl()
	c.KeepFor = 20 * time.Second
	if step == backend.TicketTake {
		c.Op = backend.Acquire
		c.NeedsRecord = w.rnd.IntN(2) == 0
		c.Label = []string{"", "a worker"}[w.rnd.IntN(2)]
		w.fence(&c, key)
	}
	return c
}

// Random steps of tickets, between acquires, breaks and new seals, leave the same keys on both.
func TestDifferentialTickets(t *testing.T) {
	w := newTwins(t, 1)
	steps := []backend.TicketStep{
		backend.TicketOffer, backend.TicketOffer, backend.TicketConfirm, backend.TicketRevoke, backend.TicketCut,
		backend.TicketTake, backend.TicketTake, backend.TicketRestore, backend.TicketRestore,
	}

	codes := make(map[backend.Code]bool)
	for i := range 150 {
		key := "lock:" + strconv.Itoa(i)
		read := backend.TicketCall(backend.TicketRead, key, "giver", "redlock:seal:")
		w.compare([]backend.Call{{Op: backend.Acquire, Key: key, Token: "giver", TTL: w.ttl(), LabelKey: read.LabelKey, Label: "the web"}})
		w.compare([]backend.Call{{Op: backend.Claim, ClaimKey: read.MarkerKey, Token: "giver", TTL: w.ttl()}})

		for range 8 {
			c := w.ticketCall(steps[w.rnd.IntN(len(steps))], key, "giver", w.pick("id", 2))
			switch w.rnd.IntN(20) {
			case 0, 1:
				c = backend.Call{Op: backend.Claim, ClaimKey: read.SealKey, TTL: 1000 * time.Hour, Token: w.pick("v1|c64/3|replid", 2) + w.pick("/e", 2)}
			case 2:
				c = inspect.BreakCall(key, "", "giver", w.ttl())
			case 3:
				c = backend.Call{Op: backend.Release, Key: key, Token: c.Token}
			case 4:
				c = w.ticketCall(backend.TicketSpend, key, "giver", []string{backend.TicketUsed, backend.TicketVoid}[w.rnd.IntN(2)])
			}

			batch := []backend.Call{c, read}
			for _, shown := range []string{key, read.RecordKey, read.MarkKey, read.LabelKey, read.MarkerKey} {
				batch = append(batch, inspect.KeyCall(shown))
			}
			w.compare(batch)
			codes[w.ask([]backend.Call{read})[0][0].Code] = true
		}
	}

	require.Len(t, codes, 5, "every state was met")
}

// Random reads and writes of records, under the lock and not, are answered alike.
func TestDifferentialRecords(t *testing.T) {
	w := newTwins(t, 1)
	maybe := func(text string) string { return []string{"", text, text}[w.rnd.IntN(3)] }
	codes := make(map[backend.Code]bool)

	for range 600 {
		keys := marker.KeysOf("lock:", "x", []string{backend.CrashPrefix, backend.RunPrefix, backend.RunPrefix}[w.rnd.IntN(3)])
		var write *marker.RecordWrite
		if w.rnd.IntN(4) > 0 {
			write = &marker.RecordWrite{Marker: maybe(w.pick("run by host ", 3)), MarkerTTL: w.ttl(), Seen: []string{w.pick("run by host ", 3), w.pick("stamp", 3), w.pick("stamp", 3)}}
			if keys.History != "" {
				write.History = maybe(w.pick("stamp", 3) + " []")
				write.HistoryTTL = w.ttl()
			}
		}

		lock := backend.Call{Op: backend.Acquire, Key: keys.Lock, Token: w.pick("token", 2), TTL: w.ttl()}
		if w.rnd.IntN(3) == 0 {
			lock.Op = backend.Release
			lock.MarkerKey = maybe(keys.Marker)
			lock.LabelKey = maybe("redlock:l:lock:x")
		}
		lock.Shared = lock.MarkerKey == "" && w.rnd.IntN(4) == 0
		lock.QueueKey = ""
		if lock.Shared && lock.Op == backend.Acquire {
			lock.QueueKey = "redlock:q:lock:x"
		}
		w.compare([]backend.Call{lock})

		replies := w.ask([]backend.Call{keys.Call("", maybe(w.pick("token", 2)), write)})
		server, mem := replies[0][0], replies[1][0]
		require.Empty(t, difference(&server, &mem, w.slack()))
		codes[server.Code] = true
	}

	require.Len(t, codes, 3, "written, refused and read")
}
