package wire

import (
	"cmp"
	"strings"
	"time"
)

// tlsHandshake is the first byte that a client of TLS sends.
const tlsHandshake = 0x16

// Conn records one connection, and matches its replies with its requests. The Recorder's mutex guards it.
type Conn struct {
	recorder *Recorder
	route    route
	requests Decoder
	replies  scanner

	arrived, received int64 // bytes that were delivered
	// The exchanges that wait for the server to get the request, for it to answer, and for the client to get the reply.
	unarrived, unanswered, unreceived []*exchange

	isSubscribed  bool
	confirmations int  // that are still due for a request with several channels
	isMuted       bool // by CLIENT REPLY OFF
	skipsReply    bool // by CLIENT REPLY SKIP
	isMonitor     bool // the server sends the requests of others
	queuedSecret  bool // the reply to the next EXEC may have a password

	isAfterMulti bool
	firstQueued  request // of the last transaction
}

// Sent notes bytes that the client has sent.
func (c *Conn) Sent(chunk []byte, at time.Time) {
	r := c.recorder
	in := &c.requests.scanner
	r.mu.Lock()
	defer r.mu.Unlock()

	// TLS cannot be read, and a flood of pending requests would grow the queues without bound. Either ends the
	// recording of this connection's requests.
	isTLS := in.offset == 0 && len(chunk) > 0 && chunk[0] == tlsHandshake
	isFlooded := max(len(c.unarrived), len(c.unanswered), len(c.unreceived)) > maxExchanges
	in.isBroken = in.isBroken || isTLS || isFlooded

	c.requests.decode(chunk, func(command Command, end int64) {
		e := &exchange{request: r.printer.readRequest(command), server: c.route.server, count: 1, sent: at.Sub(r.origin), requestEnd: end}
		c.followTransaction(&e.request)
		r.arguments[c.route].add(command[1:])
		r.journals[c.route.client].add(e)
		c.unarrived = append(c.unarrived, e)
		c.expectReply(e, command)
	})
	r.hasUnreadable = r.hasUnreadable || in.isBroken
}

// followTransaction files an EXEC under the first request that it executes, since it has the reply that matters.
func (c *Conn) followTransaction(r *request) {
	switch {
	case c.isAfterMulti:
		c.firstQueued = *r
	case r.name == "EXEC":
		r.key = c.firstQueued.key
		r.action = join(r.action, c.firstQueued.action)
		r.form = join(r.form, c.firstQueued.form)
	}
	c.isAfterMulti = r.name == "MULTI"
}

// expectReply queues e for a reply, unless CLIENT REPLY has told the server to send none.
func (c *Conn) expectReply(e *exchange, command Command) {
	isSkipped := c.skipsReply
	c.skipsReply = false
	if len(command) == 3 && e.request.name == "CLIENT" && strings.EqualFold(command[1], "REPLY") {
		c.isMuted = strings.EqualFold(command[2], "OFF")
		c.skipsReply = strings.EqualFold(command[2], "SKIP")
	}

	// CLIENT REPLY SKIP suppresses its own reply, and that of the next command.
	if !isSkipped && !c.skipsReply && !c.isMuted {
		c.unanswered = append(c.unanswered, e)
	}
}

// Arrived notes that the server was given n more bytes. wasHeld says that the test had held them back.
func (c *Conn) Arrived(n int, at time.Time, wasHeld bool) {
	c.recorder.mu.Lock()
	defer c.recorder.mu.Unlock()

	c.arrived += int64(n)
	for len(c.unarrived) > 0 && c.unarrived[0].requestEnd <= c.arrived {
		c.unarrived[0].arrived = at.Sub(c.recorder.origin)
		c.unarrived[0].wasRequestHeld = wasHeld
		c.unarrived = c.unarrived[1:]
	}
}

// Answered notes bytes that the server has sent.
func (c *Conn) Answered(chunk []byte, at time.Time) {
	c.recorder.mu.Lock()
	defer c.recorder.mu.Unlock()
	now := at.Sub(c.recorder.origin)

	c.replies.scan(chunk, false, func(m message) {
		e := c.match(m, now)
		if e == nil {
			return
		}

		// In a transaction the command itself is answered with QUEUED, and its real reply is part of that to EXEC.
		isSecret := e.request.isSecret
		if e.request.name == "EXEC" {
			isSecret = c.queuedSecret
			c.queuedSecret = false
		} else if isSecret && m.head() == "QUEUED" {
			c.queuedSecret = true
		}

		e.reply = c.recorder.printer.reply(m, isSecret)
		e.arrived = cmp.Or(e.arrived, now) // the proxy may call Arrived only after Answered
		e.answered = now
		e.replyEnd = c.replies.offset
		c.unreceived = append(c.unreceived, e)
	})
}

// head returns the first word of a message, or "".
func (m message) head() string {
	if len(m.atoms) == 0 {
		return ""
	}
	return m.atoms[0].text
}

// match takes the exchange that a message answers, or adds one for a push. It returns nil for a message of no interest.
func (c *Conn) match(m message, now time.Duration) *exchange {
	var asked request
	if len(c.unanswered) > 0 {
		asked = c.unanswered[0].request
	}

	namesRequest := strings.EqualFold(m.head(), asked.name)
	isPush := m.kind == '>'
	mayBePush := m.kind == '*' && c.isSubscribed // RESP2 has no type for pushes
	mayConfirm := isPush || mayBePush || namesRequest || c.confirmations > 0

	switch {
	case c.isMonitor:
		return nil
	case mayConfirm && strings.HasSuffix(m.head(), "subscribe"):
		// The server confirms each channel of a (UN)SUBSCRIBE separately, with the number of subscriptions that are
		// left. Only the first confirmation counts as the reply.
		c.isSubscribed = !isPush && m.atoms[len(m.atoms)-1].text != "0"
		if c.confirmations > 0 || !namesRequest {
			c.confirmations = max(0, c.confirmations-1)
			return nil
		}
		c.confirmations = max(0, asked.arguments-1)
	case isPush, mayBePush && strings.HasSuffix(m.head(), "message"):
		return c.addPush(now)
	case len(c.unanswered) == 0:
		return nil
	}

	e := c.unanswered[0]
	c.unanswered = c.unanswered[1:]
	c.isMonitor = asked.name == "MONITOR" && m.kind == '+'
	c.isSubscribed = c.isSubscribed && asked.name != "RESET"
	return e
}

func (c *Conn) addPush(now time.Duration) *exchange {
	if c.recorder.printer.keysOnly || len(c.unreceived) > maxExchanges {
		return nil
	}

	e := &exchange{server: c.route.server, count: 1, sent: now}
	c.recorder.journals[c.route.client].add(e)
	return e
}

// Received notes that the client was given n more bytes. wasHeld says that the test had held them back.
func (c *Conn) Received(n int, at time.Time, wasHeld bool) {
	c.recorder.mu.Lock()
	defer c.recorder.mu.Unlock()

	c.received += int64(n)
	for len(c.unreceived) > 0 && c.unreceived[0].replyEnd <= c.received {
		c.unreceived[0].received = at.Sub(c.recorder.origin)
		c.unreceived[0].wasReplyHeld = wasHeld
		c.unreceived = c.unreceived[1:]
	}
}
