package cli

import (
	"net"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/redistest"
)

func TestCheck_NamesFlagsAndVariablesInConnectionAdvice(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t, 1, redisproc.Options{})[0]
	require.NoError(t, redistest.Admin(t, server).ConfigSet(t.Context(), "requirepass", "S3CRET").Err())
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer silent.Close()

	for env, says := range map[string]string{
		"REDLOCK_NODES=redis://S3CRET@" + server.Addr() + " REDLOCK_NODE_TIMEOUT=5s": "redis://:PASSWORD@HOST, with the colon, or in REDLOCK_PASSWORD",
		"REDLOCK_NODES=" + silent.Addr().String():                                    "--node-timeout",
		"REDLOCK_NODES=h:6380,password=S3CRET,ssl=True":                              "rediss://:KEY@host:port",
		"REDIS_URL=redis://:S3CRET@" + server.Addr():                                 `set REDLOCK_NODES="$REDIS_URL"`,
	} {
		got := call(t, strings.Fields(env), "check")
		text := strings.Join(strings.Fields(got.out+got.err), " ")
		require.Contains(t, text, says)
		require.NotRegexp(t, `S3CRET|Options\.|TLSConfig|WithNodeTimeout`, text)
	}

	require.NotContains(t, call(t, nil, "check", "redis://S3CRET@h").err, "S3CRET")

	// The advised form of the password works.
	got := call(t, []string{"REDLOCK_NODES=redis://:S3CRET@" + server.Addr(), "REDLOCK_NODE_TIMEOUT=5s"}, "init", "--force")
	require.Zero(t, got.code, got.err)
}
