package memnode

import (
	"cmp"
	"slices"

	"github.com/redlock-go/redlock/internal/core/backend"
)

// record models record.lua.
func (n *Node) record(c *backend.Call) backend.Reply {
	holder, _, err := n.getString(c.Key)
	if err != nil {
		holder = "(readers)"
	}
	marker, _, markerErr := n.getString(c.MarkerKey)
	history, _, err := n.getString(c.RecordKey)
	if err = cmp.Or(markerErr, err); err != nil {
		return refused(err)
	}
	r := backend.Reply{Code: backend.Gone, Time: n.micros}
	r.Record = &backend.Recorded{Holder: holder, Marker: marker, MarkerLeft: pttlOf(n.pttl(c.MarkerKey)), History: history}
	w := c.Write
	if w == nil || c.Token != "" && c.Token != holder { //mutant:LateRecord w == nil
		return r
	}
	seen := func(text string) bool { return text == "" || text == w.Marker || slices.Contains(w.Seen, text) }
	if !seen(marker) || !seen(backend.HistoryStamp(history)) { //mutant:UnseenRecord false
		r.Code = backend.Other
		return r
	}
	if w.History != "" {
		err = n.set(c.RecordKey, w.History, w.HistoryTTL.Milliseconds())
	}
	switch {
	case err != nil:
	case w.Marker == "":
		err = n.del(c.MarkerKey)
	case w.Marker != marker:
		err = n.set(c.MarkerKey, w.Marker, w.MarkerTTL.Milliseconds())
	}
	if err != nil {
		return refused(err)
	}
	r.Code = backend.OK
	return r
}
