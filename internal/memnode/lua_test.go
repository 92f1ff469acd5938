package memnode

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/backend"
)

func evalSource(source string) (backend.Value, error) {
	m := takeMachine(client{Node: New("n", nil)})
	defer m.putBack()
	return m.eval(func() program { return compile("test.lua", source) }, []string{"1", "k", "a"})
}

func TestAResultIsConvertedAsInRedis(t *testing.T) {
	got, err := evalSource("return {KEYS[1], ARGV[1], 1.9, true, false, redis.call('GET', 'k'), redis.call('TYPE', 'k'), {}, nil, 'cut off'}")
	require.NoError(t, err)
	require.Equal(t, "*8\r\n$1\r\nk\r\n$1\r\na\r\n:1\r\n:1\r\n$-1\r\n$-1\r\n+none\r\n*0\r\n", string(appendValue(nil, got)))
}

// What Redis forbids, and a command or an option that the node lacks, is an error and not ignored.
func TestTheInterpreterRejectsBadInput(t *testing.T) {
	for source, want := range map[string]string{
		"x = 1":                                           "global variable 'x'",
		"return os.time()":                                "global variable 'os'",
		"return (":                                        "test.lua",
		"redis.call('HSET', 'k', 'f', 1)":                 "unknown command 'HSET'",
		"redis.call('GET', false)":                        "string expected",
		"redis.call('CLIENT', 'id')":                      string(errNotInScripts),
		"redis.call('GET')":                               string(errOption),
		"redis.call('SET', 'k', 'v', 'EX', 1)":            string(errOption),
		"redis.call('ZRANGE', 'k', 0, 1, 'REV')":          string(errOption),
		"redis.call('ZADD', 'k', 'NX', 1, 'a')":           string(errOption),
		"redis.call('PEXPIRE', 'k', 1.5)":                 string(errNoInteger),
		"return redis.pcall('SET', 'k', 'v', 'PX', 1e17)": string(errNoInteger),
	} {
		_, err := evalSource(source)
		require.ErrorContains(t, err, want, source)
	}
}
