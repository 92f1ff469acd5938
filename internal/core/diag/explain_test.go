package diag

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"
)

// What a refusal tells to do, alone and as Check shows it.
func TestAdviceForARefusal(t *testing.T) {
	for said, do := range map[string]string{
		"NOAUTH Authentication required.":                                                       "REDLOCK_PASSWORD",
		"NOPERM this user has no permissions to run the 'select' command":                       "--db",
		"NOPERM this user has no permissions to run the 'cluster|nodes' command":                "--cluster",
		"remote error: tls: expired certificate":                                                "renew the client's certificate",
		"ERR DB index is out of range":                                                          "give a number below its databases setting",
		"ERR SELECT is not allowed in cluster mode":                                             "redis+cluster://",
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
