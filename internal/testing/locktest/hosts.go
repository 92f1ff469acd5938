package locktest

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/memnode"
)

// This file has the hosts of a Network: servers, members of a Cluster and sentinels.

// Host is a process on a Network. Mem has its data and its connections, so Kill, Reset and the faults of writes are
// those of Mem.
type Host struct {
	Addr string
	Mem  *memnode.Node

	// role answers the commands that a sentinel or a Cluster's member does not leave to Mem, and returns "" for the others.
	role func(words []string) string

	thread *Thread // nil if commands take no time

	mu      sync.Mutex
	leadsTo *Host // set for an address of AddName
	delay   time.Duration
	silent  bool
	refusal string   // the answer to each command that spared lacks; "" for none
	spared  []string // names of commands
}

// Lead lets new connections to an address of AddName reach another host.
func (h *Host) Lead(to *Host) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.leadsTo = to
}

func (h *Host) target() *Host {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.leadsTo != nil {
		return h.leadsTo
	}
	return h
}

// Delay makes every answer take d.
func (h *Host) Delay(d time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.delay = d
}

func (h *Host) lateness() time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.delay
}

// Silence stops the host for good, as SIGSTOP does. Its kernel still accepts connections.
func (h *Host) Silence() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.silent = true
}

// RequirePassword closes the host's connections, and refuses all commands on later ones.
func (h *Host) RequirePassword() {
	h.refuse("NOAUTH Authentication required.")
	h.Mem.Reset()
}

// RestartAndLoad restarts the host, which then loads its data for good.
func (h *Host) RestartAndLoad() {
	h.refuse("LOADING Redis is loading the dataset in memory", "hello", "client", "info", "time", "subscribe")
	h.Mem.Kill()
	h.Mem.Start()
}

func (h *Host) refuse(refusal string, spared ...string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.refusal = refusal
	h.spared = spared
}

// fault reports whether a fault strikes a command, and returns the answer, if there is one.
func (h *Host) fault(name string) (answer string, strikes bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.silent {
		return "", true
	}
	if h.refusal == "" || slices.Contains(h.spared, name) {
		return "", false
	}
	return respError(h.refusal), true
}

// serve executes a command, and appends the answer to out.
func (h *Host) serve(c *netConn, out []byte, words []string) []byte {
	if answer, strikes := h.fault(words[0]); strikes {
		return append(out, answer...)
	}
	if h.role != nil {
		if answer := h.role(words); answer != "" {
			return append(out, answer...)
		}
	}

	switch {
	case words[0] == "hello":
		return append(out, respTexts("server", "redis")...)
	case words[0] == "client" && words[1] == "setname":
		return append(out, "+OK\r\n"...)
	case words[0] == "info" && words[1] == "clients":
		_, open := h.Mem.Connections()
		return append(out, respText(fmt.Sprintf("connected_clients:%d\r\n", open))...)
	case words[0] == "subscribe":
		h.subscribe(c, words[1])
		return append(out, respList(respText("subscribe"), respText(words[1]), ":1\r\n")...)
	}
	return h.Mem.Serve(c.session, out, words)
}

// subscribe passes the messages of a channel to c until its session ends.
func (h *Host) subscribe(c *netConn, channel string) {
	subscription, err := h.Mem.Dialer().(backend.Listener).Listen(context.Background(), channel, time.Second)
	if err != nil {
		return // Mem was killed, so the session has ended too
	}

	go func() {
		<-c.session.Gone()
		subscription.Close()
	}()
	go func() {
		for text, err := subscription.Next(); err == nil; text, err = subscription.Next() {
			c.send([]byte(respTexts("message", channel, text)))
		}
	}()
}

func respError(text string) string { return "-" + text + "\r\n" }
func respText(text string) string  { return fmt.Sprintf("$%d\r\n%s\r\n", len(text), text) }

func respList(items ...string) string {
	return fmt.Sprintf("*%d\r\n%s", len(items), strings.Join(items, ""))
}

func respTexts(texts ...string) string {
	var items []string
	for _, text := range texts {
		items = append(items, respText(text))
	}
	return respList(items...)
}

// AddCluster adds a host for each node of f, at its FakeAddr.
func (n *Network) AddCluster(f *FakeCluster) (members []*Host) {
	for i, mem := range f.Mems {
		mem.JoinCluster()
		h := n.Add(FakeAddr(i), mem)
		h.role = func(words []string) string { return f.answer(i, words) }
		members = append(members, h)
	}
	return members
}

// answer is the role of a member.
func (f *FakeCluster) answer(node int, words []string) string {
	if words[0] == "cluster" {
		text, _ := f.members(node, time.Hour) // fails only after a Delay of the FakeCluster
		return respText(text)
	}

	if key := firstKey(words); key != "" {
		if err := f.redirect(node, key); err != nil {
			return respError(err.Error())
		}
	}
	return ""
}

// firstKey returns the key by which a Cluster routes a command of the lock, or "".
func firstKey(words []string) string {
	switch words[0] {
	case "eval", "evalsha":
		if words[2] != "0" {
			return words[3]
		}
	case "set", "del", "mget", "pttl", "type", "zscore":
		return words[1]
	}
	return ""
}

// Sentinels are three hosts that agree on the master of one group.
type Sentinels struct {
	Hosts []*Host
	Group string

	mu     sync.Mutex
	master *Host
	epoch  int
	since  time.Time
}

// AddSentinels adds sentinels that have long had the given master.
func (n *Network) AddSentinels(master *Host) *Sentinels {
	s := &Sentinels{Group: "g", master: master, epoch: 1, since: time.Now().Add(-time.Hour)}
	for i := range 3 {
		h := n.Add(AddrIn(1, i), memnode.New(fmt.Sprint("sentinel", i), nil))
		h.role = func(words []string) string { return s.answer(h, words) }
		s.Hosts = append(s.Hosts, h)
	}
	return s
}

// Addrs returns the addresses of the sentinels.
func (s *Sentinels) Addrs() (addrs []string) {
	for _, h := range s.Hosts {
		addrs = append(addrs, h.Addr)
	}
	return addrs
}

// Switch makes the sentinels name another master, and announce that.
func (s *Sentinels) Switch(to *Host) {
	s.mu.Lock()
	defer s.mu.Unlock()
	news := strings.ReplaceAll(strings.Join([]string{s.Group, s.master.Addr, to.Addr}, " "), ":", " ")
	s.master = to
	s.epoch++
	s.since = time.Now()

	for _, h := range s.Hosts {
		session := h.Mem.NewSession()
		h.Mem.Serve(session, nil, []string{"publish", "+switch-master", news})
		h.Mem.EndSession(session)
	}
}

// answer is the role of a sentinel.
func (s *Sentinels) answer(self *Host, words []string) string {
	if words[0] != "sentinel" {
		return ""
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	ip, port, _ := net.SplitHostPort(s.master.Addr)
	switch words[1] {
	case "myid":
		return respText(self.Mem.RunID())
	case "get-master-addr-by-name":
		return respTexts(ip, port)
	case "master":
		return respTexts("ip", ip, "port", port, "runid", s.master.Mem.RunID(), "flags", "master", "quorum", "2",
			"config-epoch", fmt.Sprint(s.epoch), "role-reported-time", fmt.Sprint(time.Since(s.since).Milliseconds()))
	case "sentinels":
		return s.listOthers(self)
	}
	return respError("ERR a subcommand that the in-memory sentinel lacks")
}

func (s *Sentinels) listOthers(self *Host) string {
	var others []string
	for _, h := range s.Hosts {
		if h != self {
			ip, port, _ := net.SplitHostPort(h.Addr)
			others = append(others, respTexts("ip", ip, "port", port, "runid", h.Mem.RunID()))
		}
	}
	return respList(others...)
}
