package sentinel

import (
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// fieldsOf parses name=value pairs, of which the later ones win.
func fieldsOf(text string) map[string]string {
	fields := make(map[string]string)
	for pair := range strings.FieldsSeq(text) {
		name, value, _ := strings.Cut(pair, "=")
		fields[name] = value
	}
	return fields
}

// judgeReplicas says why a sentinel would not promote a replica. One fit or unannounced replica, or a failover in
// progress, means that it may promote.
func TestJudgeReplicas(t *testing.T) {
	const (
		master  = "flags=master num-slaves=1 down-after-milliseconds=5000 "
		replica = "name=r runid=x flags=slave last-ok-ping-reply=900 info-refresh=9000 role-reported-time=99000 master-link-down-time=0 slave-priority=100 "
	)
	for name, c := range map[string]struct{ master, replica, why string }{
		"healthy":                   {},
		"down":                      {"", "flags=s_down,slave", "does not answer them"},
		"not down yet":              {"", "flags=slave,disconnected last-ok-ping-reply=5001", "does not answer them"},
		"just discovered":           {"", "flags=slave,disconnected runid= info-refresh=0 role-reported-time=50", ""},
		"just discovered by 6.2":    {"", "runid= info-refresh=1700000000000 role-reported-time=50", ""},
		"priority 0":                {"", "slave-priority=0", "has replica-priority 0"},
		"old INFO":                  {"", "info-refresh=30001", "does not answer their INFO"},
		"never an INFO":             {"", "runid= info-refresh=0", "does not answer their INFO"},
		"cut off briefly":           {"", "master-link-down-time=50000", ""},
		"cut off":                   {"", "master-link-down-time=51000", "has been cut off from the master for too long"},
		"cut off by a dead master":  {"s-down-time=2000", "master-link-down-time=51000", ""},
		"during a failover":         {"flags=master,failover_in_progress", "flags=s_down,slave", ""},
		"beside an unannounced one": {"num-slaves=2", "flags=s_down,slave", ""},
	} {
		view := judgeReplicas(fieldsOf(master+c.master), []map[string]string{fieldsOf(replica + c.replica)})
		require.Equal(t, c.why, view.unfit["r"], name)
		require.Equal(t, c.why == "", view.mayPromote, name)
	}

	oneOfTwo := []map[string]string{fieldsOf(replica + "slave-priority=0"), fieldsOf(replica)}
	require.True(t, judgeReplicas(fieldsOf(master), oneOfTwo).mayPromote)
}

// Unfit replicas are reported, sorted and once each, only if all sentinels have answered and none may promote.
func TestMergeReplicaViews(t *testing.T) {
	errLate := errors.New("late")
	none := judgeReplicas(fieldsOf("num-slaves=0"), nil)
	stuck := replicaView{unfit: map[string]string{"b": "is down", "a": "is down"}}

	for name, c := range map[string]struct {
		views        []replicaView
		err, wantErr error
		want         []string
	}{
		"no replicas":          {views: []replicaView{none, none}},
		"none can promote":     {views: []replicaView{stuck, none, stuck}, want: []string{"a is down", "b is down"}},
		"one can promote":      {views: []replicaView{stuck, {mayPromote: true}, {}}, err: errLate},
		"the silent one might": {views: []replicaView{stuck, {}}, err: errLate, wantErr: errLate},
	} {
		unfit, err := mergeReplicaViews(c.views, c.err)
		require.Equal(t, c.want, unfit, name)
		require.Equal(t, c.wantErr, err, name)
	}
}
