package locktest

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/memnode"
)

// Fleet is ten servers in memory, for changes of the nodes. A list is written as the digits of its servers, such as "012".
// Each command has a Locker of its own, as it has in a shell.
type Fleet struct {
	t    *testing.T
	Mems []*memnode.Node
	// Hook is called, if it is not nil, before each write of the next command. An error refuses the write.
	Hook func(server rune, pass Pass) error
}

// Pass is one of the four passes of a change.
type Pass string

// The passes.
const (
	Close  Pass = "close"
	Commit Pass = "commit"
	Open   Pass = "open"
	Finish Pass = "finish"
)

// NewFleet returns a Fleet in which InitForce has sealed a list.
func NewFleet(t *testing.T, list string, opts ...redlock.Option) *Fleet {
	t.Helper()
	f := &Fleet{t: t, Mems: MemNodes(10)}
	require.NoError(t, f.Client(list, 0, opts...).InitForce(t.Context()))
	return f
}

// Nodes returns the nodes of a list.
func (f *Fleet) Nodes(list string) (nodes []redlock.Node) {
	hook := f.Hook
	for _, server := range list {
		nodes = append(nodes, redlock.NodeOver(interceptedDialer{f.Mems[server-'0'].Dialer(), func(calls []backend.Call, replies []backend.Reply, next Run) error {
			i := slices.IndexFunc(calls, func(c backend.Call) bool { return c.Change != "" })
			if i < 0 || hook == nil {
				return next(calls, replies)
			}
			refusal := hook(server, passOf(&calls[i]))
			if refusal == nil {
				return next(calls, replies)
			}
			calls = slices.Clone(calls)
			calls[i].Value, calls[i].Change = "", ""
			err := next(calls, replies)
			replies[i] = backend.Reply{Code: backend.Error, Err: refusal}
			return err
		}}))
	}
	return nodes
}

func passOf(c *backend.Call) Pass {
	switch has := func(p seal.Phase) bool { return strings.Contains(c.Change, `"phase":"`+string(p)) }; {
	case has(seal.Closed):
		return Close
	case has(seal.Committed) && c.Value == "":
		return Commit
	case has(seal.Committed):
		return Open
	}
	return Finish
}

// Cut makes some servers refuse a pass of the next command.
func (f *Fleet) Cut(pass Pass, servers string) *Fleet {
	f.Hook = func(server rune, p Pass) error {
		if p == pass && strings.ContainsRune(servers, server) {
			return errors.New("OOM command not allowed")
		}
		return nil
	}
	return f
}

// Meanwhile lets the next command wait before a pass until do has returned.
func (f *Fleet) Meanwhile(pass Pass, do func()) *Fleet {
	var first sync.Once
	done := make(chan struct{})
	f.Hook = func(_ rune, p Pass) error {
		if p == pass {
			first.Do(func() { go func() { defer close(done); do() }() })
			<-done
		}
		return nil
	}
	return f
}

// Client returns a Locker of a list, without a log.
func (f *Fleet) Client(list string, version int, opts ...redlock.Option) *redlock.Locker {
	f.t.Helper()
	return OverList(f.t, f.Nodes(list), version, append(slices.Clip(opts), NoLog)...)
}

// run runs a command, which takes the Hook.
func (f *Fleet) run(list string, version int, opts []redlock.Option, command func(*redlock.Locker) error) error {
	l := f.Client(list, version, append(slices.Clip(opts), redlock.WithNodeTimeout(400*time.Millisecond))...)
	defer l.Close()
	f.Hook = nil
	return command(l)
}

// Move is Reconfigure.
func (f *Fleet) Move(from, to string, version int, gone ...redlock.Node) error {
	old := f.Nodes(from)
	return f.run(to, version, nil, func(l *redlock.Locker) error { return l.Reconfigure(f.t.Context(), old, gone...) })
}

// Undo is UndoReconfigure.
func (f *Fleet) Undo(from, to string, version int, gone ...redlock.Node) error {
	next := f.Nodes(to)
	return f.run(from, version, nil, func(l *redlock.Locker) error { return l.UndoReconfigure(f.t.Context(), next, gone...) })
}

// Reseal is that of a Locker.
func (f *Fleet) Reseal(list string, version int, opts ...redlock.Option) error {
	return f.run(list, version, opts, func(l *redlock.Locker) error { return l.Reseal(f.t.Context()) })
}

// Retire is that of a Locker.
func (f *Fleet) Retire(list string) error {
	return f.run(list, 0, nil, func(l *redlock.Locker) error { return l.Retire(f.t.Context()) })
}

// Forget lets servers restart empty.
func (f *Fleet) Forget(servers string) {
	for _, server := range servers {
		f.Mems[server-'0'].Forget()
	}
}

// Grants reports whether a client of a list acquires a lock within a minute. It seals empty nodes, as any client does.
func (f *Fleet) Grants(list string, version int, opts ...redlock.Option) bool {
	l := f.Client(list, version, opts...)
	defer l.Close()
	return l.Do(f.t.Context(), "granted", func(context.Context) error { return nil }, redlock.WithWait(time.Minute)) == nil
}

// Seals returns the seal and the record of each server.
func (f *Fleet) Seals() (all []string) {
	for _, m := range f.Mems {
		text, _, _ := m.Get(backend.SealPrefix + "lock:")
		record, _, _ := m.Get(backend.ChangePrefix + "lock:")
		all = append(all, text+record)
	}
	return all
}
