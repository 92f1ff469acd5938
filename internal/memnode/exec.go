package memnode

import (
	"cmp"
	"io"
	"strconv"

	"github.com/redlock-go/redlock/internal/core/backend"
)

// Exec executes calls at once and in order, as the server does when it reads them from the session's connection. It
// returns io.EOF if that connection is closed. Exec is for tests that drive a node from one goroutine and model
// delays themselves, so Hang, Delay and LoseReplies do not affect it. The connections of Dialer run the same code.
func (n *Node) Exec(s *Session, calls []backend.Call, replies []backend.Reply) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.exec(s, calls, replies)
}

// Serve executes one command as it came over the session's connection, and appends the answer to out in RESP2. It is for
// tests that have a network of their own. The faults of operations and of time do not affect it.
func (n *Node) Serve(s *Session, out []byte, words []string) []byte {
	n.mu.Lock()
	defer n.mu.Unlock()
	if s.dead {
		return out
	}

	m := takeMachine(client{n, s})
	defer m.putBack()
	m.op = backend.Hello // FlushScripts spares it
	m.tick()
	return m.serve(out, words)
}

// exec runs neighbouring calls of one operation together, since faults apply to operations and some calls are bundled.
func (n *Node) exec(s *Session, calls []backend.Call, replies []backend.Reply) error {
	if s.dead {
		return io.EOF
	}
	m := takeMachine(client{n, s})
	defer m.putBack()
	for len(calls) > 0 {
		alike := 1
		for alike < len(calls) && calls[alike].Op == calls[0].Op {
			alike++
		}
		if err := m.execAlike(calls[:alike], replies[:alike]); err != nil {
			return err
		}
		calls, replies = calls[alike:], replies[alike:]
	}
	return nil
}

func (m *machine) execAlike(calls []backend.Call, replies []backend.Reply) error {
	m.op = calls[0].Op
	m.commands += len(calls)
	m.tick()
	if err := cmp.Or(m.refuseAll, m.refuse[m.op]); err != nil {
		for i := range replies {
			replies[i] = backend.Reply{Code: backend.Error, Err: err}
		}
		return nil
	}
	clear(replies)
	return m.codec.Do(calls, replies, m.serve)
}

// serve executes a command of the client, and appends the answer to out.
func (m *machine) serve(out []byte, words []string) []byte {
	v, err := m.answer(words)
	if err != nil {
		return appendLine(append(out, '-'), err.Error())
	}
	return appendValue(out, v)
}

func (m *machine) answer(words []string) (backend.Value, error) {
	m.hasWritten = false
	switch name := words[0]; {
	case name == "eval":
		m.flushed[m.op] = false
		return m.eval(shipped().bySource[words[1]], words[2:])
	case name == "evalsha" && m.flushed[m.op]:
		return null, errNoScript
	case name == "evalsha":
		return m.eval(shipped().bySHA[words[1]], words[2:])
	case m.lacksReplicas && commandTable[name].writes:
		return null, errNoReplicas
	}
	return m.do(words)
}

// appendValue appends v in RESP2.
func appendValue(out []byte, v backend.Value) []byte {
	switch v.Kind {
	case backend.Integer:
		return appendHead(out, ':', v.Integer)
	case backend.Text:
		return appendLine(appendHead(out, '$', int64(len(v.Text))), v.Text)
	case backend.Status:
		return appendLine(append(out, '+'), v.Text)
	case backend.List:
		out = appendHead(out, '*', int64(len(v.List)))
		for _, item := range v.List {
			out = appendValue(out, item)
		}
		return out
	}
	return appendHead(out, '$', -1)
}

func appendHead(out []byte, kind byte, n int64) []byte {
	return appendLine(strconv.AppendInt(append(out, kind), n, 10), "")
}

func appendLine(out []byte, line string) []byte { return append(append(out, line...), '\r', '\n') }
