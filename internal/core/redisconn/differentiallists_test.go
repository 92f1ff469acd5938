package redisconn_test

import (
	"slices"
	"strconv"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/backend"
)

// list makes a call about the lists that are in use.
func (w *twins) list(c *backend.Call) {
	c.Op = backend.Lists
	c.Key = backend.ListsPrefix
	c.Value = "list" + strconv.Itoa(w.rnd.IntN(3))
	if w.rnd.IntN(3) == 0 {
		c.Value = ""
	}
	if w.rnd.IntN(3) > 0 {
		c.NotAfter = time.Now().Add(time.Hour).UnixMicro()
	}
}

// byName reduces the replies about lists to the lists, without the times of their last use.
func (w *twins) byName(op backend.Op, replies ...*backend.Reply) {
	if op != backend.Lists {
		return
	}
	for _, r := range replies {
		var lists []string
		for i := 0; i < len(r.Values); i += 2 {
			last, err := strconv.ParseInt(r.Values[i+1], 10, 64)
			require.NoError(w.t, err)
			require.InDelta(w.t, r.Time/1000, last, float64(time.Minute.Milliseconds()))
			lists = append(lists, r.Values[i])
		}
		slices.Sort(lists)
		r.Values = lists
	}
}
