package runclock

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestTheClockOfHistoriesIsThatOfLeases(t *testing.T) {
	origin, err := Monotonic()
	require.NoError(t, err)
	c, err := New(origin)
	require.NoError(t, err)
	before := c.Now()
	at := c.Of(time.Now())
	after := c.Now()
	require.LessOrEqual(t, before, at+AnchorSlack)
	require.LessOrEqual(t, at, after+AnchorSlack)
}
