package redisconn

import (
	"bytes"
	"net"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/scripts"
)

// This file serves the in-memory node of the tests (package memnode), which thus gets the very commands that Redis
// gets.

// Codec runs calls on a server in this process, through the encoder and the decoder of a [Conn]. Each batch is written as
// on a connection that has sent its scripts before, so no batch depends on an earlier one.
type Codec struct {
	scripts []*scripts.Script
	client  Conn
	plan    plan
	server  resp // parses the commands
	words   []string
	answers answers
}

// answers is the reading side of a connection.
type answers struct {
	net.Conn
	unread bytes.Buffer
}

func (a *answers) Read(b []byte) (int, error) { return a.unread.Read(b) }

// NewCodec returns a Codec for a server that has the given scripts.
func NewCodec(loaded []*scripts.Script) *Codec {
	c := &Codec{scripts: loaded}
	c.client.net = &c.answers
	c.client.last = &c.plan
	c.client.known = make(map[string]bool)
	return c
}

// Do runs a batch, whose replies must be zeroed. serve executes one command, and appends its answer to out in RESP2.
func (c *Codec) Do(calls []backend.Call, replies []backend.Reply, serve func(out []byte, command []string) []byte) error {
	// writeBatch clears known only for a batch with a resumed call, which then sends the sources. The next batch must
	// not depend on that, so known is filled again here, as it is for the first batch. This says nothing about the
	// server: one that has lost a script answers NOSCRIPT.
	if len(c.client.known) < len(c.scripts) {
		for _, sc := range c.scripts {
			c.client.known[sc.SHA] = true
		}
	}

	c.client.out = c.client.out[:0]
	c.client.in = c.client.in[:0]
	c.client.from = 0
	c.answers.unread.Reset()

	c.plan.plan(calls)
	c.client.writeBatch(calls, &c.plan)
	for rest := c.client.out; len(rest) > 0; {
		rest = c.parseCommand(rest)
		c.answers.unread.Write(serve(c.answers.unread.AvailableBuffer(), c.words))
	}

	// All answers have arrived. readBatch then sets no deadline, which c.answers would not support.
	c.plan.buffered = true
	return c.client.readBatch(calls, replies, &c.plan)
}

// parseCommand puts the first command of sent into c.words, and returns the bytes that follow it.
func (c *Codec) parseCommand(sent []byte) (rest []byte) {
	c.server.items = c.server.items[:0]
	c.words = c.words[:0]
	command, rest := c.server.parse(sent)
	for i := range command.list {
		c.words = append(c.words, command.list[i].word())
	}
	return rest
}
