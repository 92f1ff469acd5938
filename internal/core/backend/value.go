package backend

import (
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
)

// Kind is the type of a [Value].
type Kind uint8

// The kinds. A script returns Null for nil or false.
const (
	Null Kind = iota
	Integer
	Text
	Status // such as OK
	List
)

// Outcome is the [Evaluation.Outcome] of a script whose result is always of kind k.
func (k Kind) Outcome(result Value) Code {
	if result.Kind != k {
		return None
	}
	return OK
}

// Value is the result of a command or a script. The fields of other kinds are zero.
type Value struct {
	Kind    Kind
	Integer int64
	Text    string // also of a Status
	List    []Value
}

// IsListOf reports whether v is a list with one item of each of the kinds, in that order.
func (v Value) IsListOf(kinds ...Kind) bool {
	return v.Kind == List && slices.EqualFunc(v.List, kinds, func(item Value, kind Kind) bool { return item.Kind == kind })
}

// Texts returns the texts in a list, except empty ones.
func (v Value) Texts() (all []string) {
	for _, item := range v.List {
		if item.Text != "" {
			all = append(all, item.Text)
		}
	}
	return all
}

// Pick returns the code that an integer selects, counted from 0. For any other value it returns None.
func (v Value) Pick(codes ...Code) Code {
	if v.Kind != Integer || v.Integer < 0 || v.Integer >= int64(len(codes)) {
		return None
	}
	return codes[v.Integer]
}

// PTTL converts a result of the command PTTL to a Duration. The special values -1 and -2 are not scaled.
func PTTL(ms int64) time.Duration {
	if ms < 0 {
		return time.Duration(ms)
	}
	return clock.Of(ms, time.Millisecond)
}
