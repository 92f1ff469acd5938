package lock_test

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/testing/locktest"
)

func ExampleFromEnv() {
	os.Setenv("REDLOCK_NODES", "redis1:6379,redis2:6379,redis3:6379") // a deployment does that
	defer os.Unsetenv("REDLOCK_NODES")

	locker, err := redlock.FromEnv(redlock.WithLabel("shop"))
	if err != nil {
		panic(err)
	}
	fmt.Println(locker.Close())
	// Output: <nil>
}

// setenv sets variables until the test ends, and unsets those that it does not name.
func setenv(t *testing.T, vars map[string]string) {
	t.Helper()
	for _, name := range []string{"NODES", "PASSWORD", "PASSWORD_FILE", "SENTINEL_PASSWORD", "SENTINEL_PASSWORD_FILE", "PREFIX", "TTL", "MAX_TTL", "NODE_TIMEOUT", "LIST_VERSION", "CACHE_MODE", "BEST_EFFORT", "UNSAFE_TEST_MODE", "KEPT"} {
		t.Setenv("REDLOCK_"+name, "") // restores it after the test
		require.NoError(t, os.Unsetenv("REDLOCK_"+name))
	}
	for name, value := range vars {
		t.Setenv(name, value)
	}
}

// A service locks as the command does that has the same variables.
func TestFromEnv_ReadsAllVariables_OnRedis(t *testing.T) {
	server := startServers(t, 1)[0]
	client := redis.NewClient(&redis.Options{Addr: server.Addr(), Password: "pass,word", DB: 1})
	defer client.Close()
	require.NoError(t, server.admin.ConfigSet(t.Context(), "requirepass", "pass,word").Err())
	file := filepath.Join(t.TempDir(), "password")
	require.NoError(t, os.WriteFile(file, []byte("pass,word\n"), 0o600))
	setenv(t, map[string]string{
		"REDLOCK_NODES": `"` + server.Addr() + `/1"` + "\r", "REDLOCK_PASSWORD_FILE": file, "REDLOCK_PREFIX": "shop:",
		"REDLOCK_MAX_TTL": "1m", "REDLOCK_TTL": "40s", "REDLOCK_NODE_TIMEOUT": "0s", "REDLOCK_LIST_VERSION": "0", "REDLOCK_BEST_EFFORT": "no",
	})

	l, err := redlock.FromEnv()
	require.NoError(t, err)
	defer l.Close()

	require.NoError(t, l.InitForce(t.Context()))
	lease := acquire(t, l, "job")
	left := client.PTTL(t.Context(), "shop:job").Val()
	require.Greater(t, left, 30*time.Second)
	require.LessOrEqual(t, left, 40*time.Second)
	require.NoError(t, lease.Release(t.Context()))

	other, err := redlock.FromEnv(redlock.WithKeyPrefix("other:"), redlock.WithTTL(5*time.Second))
	require.NoError(t, err)
	defer other.Close()
	require.NoError(t, other.InitForce(t.Context()))
	lease = acquire(t, other, "job")
	require.LessOrEqual(t, client.PTTL(t.Context(), "other:job").Val(), 5*time.Second, "what the program says comes first")
	require.NoError(t, lease.Release(t.Context()))
}

// The variable may have leaked, so it is never silent.
func TestFromEnv_WarnsOfTheTestMode_OnRedis(t *testing.T) {
	server := startServers(t, 1)[0]
	try := func(mode string) (string, error) {
		setenv(t, map[string]string{"REDLOCK_NODES": server.Addr(), "REDLOCK_NODE_TIMEOUT": "2s", "REDLOCK_UNSAFE_TEST_MODE": mode})
		var log bytes.Buffer
		l, err := redlock.FromEnv(logTo(&log))
		if err != nil {
			return "", err
		}
		_, err = l.TryAcquire(t.Context(), mode)
		require.NoError(t, l.Close())
		return log.String(), err
	}

	log, err := try("true")
	require.NoError(t, err)
	require.Contains(t, log, "unsafe test mode is on")

	log, err = try("false")
	require.ErrorIs(t, err, redlock.ErrQuarantined)
	require.NotContains(t, log, "unsafe test mode is on")

	require.ErrorContains(t, errOf(try("maybe")), `REDLOCK_UNSAFE_TEST_MODE: "maybe"`)
}

func TestFromEnv_RefusesBadVariables(t *testing.T) {
	for name, c := range map[string]struct {
		vars  map[string]string
		words []string
	}{
		"none":                {nil, []string{"REDLOCK_NODES", "redis1:6379"}},
		"a misspelt name":     {map[string]string{"REDLOCK_NODES": "h", "REDLOCK_PERFIX": "shop:"}, []string{"REDLOCK_PERFIX", "REDLOCK_PREFIX"}},
		"only commas":         {map[string]string{"REDLOCK_NODES": ",,"}, []string{"REDLOCK_NODES"}},
		"kept by redlock run": {map[string]string{"REDLOCK_KEPT": "credentials"}, []string{"REDLOCK_NODES", "the outer redlock does not pass passwords"}},
		"an address":          {map[string]string{"REDLOCK_NODES": "redis://u:S3CRET@h:x"}, []string{"REDLOCK_NODES"}},
		"no UTF-8":            {map[string]string{"REDLOCK_NODES": "redis://u:S3CRET\xff@h"}, []string{"REDLOCK_NODES", "UTF-8"}},
		"a file":              {map[string]string{"REDLOCK_NODES": "h", "REDLOCK_PASSWORD_FILE": "/no/such"}, []string{"REDLOCK_PASSWORD_FILE", "cannot be read"}},
		"several at once": {map[string]string{"REDLOCK_TTL": "10", "REDLOCK_LIST_VERSION": "one", "REDLOCK_BEST_EFFORT": "maybe"},
			[]string{"REDLOCK_NODES", `REDLOCK_TTL: "10" is not a duration`, `REDLOCK_LIST_VERSION: "one"`, `REDLOCK_BEST_EFFORT: "maybe"`}},
		"a prefix in quotes": {map[string]string{"REDLOCK_NODES": "h", "REDLOCK_PREFIX": `"a:"`}, []string{"REDLOCK_PREFIX", "WithKeyPrefix"}},
		"an empty prefix":    {map[string]string{"REDLOCK_NODES": "h", "REDLOCK_PREFIX": ""}, []string{"REDLOCK_PREFIX", "unset the variable", `WithKeyPrefix("")`}},
		"a TTL of 11 years":  {map[string]string{"REDLOCK_NODES": "h", "REDLOCK_TTL": "96360h"}, []string{"TTL"}},
	} {
		t.Run(name, func(t *testing.T) {
			setenv(t, c.vars)
			_, err := redlock.FromEnv()
			requireConfig(t, err, c.words...)
			require.NotContains(t, err.Error(), "S3CRET")
		})
	}
}

func TestFromEnv_LetsWithKeyPrefixOverrideARefusedVariable(t *testing.T) {
	setenv(t, map[string]string{"REDLOCK_NODES": "h", "REDLOCK_PREFIX": "a: # why"})
	requireConfig(t, errOf(redlock.FromEnv(redlock.WithLabel("shop"), nil)), "a comment", `WithKeyPrefix("a: # why")`)
	for _, prefix := range []string{"a: # why", "lock:", ""} {
		l, err := redlock.FromEnv(redlock.WithKeyPrefix(prefix))
		require.NoError(t, err, "prefix %q", prefix)
		require.NoError(t, l.Close())
	}
}

// A password is sent as it is. If the server refuses it, the error names what a file may have added.
func TestFromEnv_NamesWhatAFileAddedToAPassword_OnRedis(t *testing.T) {
	server := startServers(t, 1)[0]
	admin := redis.NewClient(&redis.Options{Addr: server.Addr(), PoolSize: 1})
	defer admin.Close()
	file := filepath.Join(t.TempDir(), "password")
	// inspect returns the node's error for a Locker with that variable. The file changes to rotated after FromEnv.
	inspect := func(variable, value, serverWants, rotated string) error {
		require.NoError(t, admin.ConfigSet(t.Context(), "requirepass", serverWants).Err())
		setenv(t, map[string]string{"REDLOCK_NODES": server.Addr(), "REDLOCK_NODE_TIMEOUT": "5s", variable: value})
		require.NoError(t, os.WriteFile(file, []byte("old"), 0o600))
		l, err := redlock.FromEnv(locktest.NoLog)
		require.NoError(t, err)
		defer l.Close()
		require.NoError(t, os.WriteFile(file, []byte(rotated), 0o600))
		status, _ := l.Inspect(t.Context(), "x")
		return status.Nodes[0].Err
	}

	for password, has := range map[string]string{
		"S3CRET\n": "a line break", "S3CRET\r": "a line break", `"S3CRET"`: "quotes", "'S3CRET'": "quotes", "S3CRET\t": "leading or trailing white space", "\ufeffS3CRET": "a byte order mark",
	} {
		err := inspect("REDLOCK_PASSWORD", password, "S3CRET", "")
		require.ErrorIs(t, err, redlock.ErrConfig, "password %q", password)
		require.ErrorContains(t, err, "the password has "+has)
		require.NotContains(t, err.Error(), "S3CRET")
		require.NoError(t, inspect("REDLOCK_PASSWORD", password, password, ""), "password %q", password)
	}

	require.ErrorContains(t, inspect("REDLOCK_PASSWORD_FILE", file, "S3CRET", "'S3CRET'\n"), "the password has quotes")
	require.NotContains(t, inspect("REDLOCK_PASSWORD", "wrong", "S3CRET", "").Error(), "the password has")
}
