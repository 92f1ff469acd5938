package sentinel

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/config"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/errtype"
	"github.com/redlock-go/redlock/internal/core/trust"
)

// This file explains to the user why a lookup or a connection has failed, and what to do. It decides no lookup.

// errForgot is no configuration error: operators remove a group from a sentinel, and add it again a moment later.
var errForgot = &diag.Hinted{
	Err: errors.New("this sentinel does not monitor the group at present"),
	Do:  "wait if it is being set up, and otherwise send it SENTINEL MONITOR",
}

// addFailure records that a sentinel did not reply, or refused. Discovered sentinels are counted separately, because
// each may be a seed under another address.
func (v *mergedView) addFailure(addr string, err error, isSeed bool) {
	if _, ok := errtype.As[*diag.Config](err); ok {
		if isSeed {
			v.configErrs++
		} else {
			v.discoveredConfigErrs++
		}
	}

	if !isSeed {
		err = diag.Announced(err, "start the sentinels that are down, list all at addresses that this client reaches, or let them announce such addresses (sentinel announce-ip)")
	}
	v.timedOut = v.timedOut || diag.IsTimeout(err)
	v.failed = append(v.failed, diag.Server{Addr: addr, Err: err})
}

// noMajorityError returns an error that says why no master has a majority, and what to do. It is a configuration error
// if no majority is possible without the sentinels that refused.
func (v *mergedView) noMajorityError() error {
	// With a majority for the address, the sentinels can only have disagreed on the process there.
	if m, isNamed := v.namedMaster(); isNamed {
		return v.splitError(m.Addr)
	}

	size := v.size()
	need := size/2 + 1
	refused := v.configErrs
	// If the seeds are the whole group, a discovered address is a seed's second one, and would count twice.
	if v.numSeeds < size {
		refused += v.discoveredConfigErrs
	}

	what, do := diag.Causes(v.failures())
	if strings.Contains(do, "TLS") {
		do += " (" + diag.Setting("redlock.SentinelTLS", "sentinel_tls=true or false") + " sets TLS for the sentinels alone)"
	}
	if size-refused < need {
		return diag.KindOfAll(v.failed).Wrong("Sentinel group", v.name, fmt.Sprintf("%d of its %d sentinels refuse, and %d must agree on the master: %s; %s",
			refused, size, need, what, do))
	}

	// Strays are no configuration error, since the next lookup may reach other sentinels.
	if s, ok := v.onlyStrays(); ok && len(v.reports) >= need {
		return diag.LookUp{Late: v.timedOut, Text: fmt.Sprintf("no master of %q: a sentinel that names %s has a quorum of %d but knows %d other sentinels, so it may have started apart from its group",
			v.name, s.Master, s.Quorum, len(s.peerIDs)),
			Do: fmt.Sprintf("list all sentinels, and let each reach and log in to the same master, where they announce themselves to each other, or, if the group has no more, lower the quorum on each (SENTINEL SET %s quorum %d)", v.name, need)}
	}

	text := fmt.Sprintf("no master of %q: %d of its %d sentinels answered, and %d must agree on the master", v.name, len(v.reports), size, need)
	if what != "" {
		text += " (" + what + ")"
	}
	if names := v.reportedMasters(); len(names) > 1 {
		return diag.LookUp{Late: v.timedOut, Text: text + ", and they name different masters: " + strings.Join(names, ", "),
			Do: "wait, since they agree soon after a failover, or make all of them monitor the master under the same address"}
	}

	do = cmp.Or(do, "start the others, or correct the addresses that they are given or announce")
	if len(v.reports) > 0 && len(v.reports) < size { // those that answered still count the others
		do += "; if some are gone for good, run SENTINEL RESET " + v.name + " on the others, one sentinel at a time, 30 s apart"
	}
	return diag.LookUp{Late: v.timedOut, Text: text, Do: do}
}

// failures returns the errors of the sentinels, with the advice that fits what the others have answered.
func (v *mergedView) failures() []diag.Server {
	if len(v.reports) == 0 {
		return v.failed
	}

	failed := slices.Clone(v.failed)
	for i := range failed {
		failed[i].Err = diag.AmongPeers(failed[i].Err)
	}
	return failed
}

// onlyStrays returns one of the reports, and whether there are some and all are of strays.
func (v *mergedView) onlyStrays() (one Report, ok bool) {
	for _, s := range v.reports {
		if !v.isStray(s) {
			return Report{}, false
		}
		if s.ID > one.ID { // the same one each time
			one = s
		}
	}
	return one, one.Known
}

// reportedMasters returns the distinct master addresses in the reports, sorted.
func (v *mergedView) reportedMasters() (names []string) {
	for _, s := range v.reports {
		if s.Known && !slices.Contains(names, s.Master) {
			names = append(names, s.Master)
		}
	}

	slices.Sort(names)
	return names
}

// shownRunIDs returns the run_ids that sentinels show for the master that a majority names, sorted.
func (v *mergedView) shownRunIDs() []string {
	m, _ := v.namedMaster()
	count := v.countRunIDs(m.Addr)
	delete(count, "")
	return slices.Sorted(maps.Keys(count))
}

// splitError returns the error for sentinels that agree on the master's address, but not on its process.
func (v *mergedView) splitError(addr string) error {
	return diag.LookUp{
		Late: v.timedOut,
		Text: fmt.Sprintf("no master of %q: its sentinels watch different processes at %s (run ids %s), and none has a majority",
			v.name, addr, strings.Join(v.shownRunIDs(), ", ")),
		Do: trust.OtherProcessAdvice,
	}
}

// explainBlindProbe adds to the error of probeForBlind why a new connection was needed, and how to do without.
func explainBlindProbe(addr string, err error) error {
	return fmt.Errorf("the sentinels show no run id (let them log in and run INFO), so each lookup needs a new connection to the %w", explainMaster(addr, err))
}

// explainMaster adds advice to an error of connecting to the master at addr.
func explainMaster(addr string, err error) error {
	return diag.ExplainAnnounced("master "+addr, "as the sentinels name it", "monitor it under an address that clients reach, which its replicas have to announce too (replica-announce-ip)", err)
}

// clientError returns the error of a failover client's lookup that has no majority in view. isOver is false while late
// sentinels may still answer. If no lookup has ever succeeded, the sentinels were heard a moment ago. So if none
// answers, they are not down but out of reach.
func (w *Watch) clientError(view *mergedView, isOver bool) error {
	err := view.noMajorityError()
	isRefused := errors.Is(err, diag.ErrConfig)
	isNew := w.group.client.confirmed.Load() == nil
	what, _ := diag.Causes(view.failed)
	lookup := diag.LookUp{Late: true, Do: ClientAdvice,
		Text: fmt.Sprintf("the sentinels of %q cannot be asked with what the client shows, which is neither their addresses, their own password nor a Dialer (%s)", view.name, what)}

	// The cases that do not return are faults that waiting does not fix. They become a configuration error below.
	switch {
	case isRefused && what != "": // too many sentinels refuse this client
	case !isNew: // lookups have worked before, so this is an outage
		return err
	case len(view.ids) == 1 && what == "":
		lookup = diag.LookUp{Text: fmt.Sprintf("only one sentinel monitors the client's master as %q, and it may be a stray", view.name), Do: "make all sentinels monitor one master, or " + ClientAdvice}
		if _, expectsOthers := view.onlyStrays(); expectsOthers { // they may be starting
			return lookup
		}
	case len(view.reports) > 0: // some sentinels can be reached
		text, do := diag.Advice(err, "")
		return diag.LookUp{Late: view.timedOut, Text: text, Do: do + ", or " + ClientAdvice}
	case !isOver:
		return lookup
	}
	return diag.KindOfAll(view.failed).Wrong("failover client", "", lookup.Error())
}

// explainHelloError adds advice to the error of a subscription to the hellos.
func explainHelloError(err error) error {
	if errors.Is(err, errHiddenTLS) {
		return diag.WrongTLS.Wrong("the failover client's Dialer", "", errHiddenTLS.Error()+"; "+ClientAdvice)
	}
	if strings.HasPrefix(err.Error(), "NOPERM") {
		return diag.NoAccess.Refused(err, "let the user find the sentinels (ACL SETUSER name +subscribe &"+helloChannel+"), or "+ClientAdvice)
	}
	return fmt.Errorf("looking for the client's sentinels: %w", err)
}

// RightsAdvice begins the advice for a sentinel user that lacks ACL rights.
const RightsAdvice = diag.SentinelRightsAdvice

// Refusal adds advice to an error from a sentinel. Errors that waiting does not fix become a [diag.Config].
func Refusal(err error) error {
	err = backend.WithoutArgs(err)
	if err == nil {
		return nil
	}
	where := " as " + diag.ForReader("SentinelPassword, or in an address as sentinel_password, or for FromEnv in ", "sentinel_password in the address, or in ") + config.SentinelPassword

	// The first match wins, so the specific texts come before "unknown command".
	for _, rule := range [...]struct {
		word string
		kind diag.Kind
		do   string
	}{
		{"WRONGPASS", diag.NoAccess, "give the sentinels' own user and password" + where + diag.LateSecret()},
		{"NOAUTH", diag.NoAccess, "the sentinel requires a password of its own; give it" + where},
		{"NOPERM", diag.NoRight, diag.SentinelAdvice(err.Error())},
		{"invalid password", diag.NoAccess, "give the sentinels' own password" + where + diag.LateSecret()},
		{"without any password configured", diag.NoAccess, "the sentinel has no password; give none for the sentinels"},
		{"Unknown sentinel subcommand", diag.NoCommand, "sentinels of Redis 6.2 or newer are needed, for SENTINEL MYID; upgrade the sentinels, even if the servers stay older"},
		{doubleRefusal, 0, "this looks like minisentinel, so in tests only, use " + diag.Reader{}.TestMode()},
		{"unknown command 'auth'", diag.NoCommand, diag.CommandAdvice},
		{"unknown command `auth`", diag.NoCommand, diag.CommandAdvice},
		{"unknown command", diag.WrongTopology, "this is not a sentinel; give the addresses of the sentinels, usually on port 26379, or if it is a single server, " + diag.AsServer()},
	} {
		if strings.Contains(err.Error(), rule.word) && diag.MayBeReply(err) {
			return rule.kind.Refused(err, rule.do)
		}
	}

	// Callers wait out any other refusal of a sentinel, such as protected mode, like an outage. It keeps its advice,
	// but only a fault in the TLS settings becomes a configuration error.
	explained := diag.Explain(err)
	if e, ok := errtype.As[*diag.Config](explained); ok && !e.Kind.Has(diag.WrongTLS) && !errors.Is(err, diag.ErrConfig) {
		return &diag.Hinted{Err: err, Do: e.Rule}
	}
	return explained
}
