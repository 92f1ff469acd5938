package trust

import (
	"reflect"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/seal"
)

const timeout = time.Second

func at(d time.Duration) clock.Moment {
	return clock.Moment{Instant: clock.Instant{Mono: d, Boot: d, Wall: d}}
}

// confirmAt records c as the result of a lookup that takes no time.
func (n *State) confirmAt(now clock.Moment, c Confirmation, isConnecting bool) Outcome {
	c.AsOf = now.Instant
	return n.Confirm(c, Arrival{Now: now.Instant, IsConnecting: isConnecting})
}

// sealingMembership returns the Membership of a client that has asked for a lock.
func sealingMembership(names ...string) *Membership {
	m := NewMembership(seal.NewSettings(names, seal.Strict, "lock:", time.Second))
	m.EnableSealing()
	return m
}

// loneState returns the State of the only node of a deployment. Every kind but Address has a lag.
func loneState(kind Kind) *State {
	c := Config{Kind: kind, Name: "a", Timeout: timeout}
	if kind != Address {
		c.Lag = DeposedFor
	}
	return NewState(sealingMembership("a"), c)
}

// Other packages may write an exported field, so the types that keep state have none.
func TestState_HasNoExportedField(t *testing.T) {
	for _, typ := range []reflect.Type{reflect.TypeFor[State](), reflect.TypeFor[Membership]()} {
		for _, field := range reflect.VisibleFields(typ) {
			require.False(t, field.IsExported(), "%v.%s: let an event change it", typ, field.Name)
		}
	}
}

func TestMembership_KeepsItsOwnCopyOfTheSettings(t *testing.T) {
	settings := seal.NewSettings([]string{"a", "b"}, seal.Strict, "lock:", time.Second)
	settings.Groups = []int{0, 1}
	m := NewMembership(settings)

	settings.Groups[1] = 0

	require.NoError(t, m.recordRunID(0, "run"))
	require.Error(t, m.recordRunID(1, "run"))
}
