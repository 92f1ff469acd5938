package cluster

import (
	"net"
	"slices"
	"strconv"
	"strings"
)

// This file reads the members' addresses in the replies to CLUSTER NODES, and picks one for each member where they differ.
// Without cluster-announce-ip, a member that restarts at a new IP address keeps the old one on its own line, while the
// others show the new one.

// witness says who has shown a member's address. A higher value is more likely to be right.
type witness int

const (
	byItself witness = iota
	byDisconnectedPeer
	byConnectedPeer
)

// listing is the best line about one member in the replies of a view.
type listing struct {
	route
	addr      string // one of route.addrs
	witness   witness
	isFailing bool
}

// newListing reads a line in the reply of the member at asked. addr is the address that the line shows.
func newListing(fields []string, addr, asked string) listing {
	byIP, _ := nodeAddr(fields[addrField], asked, false)
	byName, _ := nodeAddr(fields[addrField], asked, true)
	l := listing{route: route{id: fields[idField], addrs: [2]string{byIP, byName}}, addr: addr, isFailing: strings.Contains(fields[flagsField], "fail")}

	switch {
	case hasFlag(fields, "myself"):
		l.witness = byItself
	case fields[linkField] == "connected":
		l.witness = byConnectedPeer
	default:
		l.witness = byDisconnectedPeer
	}
	return l
}

func (l listing) port() string { return l.addr[strings.LastIndexByte(l.addr, ':')+1:] }

// addListing records l, unless the member has a line that is as good.
func (v *mergedView) addListing(l listing) {
	if v.listings == nil {
		v.listings = make(map[string]listing)
	}

	before, isListed := v.listings[l.id]
	if !isListed {
		v.listed = append(v.listed, l.id)
	}
	if !isListed || l.witness > before.witness {
		v.listings[l.id] = l
	}
}

// applyListings gives the owners and the routes the addresses of the best lines.
func (v *mergedView) applyListings() {
	for _, masters := range [][]BucketOwner{v.Owners[:], v.bucketless} {
		for i := range masters {
			masters[i].Addr = v.listings[masters[i].ID].addr
		}
	}

	// A member that the Cluster flags as failing yields to one that has taken over its port or its address.
	ports := make(map[string]bool)
	working := make(map[string]int) // by port
	for _, l := range v.listings {
		ports[l.port()] = true
		if !l.isFailing {
			working[l.port()]++
		}
	}

	v.routes = make(map[string]route)
	for _, id := range v.listed {
		l := v.listings[id]
		l.hasOwnPort = len(ports) > 1 && working[l.port()] <= 1
		if _, isTaken := v.routes[l.addr]; !isTaken || !l.isFailing {
			v.routes[l.addr] = l.route
		}
	}
}

// workingAddrs returns those of v.addrs that belong to a member that is not flagged as failing.
func (v *mergedView) workingAddrs() (addrs []string) {
	for _, addr := range v.addrs {
		if r, ok := v.routes[addr]; ok && !v.listings[r.id].isFailing {
			addrs = append(addrs, addr)
		}
	}
	return addrs
}

// isDisputed reports whether no other member shows the address that the sender of a has shown for itself.
func (v *mergedView) isDisputed(a answer) bool {
	l := v.listings[a.id]
	return l.witness == byItself || l.addr != a.shows
}

func (v *mergedView) addAddr(addr string) {
	if !slices.Contains(v.addrs, addr) && len(v.addrs) < MaxAddrs {
		v.addrs = append(v.addrs, addr)
	}
}

// mastersAt returns the IDs of the masters that have slots and the given address.
func (v *mergedView) mastersAt(addr string) (ids []string) {
	for _, o := range v.mastersWithSlots() {
		if o.Addr == addr {
			ids = append(ids, o.ID)
		}
	}
	return ids
}

// masterAddrs returns the addresses of the masters that have slots.
func (v *mergedView) masterAddrs() (addrs []string) {
	for _, o := range v.mastersWithSlots() {
		addrs = append(addrs, o.Addr)
	}
	return addrs
}

// nodeAddr parses ip:port@cport[,hostname] into host:port. If the member does not know its own IP address, the host
// comes from asked, the address at which it was queried.
func nodeAddr(field, asked string, hostnames bool) (string, bool) {
	field, rest, _ := strings.Cut(field, ",")
	hostname, _, _ := strings.Cut(rest, ",")
	field, _, _ = strings.Cut(field, "@")
	i := strings.LastIndexByte(field, ':')
	if i < 0 {
		return "", false
	}
	host, port := field[:i], field[i+1:]

	// A member with only TLS shows port 0. Like go-redis, use the port of the member that was asked.
	if host != "" && port == "0" {
		_, port, _ = net.SplitHostPort(asked)
	}
	if n, err := strconv.Atoi(port); err != nil || n < 1 || n > 65535 {
		return "", false
	}

	// A word with "=" is an auxiliary field, such as shard-id, and no host name.
	if hostnames && hostname != "" && !strings.Contains(hostname, "=") {
		host = hostname
	}
	if host == "" {
		var err error
		host, _, err = net.SplitHostPort(asked)
		if err != nil {
			return "", false
		}
	}
	return net.JoinHostPort(host, port), true
}
