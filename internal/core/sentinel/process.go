package sentinel

import (
	"context"
	"time"

	"github.com/redlock-go/redlock/internal/core/trust"
)

// This file finds out which process the sentinels watch at the master's address. A sentinel keeps its connection when a
// host name moves, and so does a client, so one address can stand for two running masters. trust/watched.go acts on the result.

// Sight says whether a sentinel knows the run_id of its master. It reads that from INFO, every 10 s.
type Sight uint8

// The values of Sight.
const (
	Sees  Sight = iota // Report.RunID is from the sentinel's last INFO, and may be stale
	Blank              // a failover or a reset has cleared the run_id, until the next INFO
	Blind              // the sentinel gets no INFO, as when it lacks the master's password
)

// maxBlank is for how long a sentinel that reaches its master may show no run_id: the period of INFO, a second to
// connect, and one of slack.
const maxBlank = 12 * time.Second

// sightOf returns the Sight in the fields of SENTINEL MASTER. age is for how long the sentinel has named that master.
func sightOf(master map[string]string, age time.Duration) Sight {
	switch {
	case master["runid"] != "":
		return Sees
	case master["info-refresh"] == "0", age > maxBlank: // a sentinel does not wait before its first INFO
		return Blind
	}
	return Blank
}

// countRunIDs returns how many sentinels show each run_id for the master at addr.
func (v *mergedView) countRunIDs(addr string) map[string]int {
	count := make(map[string]int)
	for _, s := range v.reports {
		if s.Master == addr && s.Sight == Sees && !v.isStray(s) {
			count[s.RunID]++
		}
	}
	return count
}

// master returns the master on whose address and process the sentinels agree, and whether there is one. If too few of
// them show a run_id, but none contradicts another, the master is accepted with Unseen set. In a mode without a
// quarantine (ignoresRunIDs), the address alone decides.
func (v *mergedView) master() (trust.Confirmation, bool) {
	m, isNamed := v.namedMaster()
	if !isNamed || v.ignoresRunIDs {
		return m, isNamed
	}

	count := v.countRunIDs(m.Addr)
	for runID, sentinels := range count {
		m.RunID = runID
		// The run_id needs a majority too. Otherwise two clients could follow different processes, each shown by one
		// sentinel.
		if 2*sentinels > v.size() { //mutant:FirstSentinel,OneRunID len(count) == 1 || 2*sentinels > v.size()
			return m, true
		}
	}

	// Sentinels show no run_id for up to 10 s after a failover. Package trust then judges the server by its seal.
	m.Unseen = true
	return m, len(count) <= 1
}

// blindTo returns the reports of the sentinels that name addr, and get no INFO from it.
func (v *mergedView) blindTo(addr string) (blind []Report) {
	for _, s := range v.reports {
		if s.Master == addr && s.Sight == Blind {
			blind = append(blind, s)
		}
	}
	return blind
}

// probeForBlind returns m, the master of view, as if the blind sentinels showed the process to which its address leads now.
// They would see that one on a new connection. Waiting for them would stop the locks for good, and accepting any process
// would leave two clients with different ones. It fails if the sentinels then disagree. It also fails if the probe does:
// the process that refuses this client may be a new one, which others have reached.
func (w *Watch) probeForBlind(ctx context.Context, view *mergedView, m trust.Confirmation) (trust.Confirmation, error) {
	blind := view.blindTo(m.Addr)
	if !m.Unseen || len(blind) == 0 {
		return m, nil
	}

	// A server without a run_id cannot be told from another, so a probe could only fail.
	runID := ""
	if !w.lacksRunID(m.Addr) {
		r, err := w.identify(ctx, m.Addr, w.timeout)
		//mutant:BlindKeepsLast if err != nil { return m, nil }
		if err != nil {
			return m, explainBlindProbe(m.Addr, err)
		}
		if r.Facts == nil {
			return m, nil // the server refuses INFO, which the connection check reports with its advice
		}
		runID = r.Facts.RunID
	}

	for _, s := range blind {
		s.Sight = Sees
		s.RunID = runID //mutant:BlindSeesAll ""
		view.reports[s.ID] = s
	}
	m, agree := view.master()
	if !agree {
		return m, view.splitError(m.Addr)
	}
	return m, nil
}

// lacksRunID reports whether the voter is connected to the master at addr, and that server shows no run_id.
func (w *Watch) lacksRunID(addr string) bool {
	current, _ := w.currentMaster()
	return addr == current && w.voter.Serves() && w.voter.RunID() == ""
}
