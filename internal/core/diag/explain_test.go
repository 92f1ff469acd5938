package diag

import (
	"errors"
	"fmt"
	"net"
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

// Each refusal gets its advice, both in the error's text and as Check shows it.
func TestAdviceForARefusal(t *testing.T) {
	for said, do := range map[string]string{
		"NOAUTH Authentication required.":                                                       "REDLOCK_PASSWORD",
		"NOPERM this user has no permissions to run the 'select' command":                       "--db",
		"NOPERM this user has no permissions to run the 'cluster|nodes' command":                "--cluster",
		"remote error: tls: expired certificate":                                                "renew the client's certificate",
		"ERR DB index is out of range":                                                          "the database that the lock's other clients use",
		"ERR SELECT is not allowed in cluster mode":                                             "redis+cluster://HOST:PORT/DB needs Valkey 9",
		"ERR unknown command 'info'":                                                            "a proxy that parses commands",
		"unsupported command 'time'":                                                            "a proxy that parses commands",
		"ERR Unknown Redis command called from script":                                          "rename-command",
		"ERR max number of clients reached":                                                     "raise maxclients",
		"MISCONF Redis is configured to save RDB snapshots":                                     "see its log and disk",
		"WRONGTYPE Operation against a key holding the wrong kind of value":                     "a foreign client",
		`redis: invalid reply: "<!DOCTYPE HTML>\n"`:                                             "not from a Redis server",
		"tls: x509: cannot validate certificate for ::1 because it doesn't contain any IP SANs": "server_name",
	} {
		err := Explain(errors.New(said))
		require.ErrorContains(t, err, do)
		what, then := Advice(err, "see elsewhere")
		require.Contains(t, then, do)
		require.Contains(t, what, said)
		require.NotContains(t, what, do)
	}
}

// A timeout with advice of its own gets no second one, and still matches ErrSilent for the callers that retry.
func TestATimeoutKeepsItsAdvice(t *testing.T) {
	dial := &net.OpError{Op: "dial", Net: "tcp", Err: os.ErrDeadlineExceeded}
	for _, err := range []error{
		&Hinted{dial, "first; second"},
		LookUp{Text: "no master", Do: "first; second", Late: true},
		ExplainAnnounced("master", "as announced", "first; second", &Hinted{dial, "correct the address"}),
	} {
		err = ExplainTimeout(fmt.Errorf("its master: %w", err))
		require.ErrorIs(t, err, ErrSilent)
		require.NotContains(t, err.Error(), ErrSilent.Error())
		what, do := Advice(err, "")
		require.Contains(t, do, "first; second")
		require.NotRegexp(t, "first|correct", what)
	}
	require.NotErrorIs(t, &Hinted{errors.New("refused"), "start it"}, ErrSilent)
	require.NotErrorIs(t, LookUp{Text: "no master"}, ErrSilent)
}
