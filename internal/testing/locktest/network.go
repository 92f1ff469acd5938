package locktest

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"maps"
	"net"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/core/redisconn"
	"github.com/redlock-go/redlock/internal/memnode"
)

// This file is a network in memory that carries RESP. The fakes of the other files replace the code that dials, logs in
// and asks sentinels. Here that code runs, in virtual time, so a count of connections and commands misses none.

// networkTrip is the round trip to a healthy host. Without one, a loop of retries would stop virtual time.
const networkTrip = time.Millisecond

// Network is a set of hosts. Its clients reach nothing else.
type Network struct {
	hosts map[string]*Host // by address; complete before the first dial
}

// NewNetwork returns an empty network. In virtual time it needs PrepareNetworks.
func NewNetwork() *Network { return &Network{hosts: make(map[string]*Host)} }

// PrepareNetworks must be called outside a bubble of synctest, before a Network is used in one. The first login of a
// process makes the go-redis client for all logins, whose channels must belong to no bubble.
func PrepareNetworks() {
	n := NewNetwork()
	host := n.Add(FakeAddr(0), memnode.New("first", nil))
	dialer := redisconn.New(&redis.Options{Addr: host.Addr, Dialer: n.NewClient().Dial})
	if conn, err := dialer.Dial(context.Background(), time.Minute); err == nil {
		conn.Close()
	}
}

// Add adds a host that runs the given server.
func (n *Network) Add(addr string, mem *memnode.Node) *Host {
	h := &Host{Addr: addr, Mem: mem, delay: networkTrip}
	n.hosts[addr] = h
	return h
}

// Hosts returns the hosts that run a server, in no order.
func (n *Network) Hosts() (hosts []*Host) {
	for _, h := range n.hosts {
		if h.Mem != nil {
			hosts = append(hosts, h)
		}
	}
	return hosts
}

// AddName adds an address that leads to another host, which Host.Lead can change.
func (n *Network) AddName(addr string, to *Host) *Host {
	h := &Host{Addr: addr, leadsTo: to}
	n.hosts[addr] = h
	return h
}

// Traffic is what a client has sent to a host. It includes what was refused or stayed unanswered.
type Traffic struct{ Dials, Commands int }

// NetClient is a process on a Network, with counters of its own.
type NetClient struct {
	network *Network

	mu   sync.Mutex
	sent map[*Host]Traffic
}

// NewClient returns a client that has sent nothing.
func (n *Network) NewClient() *NetClient {
	return &NetClient{network: n, sent: make(map[*Host]Traffic)}
}

// TakeTraffic returns what the client has sent since the last call.
func (c *NetClient) TakeTraffic() map[*Host]Traffic {
	c.mu.Lock()
	defer c.mu.Unlock()
	sent := maps.Clone(c.sent)
	clear(c.sent)
	return sent
}

func (c *NetClient) count(h *Host, more Traffic) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sent[h] = Traffic{c.sent[h].Dials + more.Dials, c.sent[h].Commands + more.Commands}
}

// Dial is the Dialer for the options of go-redis.
func (c *NetClient) Dial(_ context.Context, _, addr string) (net.Conn, error) {
	h := c.network.hosts[addr]
	if h == nil {
		return nil, fmt.Errorf("dial %s: %w", addr, syscall.EHOSTUNREACH)
	}
	h = h.target()
	c.count(h, Traffic{Dials: 1})

	time.Sleep(networkTrip)
	session := h.Mem.NewSession()
	if !h.Mem.Alive(session) {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}
	}
	return &netConn{client: c, host: h, session: session, arrived: make(chan struct{}, 1), closed: make(chan struct{})}, nil
}

// netConn is a connection to a Host. Write executes the commands at once, unless the host has a Thread. Read delays their answers.
type netConn struct {
	client  *NetClient
	host    *Host
	session *memnode.Session
	arrived chan struct{} // signals that answers has grown
	closed  chan struct{}
	once    sync.Once

	writing    sync.Mutex // guards the two fields below
	unread     []byte     // the beginning of a command
	hasWritten bool

	mu      sync.Mutex
	answers []answer
}

type answer struct {
	text []byte
	due  time.Time
}

func (c *netConn) Write(b []byte) (int, error) {
	select {
	case <-c.closed:
		return 0, net.ErrClosed
	default:
	}

	c.writing.Lock()
	defer c.writing.Unlock()
	c.unread = append(c.unread, b...)
	var commands [][]string
	for {
		words, rest := cutCommand(c.unread)
		if words == nil {
			break
		}
		c.unread = rest
		c.client.count(c.host, Traffic{Commands: 1})
		commands = append(commands, words)
	}

	if c.host.thread == nil {
		c.execute(commands)
		return len(b), nil
	}

	cost := len(commands)
	if !c.hasWritten {
		cost += HandshakeCommands
	}
	c.hasWritten = true
	c.host.thread.schedule(cost, func() { c.execute(commands) })
	return len(b), nil
}

// execute runs the commands on the host, and sends their answers.
func (c *netConn) execute(commands [][]string) {
	var out []byte
	for _, words := range commands {
		out = c.host.serve(c, out, words)
	}
	c.send(out)
}

// cutCommand returns the first command in b and the bytes behind it, or nil if the command is incomplete.
func cutCommand(b []byte) (words []string, rest []byte) {
	count, rest, ok := cutLength(b)
	if !ok {
		return nil, nil
	}

	words = make([]string, count)
	for i := range words {
		length, body, ok := cutLength(rest)
		if !ok || len(body) < length+2 {
			return nil, nil
		}
		words[i] = string(body[:length])
		rest = body[length+2:]
	}
	return words, rest
}

func cutLength(b []byte) (length int, rest []byte, ok bool) {
	line, rest, ok := bytes.Cut(b, []byte("\r\n"))
	if ok {
		length, _ = strconv.Atoi(string(line[1:])) // the lock's encoders wrote it
	}
	return length, rest, ok
}

// send passes the host's bytes to Read.
func (c *netConn) send(text []byte) {
	if len(text) == 0 {
		return
	}
	due := time.Now().Add(c.host.lateness())

	c.mu.Lock()
	defer c.mu.Unlock()
	c.answers = append(c.answers, answer{text, due})
	select {
	case c.arrived <- struct{}{}:
	default:
	}
}

func (c *netConn) Read(b []byte) (int, error) {
	for {
		n, due := c.takeDue(b)
		if n > 0 {
			return n, nil
		}

		select {
		case <-due:
		case <-c.arrived:
		case <-c.closed:
			return 0, net.ErrClosed
		case <-c.session.Gone():
			return 0, c.errGone()
		}
	}
}

// errGone tells a hang-up of the host from Close, which also ends the session.
func (c *netConn) errGone() error {
	select {
	case <-c.closed:
		return net.ErrClosed
	default:
		return io.EOF
	}
}

// takeDue reads from the oldest answer if that has arrived. If it is on its way, takeDue returns a timer for it.
func (c *netConn) takeDue(b []byte) (n int, due <-chan time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.answers) == 0 {
		return 0, nil
	}
	oldest := &c.answers[0]
	if left := time.Until(oldest.due); left > 0 {
		return 0, time.After(left)
	}

	n = copy(b, oldest.text)
	oldest.text = oldest.text[n:]
	if len(oldest.text) == 0 {
		c.answers = c.answers[1:]
	}
	return n, nil
}

func (c *netConn) Close() error {
	c.once.Do(func() { close(c.closed) })
	c.host.Mem.EndSession(c.session)
	return nil
}

func (*netConn) LocalAddr() net.Addr  { return &net.TCPAddr{} }
func (*netConn) RemoteAddr() net.Addr { return &net.TCPAddr{} }

// The lock keeps the deadlines of a Dialer's connections itself.

func (*netConn) SetDeadline(time.Time) error      { return nil }
func (*netConn) SetReadDeadline(time.Time) error  { return nil }
func (*netConn) SetWriteDeadline(time.Time) error { return nil }
