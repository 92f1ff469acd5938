package search

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"math"
	"reflect"
	"slices"
)

// This file names a value by all that can be reached from it, private fields too, so that no new field is forgotten.

// unreadFields are the fields that a fingerprint leaves out, each with the reason why no step depends on it.
var unreadFields = map[string]string{
	"node.Pipeline.spare":       "empty batches, which behave like new ones",
	"node.Pipeline.progressAt":  "read by extraWait alone, and A gives up at any time",
	"node.Pipeline.nextExpiry":  "read by the Voter's timer alone",
	"node.owedDelete.expiresAt": "decides only what the Voter's timer drops",
	"node.Pipeline.standing":    "decides what is logged, and the checks after polls, which the search does not send",
	"trust.Membership.hasVoted": "decides only what is logged",
	"node.pace.rtt":             "every round trip is longer than node.NearLink",
	"search.holder.setting":     "constant, but for catalogs that only grow",
	"search.server.setting":     "constant, but for catalogs that only grow",
	"memnode.Node.commands":     "a count for tests",
	"memnode.Node.now":          "reads server.ticks",
	"memnode.Session.gone":      "closed when dead is set",
}

// fingerprint is a SHA-256. Two values with one fingerprint have the same futures.
type fingerprint [sha256.Size]byte

// walker takes fingerprints. Its zero value is ready.
type walker struct {
	text     []byte
	pointers []reflect.Value        // those met so far: a second meeting is written as an index, which keeps aliases apart from copies
	fields   map[reflect.Type][]int // of a struct, without unreadFields
}

func (w *walker) fingerprint(pointer any) fingerprint {
	w.text, w.pointers = w.text[:0], w.pointers[:0]
	w.walk(reflect.ValueOf(pointer))
	return sha256.Sum256(w.text)
}

func (w *walker) number(n int64) { w.text = binary.AppendVarint(w.text, n) }

func (w *walker) string(s string) {
	w.number(int64(len(s)))
	w.text = append(w.text, s...)
}

func (w *walker) walk(v reflect.Value) {
	switch kind := v.Kind(); {
	case v.CanInt():
		w.number(v.Int())
	case kind == reflect.String:
		w.string(v.String())
	case kind == reflect.Bool:
		w.text = append(w.text, bit(v.Bool()))
	case v.CanUint():
		w.text = binary.AppendUvarint(w.text, v.Uint())
	case v.CanFloat():
		w.text = binary.AppendUvarint(w.text, math.Float64bits(v.Float()))
	case kind == reflect.Struct:
		for _, i := range w.fieldsOf(v.Type()) {
			w.walk(v.Field(i))
		}
	case kind == reflect.Slice, kind == reflect.Array:
		w.number(int64(v.Len()))
		for i := range v.Len() {
			w.walk(v.Index(i))
		}
	case kind == reflect.Map:
		w.number(int64(v.Len()))
		for _, key := range slices.SortedFunc(v.Seq(), w.compareKeys) {
			w.walk(key)
			w.walk(v.MapIndex(key))
		}
	case v.IsNil():
		w.number(-1)
	case kind == reflect.Interface:
		w.string(v.Elem().Type().String())
		w.walk(v.Elem())
	case kind == reflect.Pointer:
		at := w.index(v)
		w.number(int64(at))
		if at == len(w.pointers) {
			w.pointers = append(w.pointers, v)
			w.walk(v.Elem())
		}
	default:
		panic(fmt.Sprintf("a %v has no fingerprint: say in unreadFields why no step depends on it", v.Type()))
	}
}

// index returns where a pointer stands among those met so far, or their number.
func (w *walker) index(pointer reflect.Value) int {
	for i, met := range w.pointers {
		if met.Pointer() == pointer.Pointer() && met.Type() == pointer.Type() {
			return i
		}
	}
	return len(w.pointers)
}

// compareKeys orders the keys of a map. A bad order would only give one state several fingerprints.
func (w *walker) compareKeys(a, b reflect.Value) int {
	switch {
	case a.Kind() == reflect.Pointer:
		return cmp.Compare(w.index(a), w.index(b))
	case a.CanUint():
		return cmp.Compare(a.Uint(), b.Uint())
	}
	return cmp.Compare(a.String(), b.String())
}

func (w *walker) fieldsOf(t reflect.Type) []int {
	fields, ok := w.fields[t]
	if ok {
		return fields
	}
	for i := range t.NumField() {
		f := t.Field(i)
		if unreadFields[t.String()+"."+f.Name] == "" {
			fields = append(fields, f.Index[0])
		}
	}
	if w.fields == nil {
		w.fields = make(map[reflect.Type][]int)
	}
	w.fields[t] = fields
	return fields
}
