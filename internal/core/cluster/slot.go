package cluster

import (
	"fmt"
	"strings"
	"sync"
)

// This file finds the slot and the master of a key that lies in no bucket.

// slotOf returns the slot of a key: the CRC16 (XMODEM) of its hash tag, or of the whole key if it has none.
func slotOf(key string) int {
	_, rest, _ := strings.Cut(key, "{")
	if tag, _, isClosed := strings.Cut(rest, "}"); isClosed && tag != "" {
		key = tag
	}

	const polynomial = 0x1021
	var crc uint16
	for i := range len(key) {
		crc ^= uint16(key[i]) << 8
		for range 8 {
			crc = crc<<1 ^ (crc>>15)*polynomial
		}
	}
	return int(crc) % slotCount
}

// slotTagFormat writes a number below slotCount as a hash tag. Each gives another slot. The b lets the ACL patterns of
// the buckets match.
const slotTagFormat = "{b%014b}"

// slotTagNumbers has the number for each slot.
var slotTagNumbers = sync.OnceValue(func() *[slotCount]uint16 {
	var numbers [slotCount]uint16
	for n := range uint16(slotCount) {
		numbers[slotOf(fmt.Sprintf(slotTagFormat, n))] = n
	}
	return &numbers
})

// slotTag returns a hash tag that puts a key into slot. The tags are part of the stored format.
func slotTag(slot int) string { return fmt.Sprintf(slotTagFormat, slotTagNumbers()[slot]) }

// masterOf returns the address of the master that claims slot in the highest epoch, or "" if none does.
func (v *mergedView) masterOf(slot int) (addr string) {
	epoch := int64(-1)
	for e := range v.entries {
		if listed, ok := v.listings[e.id]; ok && e.epoch > epoch && hasSlot(strings.Fields(e.slots), slot) {
			addr = listed.addr
			epoch = e.epoch
		}
	}
	return addr
}
