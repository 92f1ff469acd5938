package cluster

import (
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
)

// mergedView merges replies to CLUSTER NODES into the owner of each bucket. Where the replies differ, the higher config epoch
// wins, as it does among the members themselves. A mergedView does no I/O and reads no clock.
type mergedView struct {
	useHostnames bool // prefer host names to IP addresses, for TLS certificates
	Owners       [Buckets]BucketOwner
	addrs        []string           // addresses of all members, at most MaxAddrs
	answered     []string           // IDs of the members that replied
	bucketless   []BucketOwner      // masters whose slots contain no bucket, at most Buckets
	aliases      map[string]string  // maps a queried address to the one that the member announces, if different
	entries      map[nodeEntry]bool // every distinct member entry in the replies
	routes       map[string]route   // by the address of each member
	timedOut     bool               // a member timed out, and might have replied with more time
}

// BucketOwner is the master that owns a bucket, with its config epoch.
type BucketOwner struct {
	ID, Addr string
	Epoch    int64
}

// The positions of the fields in a line of CLUSTER NODES.
const (
	idField        = 0
	addrField      = 1
	flagsField     = 2
	masterField    = 3 // the ID of a replica's master; "-" for a master
	epochField     = 6
	firstSlotField = 8 // the rest of the line lists slots, if the member has any
)

// learn records the reply to CLUSTER NODES from the member at addr. The text is untrusted input. Lines that cannot be
// used are skipped, and learn fails only if none is left.
func (v *mergedView) learn(addr, text string) error {
	known := 0
	for line := range strings.Lines(text) {
		fields := strings.Fields(line)
		if len(fields) < firstSlotField {
			continue
		}

		epoch, err := strconv.ParseInt(fields[epochField], 10, 64)
		at, ok := nodeAddr(fields[addrField], addr, v.useHostnames)
		flags := "," + fields[flagsField] + ","

		// Even a member without an address gets an entry, since possibleMasters must know that it cannot be asked.
		v.addEntry(fields, at, epoch)
		isUnusable := strings.Contains(flags, ",noaddr,") || strings.Contains(flags, ",handshake,")
		if err != nil || !ok || isUnusable {
			continue
		}

		known++
		myself := strings.Contains(flags, ",myself,")
		if myself {
			v.answered = append(v.answered, fields[idField])
			v.addAlias(addr, at)
		}
		v.addAddr(at)
		v.addRoute(at, addr, fields)

		// The claims in every reply count, since the first reply may be that of a replaced master.
		isMaster := strings.Contains(flags, ",master,")
		if isMaster { //mutant:FirstView isMaster && len(v.answered) <= 1
			v.addClaim(BucketOwner{fields[idField], at, epoch}, fields[firstSlotField:])
		}
	}

	if known == 0 {
		return fmt.Errorf("%s answered CLUSTER NODES in an unknown format", addr)
	}
	return nil
}

// addAlias records the address that the member at addr announces, if it differs from addr.
func (v *mergedView) addAlias(addr, announced string) {
	if addr == announced {
		return
	}

	if v.aliases == nil {
		v.aliases = make(map[string]string)
	}
	v.aliases[addr] = announced
}

// addRoute records both addresses of the member at addr, with its IP address and with its host name, from its line in
// the reply of the member at asked. A member that the Cluster flags as failing yields to one that has taken over its
// address.
func (v *mergedView) addRoute(addr, asked string, fields []string) {
	if _, taken := v.routes[addr]; taken && strings.Contains(fields[flagsField], "fail") {
		return
	}

	if v.routes == nil {
		v.routes = make(map[string]route)
	}
	byIP, _ := nodeAddr(fields[addrField], asked, false)
	byName, _ := nodeAddr(fields[addrField], asked, true)
	v.routes[addr] = route{fields[idField], [2]string{byIP, byName}}
}

func (v *mergedView) addAddr(addr string) {
	if !slices.Contains(v.addrs, addr) && len(v.addrs) < MaxAddrs {
		v.addrs = append(v.addrs, addr)
	}
}

// addClaim makes o the owner of the buckets in its slot ranges, except those whose owner has the same or a higher
// epoch. A master whose slots contain no bucket is added to v.bucketless.
func (v *mergedView) addClaim(o BucketOwner, ranges []string) {
	// A range in brackets is a slot in migration. Those come last, so a master that lists one first has no slots.
	bucketless := len(ranges) > 0 && ranges[0][0] != '['
	for k := range v.Owners {
		current := &v.Owners[k]
		newer := current.ID == "" || current.Epoch < o.Epoch
		if (newer || bucketless) && hasSlot(ranges, BucketSlot(k)) {
			bucketless = false
			if newer {
				*current = o
			}
		}
	}

	// A master without buckets votes in a failover too, so the majority must count it.
	if bucketless && len(v.bucketless) < Buckets && !hasID(v.bucketless, o.ID) { //mutant:OwnersAlone false
		v.bucketless = append(v.bucketless, o)
	}
}

// hasSlot reports whether slot is in one of the slot ranges of a CLUSTER NODES line.
func hasSlot(ranges []string, slot int) bool {
	return slices.ContainsFunc(ranges, func(r string) bool {
		from, to, isRange := strings.Cut(r, "-")
		if !isRange {
			to = from
		}
		a, err1 := strconv.Atoi(from)
		b, err2 := strconv.Atoi(to)
		return err1 == nil && err2 == nil && a <= slot && slot <= b // skips a migrating slot, such as "[93-<-id]"
	})
}

func hasID(masters []BucketOwner, id string) bool {
	return slices.ContainsFunc(masters, func(o BucketOwner) bool { return o.ID == id })
}

// mastersWithSlots returns up to 64 masters that have slots, starting with those that own buckets. The others are
// included because they also vote in a failover (hazard H12).
func (v *mergedView) mastersWithSlots() (all []BucketOwner) {
	for _, o := range slices.Concat(v.Owners[:], v.bucketless) {
		if o.ID != "" && len(all) < Buckets && !hasID(all, o.ID) {
			all = append(all, o)
		}
	}
	return all
}

// countMasters returns how many masters have slots, and how many of them have replied.
func (v *mergedView) countMasters() (all, answered int) {
	for _, o := range v.mastersWithSlots() {
		all++
		if slices.Contains(v.answered, o.ID) {
			answered++
		}
	}
	return all, answered
}

// masterAddrs returns the addresses of the masters that have slots.
func (v *mergedView) masterAddrs() (addrs []string) {
	for _, o := range v.mastersWithSlots() {
		addrs = append(addrs, o.Addr)
	}
	return addrs
}

// hasMajority reports whether a majority of the masters has replied. A failover needs the votes of a majority too, so
// at least one of these masters knows of it.
func (v *mergedView) hasMajority() bool {
	all, answered := v.countMasters()
	return all > 0 && 2*answered > all //mutant:FirstView len(v.answered) > 0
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
