package config_test

import (
	"cmp"
	"crypto/tls"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/config"
	"github.com/redlock-go/redlock/internal/core/redisconn"
)

// destination is what options say about the server, the database and the login. A password is the one that is sent.
type destination struct {
	Addrs, MasterName              string
	DB                             int
	User, Password                 string
	SentinelUser, SentinelPassword string
	TLS, SkipsVerify               bool
}

func destinationOf(t *testing.T, opt redis.Options, addrs ...string) destination {
	user, password, err := redisconn.Credentials(t.Context(), &opt)
	require.NoError(t, err)
	return destination{
		Addrs: opt.Addr + strings.Join(addrs, ","), DB: opt.DB, User: user, Password: password,
		TLS: opt.TLSConfig != nil, SkipsVerify: cmp.Or(opt.TLSConfig, new(tls.Config)).InsecureSkipVerify,
	}
}

func destinationOfAddress(t *testing.T, a config.Address) destination {
	switch {
	case a.Cluster != nil:
		return destinationOf(t, redisconn.ServerOptions(a.Cluster), a.Cluster.Addrs...)
	case a.Group != nil:
		d := destinationOf(t, redisconn.ServerOptions(a.Group), a.Group.SentinelAddrs...)
		d.MasterName = a.Group.MasterName
		d.SentinelUser, d.SentinelPassword = a.Group.SentinelUsername, redisconn.SentinelPassword(a.Group)
		return d
	}
	return destinationOf(t, *a.Server)
}

// The parsers of go-redis, with their results in the form of ours.
func parseServerURL(url string) (a config.Address, err error) {
	a.Server, err = redis.ParseURL(url)
	return a, err
}

func parseClusterURL(url string) (a config.Address, err error) {
	a.Cluster, err = redis.ParseClusterURL(url)
	return a, err
}

func parseFailoverURL(url string) (a config.Address, err error) {
	a.Group, err = redis.ParseFailoverURL(url)
	return a, err
}

// wordsOfGoRedis returns each word that go-redis' source has in quotes. The names of its parameters are among them.
func wordsOfGoRedis(t *testing.T) []string {
	entry := reflect.ValueOf(redis.ParseURL).Pointer()
	source, _ := runtime.FuncForPC(entry).FileLine(entry)
	files, err := filepath.Glob(filepath.Join(filepath.Dir(source), "*.go"))
	require.NoError(t, err)

	quoted := regexp.MustCompile(`"(\w+)"`)
	words := make(map[string]bool)
	for _, file := range slices.DeleteFunc(files, func(file string) bool { return strings.HasSuffix(file, "_test.go") }) {
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		for _, m := range quoted.FindAllSubmatch(text, -1) {
			words[string(m[1])] = true
		}
	}
	return slices.Sorted(maps.Keys(words))
}

// paramValues are tried for each parameter, which takes those of its type. Those that may be a password contain SEC or RET.
var paramValues = []string{"", "true", "false", "1", "0", "2", "-1", "%2B3", "1.5s", "1m30s", "5%C2%B5s", "h2:7002", "SEC/RET@x(v1)=", "SEC%2CRET%20%3F"}

// Of the parameters that go-redis accepts, one that leaves the destination as it is changes nothing here either. Any other
// is obeyed, or refused without its value.
func TestParams_OfGoRedisAreIgnoredOnlyIfTheyTune(t *testing.T) {
	words := wordsOfGoRedis(t)
	for _, c := range []struct {
		parse        func(string) (config.Address, error)
		theirs, ours string // the same deployment, up to a further parameter
	}{
		{parseServerURL, "redis://u@h:7001/3?", "redis://u@h:7001/3?"},
		{parseServerURL, "rediss://u:SECRET@h:7001?", "rediss://u:SECRET@h:7001?"},
		{parseServerURL, "rediss://u@h:7001//3/?", "rediss+endpoint://u@h:7001//3/?"},
		{parseServerURL, "unix://u@/redis.sock?", "unix://u@/redis.sock?"},
		{parseClusterURL, "redis://u@h:7001?", "redis+cluster://u@h:7001?"},
		{parseClusterURL, "rediss://u:SECRET@h:7001?", "rediss+cluster://u:SECRET@h:7001?"},
		{parseClusterURL, "redis://u@h:7001?", "redis://u@h:7001?"}, // the first connection says that this is a Cluster
		{parseFailoverURL, "redis://s@h:7001?master_name=m&username=u&", "redis+sentinel://u@h:7001/m?sentinel_username=s&"},
		{parseFailoverURL, "rediss://h:7001?master_name=m&password=SECRET&", "rediss+sentinel://:SECRET@h:7001/m?"},
	} {
		t.Run(c.ours, func(t *testing.T) {
			plain, err := c.parse(c.theirs)
			require.NoError(t, err)

			played := make(map[string]bool)
			for _, name := range words {
				for _, value := range paramValues {
					param := name + "=" + value
					theirs, err := c.parse(c.theirs + param)
					if err != nil {
						continue
					}
					played[name] = true
					want := destinationOfAddress(t, theirs)

					ours, err := config.Parse(c.ours + param)
					if err == nil {
						require.Equal(t, want, destinationOfAddress(t, ours), param)
						continue
					}
					require.True(t, mayChoose(t, c.parse, c.theirs+name, destinationOfAddress(t, plain)), "%s only tunes, but: %v", param, err)
					_, err = redlock.ParseNodes(config.Split(c.ours + param)...)
					require.NotRegexp(t, "SEC|RET", err.Error())
				}
			}

			require.Greater(t, len(played), 15, "go-redis' parameters were not found")
		})
	}
}

// mayChoose reports whether some value of the parameter at the end of url leads elsewhere than plain.
func mayChoose(t *testing.T, parse func(string) (config.Address, error), url string, plain destination) bool {
	return slices.ContainsFunc(paramValues, func(value string) bool {
		a, err := parse(url + "=" + value)
		return err == nil && destinationOfAddress(t, a) != plain
	})
}

func TestParams_ThatAreIgnoredMayRepeat(t *testing.T) {
	_, err := config.Parse("redis://h?pool_size=1&pool_size=2&client_name=a&client_name=b")
	require.NoError(t, err)
}

func TestParams_ANameHidesNoFurtherPartOfTheAddress(t *testing.T) {
	for _, url := range []string{"redis://h?client_name=a,g,f", "redis://h?client_name=a redis://g", "redis://h?identity_suffix=a?ssl=true", "redis://h?client_name=a|redis://g"} {
		_, err := config.Parse(url)
		require.ErrorContains(t, err, "percent-encode it if it belongs to the name", url)
	}
}

func TestParams_APasswordWithACommaIsNotSplit(t *testing.T) {
	_, err := redlock.ParseNodes(config.Split("redis://h?master_name=m&password=SEC,RET:99999")...)
	require.ErrorContains(t, err, "master_name")
	require.NotRegexp(t, "SEC|RET", err.Error())
}

// The error shows go-redis' URL and ours. They must lead to the same place, although the two passwords swap positions.
func TestParams_AdviceForGoRedisSentinelURLIsRight(t *testing.T) {
	_, err := config.Parse("redis://:SECRET@h:26379/2?addr=g:26379&master_name=m&password=SECRET")
	require.Error(t, err)
	advice := strings.NewReplacer("PORT", "26379", "/DB", "/2", "=DB", "=2").Replace(err.Error())
	urls := regexp.MustCompile(`redis\S*://\S*\w`).FindAllString(advice, -1)
	require.Len(t, urls, 2)

	theirs, err := parseFailoverURL(urls[0])
	require.NoError(t, err)
	ours, err := config.Parse(urls[1])
	require.NoError(t, err)

	require.Equal(t, destinationOfAddress(t, theirs), destinationOfAddress(t, ours))
}

func TestParams_AuthEmptyPasswordYieldsToAPassword(t *testing.T) {
	file := filepath.Join(t.TempDir(), "password")
	require.NoError(t, os.WriteFile(file, nil, 0o600))
	a, err := config.Parse("redis://u@h?auth_empty_password=true&password_file=" + file)
	require.NoError(t, err)
	require.NotEmpty(t, destinationOfAddress(t, a).Password, "an empty file logs in")

	require.NoError(t, os.WriteFile(file, []byte("p"), 0o600))
	require.Equal(t, "p", destinationOfAddress(t, a).Password)
}

// The command warns of an address with a password, and hides it from its child.
func TestParams_AuthEmptyPasswordIsNoPassword(t *testing.T) {
	for text, want := range map[string]bool{
		"redis://u@h?auth_empty_password=true":                                           false,
		"redis://u@h?auth_empty_password=1,g:1":                                          false,
		"redis+sentinel://u@h/m?sentinel_auth_empty_password=true&auth_empty_password=0": false,
		"redis+sentinel://u@h/m?auth_empty_password=true&sentinel_password=p":            true,
		"redis://u@h?auth_empty_password=truest":                                         true,
		"redis://u@h?password=auth_empty_password=1":                                     true,
	} {
		require.Equal(t, want, config.HasPassword(text), text)
	}
}
