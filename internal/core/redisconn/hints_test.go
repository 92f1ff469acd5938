package redisconn

import (
	"crypto/tls"
	"io"
	"io/fs"
	"path/filepath"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/diag"
)

func TestASocketThatMayNotBeOpened(t *testing.T) { // root, which tests may be, may open any
	require.ErrorContains(t, explainSocketError(fs.ErrPermission), "unixsocketperm")
}

func TestTLSIsNotDoubtedOnceTheServerHasAnswered(t *testing.T) {
	for _, config := range []*tls.Config{nil, {}} {
		var shared Shared
		advice := func(addr string) []error {
			d := New(&redis.Options{Addr: addr, TLSConfig: config}).Sharing(&shared)
			return []error{d.explainSilence(io.EOF), d.explainHangUp(t.Context(), time.Second, io.EOF), d.explainHandshake(io.EOF)}
		}
		New(&redis.Options{Addr: "127.0.0.1:1"}).Sharing(&shared).noteAnswer()

		for _, err := range advice("127.0.0.1:1") {
			_, do := diag.Advice(err, "")
			require.NotContains(t, do, "TLS")
		}
		for _, err := range advice("127.0.0.1:2") {
			_, do := diag.Advice(err, "")
			require.Contains(t, do, "TLS")
		}
	}
}

func TestHangUp_NamesAProxyThatParsesCommands(t *testing.T) {
	for _, opt := range []*redis.Options{
		{Addr: "127.0.0.1:1"},
		{Addr: "127.0.0.1:1", TLSConfig: new(tls.Config)},
		{Network: "unix", Addr: filepath.Join(t.TempDir(), "proxy.sock")},
	} {
		err := diag.Explain(New(opt).explainHangUp(t.Context(), time.Second, io.EOF))

		_, do := diag.Advice(err, "")
		require.Contains(t, do, diag.ProxyAdvice)
		require.NotErrorIs(t, err, diag.ErrConfig, "a server that is down may come back")
	}
}
