package main

import (
	"bytes"
	"context"
	"io"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// link is a TCP proxy in front of one server. Bytes arrive late, each by the same
// time however many are in flight: a distant server, not an overloaded one.
type link struct {
	out, back time.Duration // the delay towards the server, and from it
	jitter    atomic.Bool   // each delay varies by a tenth; bytes keep their order
	ln        net.Listener
	wg        sync.WaitGroup

	opened, open   atomic.Int64 // connections: all so far, and those that the client has not closed
	sent, commands atomic.Int64 // from clients; over TLS only the bytes mean something
	polls          atomic.Int64 // commands that repeat the one before them on their connection, byte for byte
	received       atomic.Int64 // bytes from the server

	mu     sync.Mutex
	conns  map[net.Conn]struct{}
	closed bool
}

func newLink(ctx context.Context, server string, out, back time.Duration) (*link, error) {
	ln, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	l := &link{out: out, back: back, ln: ln, conns: make(map[net.Conn]struct{})}
	l.wg.Go(func() {
		for {
			client, err := ln.Accept()
			if err != nil {
				return
			}
			l.wg.Go(func() { l.serve(ctx, client, server) })
		}
	})
	return l, nil
}

func (l *link) addr() string { return l.ln.Addr().String() }

// dial connects after one round trip, as TCP does. The proxy cannot charge that: the kernel
// accepts at once, so the time would fall on the first command and count against its timeout.
func (l *link) dial(ctx context.Context) (net.Conn, error) {
	if !pause(ctx, l.out+l.back) {
		return nil, ctx.Err()
	}
	l.mu.Lock()
	closed := l.closed
	l.mu.Unlock()
	if closed { // its port may be another link's by now
		return nil, &net.OpError{Op: "dial", Net: "tcp", Addr: l.ln.Addr(), Err: syscall.ECONNREFUSED}
	}
	return new(net.Dialer).DialContext(ctx, "tcp", l.addr())
}

func (l *link) serve(ctx context.Context, client net.Conn, addr string) {
	defer client.Close()
	server, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		return
	}
	defer server.Close()
	if !l.track(client, server) {
		return
	}
	defer l.forget(client, server)
	l.opened.Add(1)
	l.open.Add(1)
	var up sync.WaitGroup
	up.Go(func() { l.forward(server, &meter{link: l, client: client}, l.out, &l.sent) })
	l.forward(client, server, l.back, &l.received)
	up.Wait()
}

// track registers connections for close, and reports false if that has run already.
func (l *link) track(client, server net.Conn) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.closed {
		l.conns[client], l.conns[server] = struct{}{}, struct{}{}
	}
	return !l.closed
}

func (l *link) forget(client, server net.Conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.conns, client)
	delete(l.conns, server)
}

// close drops all connections and refuses new ones, which to a client is a killed server.
func (l *link) close() {
	_ = l.ln.Close()
	l.mu.Lock()
	l.closed = true
	for c := range l.conns {
		_ = c.Close()
	}
	l.mu.Unlock()
	l.wg.Wait()
}

// chunk is bytes in flight, and when they arrive.
type chunk struct {
	data []byte
	due  time.Time
}

// forward copies one direction of a connection, its end included, and adds the bytes to count. It reads on
// after a failed write, so that the sender's end is always seen.
func (l *link) forward(to net.Conn, from io.Reader, delay time.Duration, count *atomic.Int64) {
	deliver := func(c *chunk) {
		time.Sleep(time.Until(c.due))
		if len(c.data) == 0 {
			_ = to.(*net.TCPConn).CloseWrite()
			return
		}
		_, _ = to.Write(c.data)
	}
	send := deliver // without a delay no second goroutine takes CPU from what is measured
	if delay > 0 {
		flight := make(chan *chunk, 1024)
		var wg sync.WaitGroup
		wg.Go(func() {
			for c := range flight {
				deliver(c)
			}
		})
		defer wg.Wait()
		defer close(flight)
		send = func(c *chunk) { flight <- c }
	}
	buf := make([]byte, 16<<10)
	for {
		n, err := from.Read(buf)
		count.Add(int64(n))
		due := time.Now().Add(delay)
		if l.jitter.Load() {
			due = due.Add(rand.N(delay/5+1) - delay/10)
		}
		send(&chunk{bytes.Clone(buf[:n]), due})
		if err != nil {
			return
		}
	}
}

// meter adds the commands that it reads from a client to the counts of the link. It follows
// RESP just far enough to tell the star that begins a command from one in an argument.
type meter struct {
	link    *link
	client  io.Reader
	header  byte // the type of the line that is being read; 0 between lines
	length  int  // the number in that line so far
	payload int  // bytes of an argument that are still to come
	missing int  // arguments of the command that have not ended yet

	command, last []byte // so far, and the one before
}

// Read implements io.Reader.
func (m *meter) Read(p []byte) (int, error) {
	n, err := m.client.Read(p)
	if err != nil {
		m.link.open.Add(-1)
	}
	for _, b := range p[:n] {
		m.command = append(m.command, b)
		switch {
		case m.payload > 0:
			m.payload--
			if m.payload == 0 {
				m.endArgument()
			}
		case m.header == 0:
			m.header, m.length = b, 0
		case b >= '0' && b <= '9':
			m.length = m.length*10 + int(b-'0')
		case b == '\n' && m.header == '$':
			m.header, m.payload = 0, m.length+len("\r\n")
		case b == '\n':
			m.header, m.missing = 0, m.length
		}
	}
	return n, err
}

// endArgument counts the command if that argument was its last.
func (m *meter) endArgument() {
	m.missing--
	if m.missing != 0 {
		return
	}
	m.link.commands.Add(1)
	if bytes.Equal(m.command, m.last) {
		m.link.polls.Add(1)
	}
	m.command, m.last = m.last[:0], m.command
}

// pause sleeps, and reports whether ctx has lasted.
func pause(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}
