package testbed

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAProgramGetsTheProxysAddressWithTheUsersSettings(t *testing.T) {
	for url, want := range map[string]string{
		"redis1":                           "127.0.0.1:9",
		"unix:///run/redis.sock?db=2":      "redis://127.0.0.1:9/2",
		"redis://app:p%2Fw@redis1":         "redis://app:p%2Fw@127.0.0.1:9",
		"rediss+endpoint://redis1:6380":    "rediss+endpoint://127.0.0.1:9?server_name=redis1",
		"rediss://redis1?skip_verify=true": "rediss://127.0.0.1:9?server_name=redis1&skip_verify=true",
		"redis+sentinel://s1,s2/m":         "redis+sentinel://s1,s2/m",
	} {
		got, err := Route{URL: url, Proxies: map[string]string{"server": "127.0.0.1:9"}}.ForProgram()
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
}
