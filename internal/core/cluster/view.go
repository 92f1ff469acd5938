package cluster

import (
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
)

// View is who owns the buckets, as far as the nodes that were asked know.
// Where they differ the higher config epoch is right, as it is among the nodes
// themselves. It is a state machine without connection or clock.
type View struct {
	useHostnames bool // prefer names to addresses, for certificates
	Owners       [Buckets]BucketOwner
	addrs        []string           // of all nodes, bounded
	answered     []string           // the ids of the nodes that answered
	bucketless   []BucketOwner      // masters whose slots hold no bucket, bounded
	aliases      map[string]string  // where a node was asked that announces another address, and that address
	entries      map[nodeEntry]bool // every node, as each answer has it
	timedOut     bool               // another one might have, with more time
}

// BucketOwner is the master that has a bucket, and since which epoch.
type BucketOwner struct {
	ID, Addr string
	Epoch    int64
}

// Learn takes what the node at addr answered to CLUSTER NODES. The text comes
// from a server and is not trusted.
func (v *View) Learn(addr, text string) error {
	known := 0
	for line := range strings.Lines(text) {
		fields := strings.Fields(line)
		if len(fields) < 8 {
			continue
		}
		epoch, err := strconv.ParseInt(fields[6], 10, 64)
		at, ok := nodeAddr(fields[1], addr, v.useHostnames)
		flags := "," + fields[2] + ","
		v.addEntry(fields, at, epoch)
		if err != nil || !ok || strings.Contains(flags, ",noaddr,") || strings.Contains(flags, ",handshake,") {
			continue
		}
		known++
		myself := strings.Contains(flags, ",myself,")
		if myself {
			v.answered = append(v.answered, fields[0])
			v.addAlias(addr, at)
		}
		v.addAddr(at)
		if strings.Contains(flags, ",master,") {
			v.addClaim(BucketOwner{fields[0], at, epoch}, fields[8:])
		}
	}
	if known == 0 {
		return fmt.Errorf("%s answered CLUSTER NODES in an unknown format", addr)
	}
	return nil
}

// addAlias records that the node at addr calls itself by another address.
func (v *View) addAlias(addr, announced string) {
	if addr == announced {
		return
	}
	if v.aliases == nil {
		v.aliases = make(map[string]string)
	}
	v.aliases[addr] = announced
}

func (v *View) addAddr(addr string) {
	if !slices.Contains(v.addrs, addr) && len(v.addrs) < MaxAddrs {
		v.addrs = append(v.addrs, addr)
	}
}

// addClaim gives a master the buckets in its slots, unless a newer one has them.
func (v *View) addClaim(o BucketOwner, ranges []string) {
	bucketless := len(ranges) > 0 && ranges[0][0] != '['
	for k := range v.Owners {
		current := &v.Owners[k]
		newer := current.ID == "" || current.Epoch < o.Epoch
		if (newer || bucketless) && hasSlot(ranges, BucketSlot(k)) {
			if bucketless = false; newer {
				*current = o
			}
		}
	}
	if bucketless && len(v.bucketless) < Buckets && !hasID(v.bucketless, o.ID) {
		v.bucketless = append(v.bucketless, o)
	}
}

// hasSlot reports whether a slot lies in one of the ranges of CLUSTER NODES.
func hasSlot(ranges []string, slot int) bool {
	return slices.ContainsFunc(ranges, func(r string) bool {
		from, to, isRange := strings.Cut(r, "-")
		if !isRange {
			to = from
		}
		a, err1 := strconv.Atoi(from)
		b, err2 := strconv.Atoi(to)
		return err1 == nil && err2 == nil && a <= slot && slot <= b // "[93-<-id]" is a slot on the move
	})
}

func hasID(masters []BucketOwner, id string) bool {
	return slices.ContainsFunc(masters, func(o BucketOwner) bool { return o.ID == id })
}

// mastersWithSlots returns the masters that have slots, 64 at most, and first those with buckets. The others belong to them
// because they vote in a failover, too (hazard H12).
func (v *View) mastersWithSlots() (all []BucketOwner) {
	for _, o := range slices.Concat(v.Owners[:], v.bucketless) {
		if o.ID != "" && len(all) < Buckets && !hasID(all, o.ID) {
			all = append(all, o)
		}
	}
	return all
}

// countMasters returns how many masters have slots, and how many of them answered.
func (v *View) countMasters() (all, answered int) {
	for _, o := range v.mastersWithSlots() {
		if all++; slices.Contains(v.answered, o.ID) {
			answered++
		}
	}
	return all, answered
}

// masterAddrs are where the masters are.
func (v *View) masterAddrs() (addrs []string) {
	for _, o := range v.mastersWithSlots() {
		addrs = append(addrs, o.Addr)
	}
	return addrs
}

// HasMajority says that a majority of the masters was heard. A failover needs the
// votes of a majority too, so one of them knows of it.
func (v *View) HasMajority() bool {
	all, answered := v.countMasters()
	return all > 0 && 2*answered > all
}

// nodeAddr reads ip:port@cport[,hostname]. A node that does not know its own
// address is where it was asked.
func nodeAddr(field, asked string, hostnames bool) (string, bool) {
	field, rest, _ := strings.Cut(field, ",")
	hostname, _, _ := strings.Cut(rest, ",")
	field, _, _ = strings.Cut(field, "@")
	i := strings.LastIndexByte(field, ':')
	if i < 0 {
		return "", false
	}
	host, port := field[:i], field[i+1:]
	if n, err := strconv.Atoi(port); err != nil || n < 1 || n > 65535 {
		return "", false
	}
	if hostnames && hostname != "" && !strings.Contains(hostname, "=") {
		host = hostname
	}
	if host == "" {
		var err error
		if host, _, err = net.SplitHostPort(asked); err != nil {
			return "", false
		}
	}
	return net.JoinHostPort(host, port), true
}
