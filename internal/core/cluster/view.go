package cluster

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/redlock-go/redlock/internal/core/locate"
)

// This file finds the owner of each bucket in the replies of a lookup, and counts whether a majority of the masters has replied.

// mergedView merges replies to CLUSTER NODES into the owner of each bucket. Where the replies differ, the higher config epoch
// wins, as it does among the members themselves. A mergedView does no I/O and reads no clock.
type mergedView struct {
	useHostnames bool // prefer host names to IP addresses, for TLS certificates
	Owners       [Buckets]BucketOwner
	addrs        []string           // addresses of all members, at most MaxAddrs
	answered     []answer           // of the members that replied
	bucketless   []BucketOwner      // masters whose slots contain no bucket, at most Buckets
	listings     map[string]listing // by the ID of each member that has an address
	listed       []string           // the keys of listings, in the order of the lines
	entries      map[nodeEntry]bool // every distinct member entry in the replies
	routes       map[string]route   // by the address of each member
	hasOneMaster bool               // set once the lookup has succeeded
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
	linkField      = 7 // whether the sender is connected to the member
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

		// Even a member without an address gets an entry, since possibleMasters must know that it cannot be asked.
		v.addEntry(fields, epoch)
		isUnusable := hasFlag(fields, "noaddr") || hasFlag(fields, "handshake")
		if err != nil || !ok || isUnusable {
			continue
		}

		known++
		if hasFlag(fields, "myself") {
			v.answered = append(v.answered, answer{id: fields[idField], askedAt: addr, shows: at})
		}
		v.addAddr(at)
		v.addListing(newListing(fields, at, addr))

		// The claims in every reply count, since the first reply may be that of a replaced master.
		isMaster := hasFlag(fields, "master")
		if isMaster { //mutant:FirstView isMaster && len(v.answered) <= 1
			v.addClaim(BucketOwner{fields[idField], at, epoch}, fields[firstSlotField:])
		}
	}

	if known == 0 {
		return fmt.Errorf("%s answered CLUSTER NODES in an unknown format", addr)
	}

	v.applyListings()
	return nil
}

// hasFlag reports whether a line of CLUSTER NODES has the flag.
func hasFlag(fields []string, flag string) bool {
	return strings.Contains(","+fields[flagsField]+",", ","+flag+",")
}

// members returns the IDs of all members that the replies list.
func (v *mergedView) members() locate.Members {
	members := make(locate.Members)
	for e := range v.entries {
		members[e.id] = true
	}
	return members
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
		first, last := parseRange(r)
		return first <= slot && slot <= last
	})
}

// parseRange returns the ends of a slot range. A migrating slot, such as "[93-<-id]", gives an empty range.
func parseRange(r string) (first, last int) {
	from, to, isRange := strings.Cut(r, "-")
	if !isRange {
		to = from
	}
	first, err1 := strconv.Atoi(from)
	last, err2 := strconv.Atoi(to)
	if err1 != nil || err2 != nil {
		return 0, -1
	}
	return first, min(last, slotCount-1)
}

func hasID(masters []BucketOwner, id string) bool {
	return slices.ContainsFunc(masters, func(o BucketOwner) bool { return o.ID == id })
}

// mastersWithSlots returns up to 64 masters that have slots, starting with those that own buckets. The others are
// included because they also vote in a failover (hazard H12).
func (v *mergedView) mastersWithSlots() (all []BucketOwner) {
	for _, owners := range [...][]BucketOwner{v.Owners[:], v.bucketless} { // not joined, since each lookup comes here many times
		for _, o := range owners {
			if o.ID != "" && len(all) < Buckets && !hasID(all, o.ID) {
				all = append(all, o)
			}
		}
	}
	return all
}

// answer is a member's own line in its reply.
type answer struct {
	id      string
	askedAt string
	shows   string // the address on that line
}

func (v *mergedView) hasAnswered(id string) bool {
	return slices.ContainsFunc(v.answered, func(a answer) bool { return a.id == id })
}

// countMasters returns how many masters have slots, and how many of them have replied.
func (v *mergedView) countMasters() (all, answered int) {
	for _, o := range v.mastersWithSlots() {
		all++
		if v.hasAnswered(o.ID) {
			answered++
		}
	}
	all += v.countUnaddressed() //mutant:UnaddressedUncounted skip
	return all, answered
}

// countUnaddressed returns how many masters have a slot, but no address. A member forgets the address of another when
// a stranger answers there. An old master that has forgotten all others must not be a majority by itself.
func (v *mergedView) countUnaddressed() int {
	masters := make(map[string]bool)
	for e := range v.entries {
		if _, hasAddr := v.listings[e.id]; !hasAddr && v.keepsASlot(e) {
			masters[e.id] = true
		}
	}
	return len(masters)
}

// keepsASlot reports whether e has a slot that no master with an address claims in a higher epoch. A replaced master,
// which an outdated reply still shows with its slots, would otherwise count beside its successor.
func (v *mergedView) keepsASlot(e nodeEntry) bool {
	var kept [slotCount]bool
	mark := func(slots string, isKept bool) {
		for r := range strings.FieldsSeq(slots) {
			for slot, last := parseRange(r); slot <= last; slot++ {
				kept[slot] = isKept
			}
		}
	}

	mark(e.slots, true)
	for other := range v.entries {
		if _, hasAddr := v.listings[other.id]; hasAddr && other.epoch > e.epoch {
			mark(other.slots, false)
		}
	}
	return slices.Contains(kept[:], true)
}

// hasMajority reports whether a majority of the masters has replied. A failover needs the votes of a majority too, so
// at least one of these masters knows of it.
func (v *mergedView) hasMajority() bool {
	all, answered := v.countMasters()
	return all > 0 && 2*answered > all //mutant:FirstView len(v.answered) > 0
}
