package redisconn

import (
	"fmt"

	"github.com/redlock-go/redlock/internal/core/backend"
)

// This file writes and reads the calls whose script the caller has chosen (backend.Evaluation). Rare operations, such
// as Break, thus need no code in this package.

func (c *Conn) writeEval(e *backend.Evaluation) {
	if e.Asking {
		c.command("asking")
	}

	c.addKeys(e.Keys...)
	c.scriptHead(e.Script, len(e.Args))
	for _, arg := range e.Args {
		c.words(arg)
	}
}

func (c *Conn) readEval(e *backend.Evaluation, r *backend.Reply) error {
	wasRefused := false
	if e.Asking {
		v, err := c.nextReply()
		if err != nil {
			return err
		}
		wasRefused = readRefusal(&v, r)
	}

	v, err := c.nextReply()
	if err != nil {
		return err
	}
	if readFirstRefusal(wasRefused, &v, r) {
		return nil
	}

	// The script never returns a result for which Outcome has no code. That answer may belong to another call, so the
	// error ends the connection.
	result := v.export()
	code := e.Outcome(result)
	if code == backend.None {
		return fmt.Errorf("unexpected reply to %s: %w", e.Script.Name, errProtocol)
	}

	r.Code = code
	r.Result = result
	return nil
}

// export returns a copy of v for a caller. An error inside a list becomes Null.
func (v *value) export() backend.Value {
	switch v.kind {
	case ':':
		return backend.Value{Kind: backend.Integer, Integer: v.num}
	case '$':
		return backend.Value{Kind: backend.Text, Text: v.word()}
	case '+':
		return backend.Value{Kind: backend.Status, Text: v.word()}
	case '*':
		items := make([]backend.Value, len(v.list))
		for i := range items {
			items[i] = v.list[i].export()
		}
		return backend.Value{Kind: backend.List, List: items}
	}
	return backend.Value{}
}
