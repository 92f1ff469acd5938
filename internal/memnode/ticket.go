package memnode

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/redlock-go/redlock/internal/core/backend"
)

// ticketState holds what ticket.lua reads before any step.
type ticketState struct {
	n *Node
	c *backend.Call

	code                   backend.Code
	holder, record, replid string
	phase, sealed, by      string // the first line of the record
	before, label          string // the other lines of the record
	err                    error  // the error of the first refused command, which ends the script
}

func (n *Node) readTicket(c *backend.Call) *ticketState {
	t := &ticketState{n: n, c: c, code: backend.Gone}
	t.holder, _, _ = n.getString(c.Key)
	t.record = t.get(c.RecordKey)
	first, rest, _ := strings.Cut(t.record, "\n")
	t.before, t.label, _ = strings.Cut(rest, "\n")
	t.phase, rest, _ = strings.Cut(first, " ")
	t.sealed, t.by, _ = strings.Cut(rest, " ")
	if seal := t.get(c.SealKey); strings.Contains(seal, "|") {
		t.replid, _, _ = strings.Cut(seal[strings.LastIndex(seal, "|")+1:], "/")
	}
	marked := t.get(c.MarkKey) == c.From
	intact := t.phase == "" || (t.phase == backend.TicketOffered || t.phase == backend.TicketGiven) && t.sealed == t.replid
	switch {
	case t.holder == c.From && intact && !marked: //mutant:TicketAgain t.holder == c.From && (intact || marked) //mutant:TicketSnapshot t.holder == c.From && (intact && !marked || t.phase == backend.TicketGiven)
		t.code = backend.Mine
	case t.holder == c.From:
		t.code = backend.Other
	case t.phase == backend.TicketTaken && t.holder == t.by:
		t.code = backend.Held
	case marked:
		t.code = backend.Broken
	}
	return t
}

func (t *ticketState) get(key string) string {
	text, _, err := t.n.getString(key)
	t.err = cmp.Or(t.err, err)
	return text
}

// put sets a key, or deletes it if text is empty.
func (t *ticketState) put(key, text string, ms int64) {
	switch {
	case t.err != nil:
	case text == "":
		t.err = t.n.del(key)
	default:
		t.err = t.n.set(key, text, ms)
	}
}

func (t *ticketState) left(key string) int64 { return max(1, t.n.pttl(key)) }

// setExpiry sets the expiry of the giver's lock and label.
func (t *ticketState) setExpiry(ms int64) {
	if t.err == nil && t.holder == t.c.From {
		t.err = cmp.Or(t.n.expire(t.c.Key, ms), t.n.expire(t.c.LabelKey, ms))
	}
}

// free deletes the lock and its label, and also the crash marker if the ticket was used.
func (t *ticketState) free(phase string) {
	if phase == backend.TicketUsed {
		t.put(t.c.MarkerKey, "", 0)
	}
	t.put(t.c.Key, "", 0)
	t.put(t.c.LabelKey, "", 0)
}

func (t *ticketState) reply(r backend.Reply) backend.Reply {
	if t.err != nil {
		return refused(t.err)
	}
	return r
}

// takeTicket models the take step of ticket.lua.
func (n *Node) takeTicket(c *backend.Call) backend.Reply {
	t := n.readTicket(c)
	mine := t.holder == c.Token
	if !mine && (t.code != backend.Mine || t.phase == "" && c.NeedsRecord) { //mutant:AnyTicket t.holder == "" && !mine && (t.code != backend.Mine || t.phase == "" && c.NeedsRecord)
		return t.reply(backend.Reply{Code: backend.Held, Time: n.micros})
	}
	var fence int64
	if c.FenceKey != "" && t.err == nil {
		fence, t.err = n.nextFence(c)
		//mutant:TicketNumber if last, _, _ := n.counter(c.FenceKey); last > 0 { fence = last }
		t.put(c.FenceKey, strconv.FormatInt(fence, 10), c.FenceTTL.Milliseconds())
	}
	if !mine {
		t.put(c.RecordKey, backend.TicketTaken+" "+t.replid+" "+c.Token+"\n"+t.record+"\n"+t.get(c.LabelKey), t.left(c.Key))
		t.put(c.MarkKey, c.From, c.KeepFor.Milliseconds())
		t.put(c.Key, c.Token, c.TTL.Milliseconds())
		t.put(c.LabelKey, c.Label, c.TTL.Milliseconds())
	}
	return t.reply(backend.Reply{Code: backend.OK, Time: n.micros, Fence: fence})
}

// ticket models the other steps of ticket.lua.
func (n *Node) ticket(c *backend.Call) backend.Reply {
	t := n.readTicket(c)
	keep, left := c.KeepFor.Milliseconds(), t.left(c.RecordKey)
	short := min(t.left(c.Key), keep)
	offered := t.phase == backend.TicketOffered
	switch step := c.Step; {
	case step == backend.TicketOffer && t.code == backend.Mine && t.phase != backend.TicketGiven:
		ms := max(c.TTL.Milliseconds(), short)
		t.put(c.RecordKey, backend.TicketOffered+" "+t.replid+" "+c.Token, ms)
		t.setExpiry(ms)
	case step == backend.TicketConfirm && offered && t.by == c.Token:
		t.put(c.RecordKey, backend.TicketGiven+" "+t.sealed+" "+c.Token, left)
		t.setExpiry(left)
	case step == backend.TicketRevoke && offered && t.by == c.Token:
		t.put(c.RecordKey, "", 0)
		t.setExpiry(short)
	case step == backend.TicketCut && offered:
		t.setExpiry(short)
	case step == backend.TicketRestore && t.code == backend.Held && t.by == c.Token:
		t.put(c.Key, c.From, left)
		t.put(c.MarkKey, "", 0)
		t.put(c.RecordKey, t.before, left)
		t.put(c.LabelKey, t.label, left)
	case step == backend.TicketRestore && t.holder == c.Token:
		t.free(t.phase)
	case step == backend.TicketSpend:
		t.spend(max(left, keep))
	}
	return t.reply(backend.Reply{Code: t.code, Value: t.phase})
}

func (t *ticketState) spend(ms int64) {
	c, phase := t.c, t.c.Token
	if t.phase == backend.TicketUsed {
		phase = t.phase
	}
	t.put(c.RecordKey, phase, ms)
	if c.Token == backend.TicketUsed {
		t.put(c.MarkKey, c.From, c.KeepFor.Milliseconds())
	}
	if t.holder == c.From {
		t.free(c.Token)
	}
}
