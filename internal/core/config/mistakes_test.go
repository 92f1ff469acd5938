package config_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/config"
)

// Every password here contains SEC or RET, on both sides of its special character.
func TestAMistakenAddressIsToldWhatToWrite(t *testing.T) {
	for says, lists := range map[string][]string{
		"command line of redis-cli": {
			"redis-cli -h h -p 1 -a SECRET --tls", "redis-cli -u redis://:SECRET@h", "valkey-cli --tls -u redis://SECRET@h:1", "redis-cli -h h -a SEC,RET --tls",
			"redis-cli -a SEC@RET", "-h h -a SECRET", "$ redis-cli -h h \\\n  -a SECRET", "REDISCLI_AUTH=SECRET redis-cli -h h", "h:1 -a SEC@RET", "redis://:SECRET@h --tls",
		},
		"connection string": {
			"h:6380,password=SECRET=,ssl=True,abortConnect=False", "h:6380,password=SEC@RET,ssl=True", "h:6380,ssl=True,password=SEC@RET!", "h,password=SEC,RET!", "h:1, Password = SEC/RET",
			"rediss://h:6380,password=SEC/A@RET", "h:1,ssl=true", "host=h;password=SECRET",
		},
		"more than a number or a word": {
			"redis://h?protocol=3,g,f", "redis://h?protocol=3 redis://g", "redis://h?protocol=3,u:SECRET@g", "redis://h?family=0?ssl=true", "redis://h?family=0/2",
			"redis+cluster://h?timeout=5,ssl=True", "redis://h?pool_size=5%26db%3D2",
		},
		"quotes around it": {`"redis://:SECRET@h"`, `'h:1,g:2'`, ` "h:1" `},
		"in its password": {
			"redis://:SEC/RET@h", "redis://u:12/RET@h", "redis://u:SEC#RET@h", "redis://u:12?RET@h", "redis://:SEC%RET@h", "redis://:SEC%@h", "redis://:SEC RET@h",
			"redis://:S@SEC/RET@h", "u:SEC/RET@h:1", "redis+sentinel://:SEC/RET@h/m", "redis+cluster://:SEC#RET@h",
		},
		"unix://user:password@/path/to/socket?db=1": {
			"redis:///run/redis.sock", "redis:///run/redis.sock/", "redis:///run/redis.sock/1", "redis:///run/redis.sock?db=1", "redis:///run/redis",
			"redis://u:SECRET@/run/redis.sock", "redis://SECRET@/run/redis/1", "rediss:///run/redis.sock", "valkey:///run/valkey.sock",
			"redis+endpoint:///run/redis.sock", "redis://localhost/run/redis.sock", "redis:/run/redis.sock",
		},
		"has no host":               {"redis:///1", "redis:///1/?protocol=3", "redis+sentinel:///m"},
		"not a non-negative number": {"redis://h/one", "redis://h.sock/one", "unix:///run/redis.sock?db=one", "redis+sentinel://h/m/1?db=one"},
		"write /name or /name/1": {
			"redis+sentinel://h/m/SECRET", "redis+sentinel://h/m/1/2", "redis+sentinel://h/m//1", "redis+sentinel://h/m/-1", "redis+sentinel://h/m%2f1",
		},
		"another in the parameter db": {"redis+sentinel://h/m/1?db=2", "redis+sentinel://h/m/0?db=1", "rediss+sentinel://:SECRET@h,g/m/1?db=0"},
		"REST API":                    {"https://h", "https://:SECRET@h/"},
		"unix:///path":                {"/run/redis.sock", "unix://run/redis.sock"},
		"redis:// (for tcp://)":       {"tcp://h:1", "tls://:SEC/RET@h:1", "redis-sentinel://SECRET@h,g/0#m"},
		"IPv6 address in brackets":    {"redis://::1"},
		"skip_verify=true":            {"rediss://:SECRET@h?ssl_cert_reqs=none"},
		"begin the address with redi": {"redis://h?ssl=true", "redis+cluster://h?tls=true"},
		"before the host":             {"redis://h?password=SEC@RET"},
		"ca_file, cert_file":          {"rediss://h?ssl_ca_certs=ca.pem"},
		"has an empty db=":            {"redis+cluster://h?db=", "redis+cluster://h/1?db", "redis+sentinel://h/m?db=", "unix:///a.sock?db=", "rediss://h?db="},
		"database is written as /1":   {"redis://h?db=1", "redis://h?node_timeout=1s"},
		"unknown parameter":           {"redis+sentinel://h/m?sentinel_password=SEC@RET&what=1"},
	} {
		for _, list := range lists {
			for _, passwords := range []config.Passwords{{}, {Node: "SECRET"}} {
				_, err := redlock.ParseNodes(passwords.URLs(list)...)
				require.ErrorIs(t, err, redlock.ErrConfig, list)
				require.NotRegexp(t, `SEC|RET`, err.Error(), list)
				if passwords.Node == "" || !strings.Contains(list, "@") {
					require.ErrorContains(t, err, says, list)
				}
			}
		}
	}
}

// Each form in which a hosting platform may show an address is read as one node, with the right server, credentials,
// database and TLS.
func TestAddressesThatPlatformsShow(t *testing.T) {
	type server struct {
		addr, user, password string
		db                   int
		tls                  bool
	}

	for list, want := range map[string]server{
		"h":                               {addr: "h:6379"},
		" h:1 \n":                         {addr: "h:1"},
		"::1":                             {addr: "[::1]:6379"},
		"[::1]:1":                         {addr: "[::1]:1"},
		"redis://h/":                      {addr: "h:6379"},
		"redis://h/2/":                    {addr: "h:6379", db: 2},
		"unix://u:p@/path/to/socket?db=1": {addr: "/path/to/socket", user: "u", password: "p", db: 1},
		"valkey://h/0":                    {addr: "h:6379"},
		"valkeys://:p@h:1":                {addr: "h:1", password: "p", tls: true},
		"redis://default:p@h":             {addr: "h:6379", user: "default", password: "p"},
		"redis://u@h":                     {addr: "h:6379", user: "u"},
		"redis://:a@b:c,d+e=@h":           {addr: "h:6379", password: "a@b:c,d+e="},
		"u:p,a=b@h":                       {addr: "h:6379", user: "u", password: "p,a=b"},
		"redis://:%2F%23%25@h":            {addr: "h:6379", password: "/#%"},
		"unix:///a -b c.sock":             {addr: "/a -b c.sock"},
		"redis://h?family=6":              {addr: "h:6379"},
		"rediss://h/1?protocol=3&dial_timeout=3s&pool_size=9": {addr: "h:6379", db: 1, tls: true},
	} {
		urls := config.Split(list)
		require.Len(t, urls, 1, list)
		a, err := config.Parse(urls[0])
		require.NoError(t, err, list)
		o := a.Server
		require.Equal(t, want, server{o.Addr, o.Username, o.Password, o.DB, o.TLSConfig != nil}, list)
	}

	a, err := config.Parse("sentinel://h/m/?protocol=3")
	require.NoError(t, err)
	require.Equal(t, "m", a.Group.MasterName)
}

func TestParse_ReadsAGroupsDatabaseFromItsPath(t *testing.T) {
	type group struct {
		master, password string
		db               int
	}

	for list, want := range map[string]group{
		"redis+sentinel://h/m/1":                            {master: "m", db: 1},
		"redis+sentinel://h:1,g:2/m/12/":                    {master: "m", db: 12},
		"redis+sentinel://h/m/0":                            {master: "m"},
		"redis+sentinel://h/m/1?db=1":                       {master: "m", db: 1},
		"rediss+sentinel://u:a%2Fb@h,g/m/1?server_name=x":   {master: "m", password: "a/b", db: 1},
		"valkey+sentinel://:p@h/m/1?sentinel_password=a%2F": {master: "m", password: "p", db: 1},

		// A number alone is the master's name.
		"redis+sentinel://h/1":      {master: "1"},
		"redis+sentinel://h//1":     {master: "1"},
		"redis+sentinel://h/1?db=2": {master: "1", db: 2},
	} {
		urls := config.Split(list + ",other:6379")
		require.Len(t, urls, 2, list)

		a, err := config.Parse(urls[0])
		require.NoError(t, err, list)
		require.Equal(t, want, group{a.Group.MasterName, a.Group.Password, a.Group.DB}, list)
	}
}

// Credentials and a socket's path may contain what marks another program's form.
func TestParse_AcceptsAddressesThatResembleForeignFormats(t *testing.T) {
	const password = "a,password=b;c=d"
	for list, nodes := range map[string]int{
		"h": 1, "[::1]:1,g": 2, "redis+sentinel://h,g/m": 1, "redis://password=u@h/1": 1, "u:" + password + "@h:1": 1,
		"h:1, redis://:" + password + "@g": 2, "rediss://:" + password + "@h,redis+endpoint://g": 2, "h:1,unix:///a -b c.sock": 2,
	} {
		urls := config.Passwords{Node: password}.URLs(list)
		require.Len(t, urls, nodes, list)
		for _, url := range urls {
			a, err := config.Parse(url)
			require.NoError(t, err, list)
			if a.Server != nil {
				require.Equal(t, password, a.Server.Password, list)
			}
		}
	}
}

func TestAPasswordInAForeignFormIsDetected(t *testing.T) {
	for text, want := range map[string]bool{
		"redis-cli -h h -a p": true, "redis-cli -u redis://p@h": true, "h:1,password=p,ssl=True": true, "redis://h -a p": true,
		"redis-cli -h h": false, "ls -a x": false,
	} {
		require.Equal(t, want, config.HasPassword(text), text)
	}
}

// If REDLOCK_NODES is empty and another variable has a Redis URL, the hint names that variable, and the error does not
// show its password.
func TestAnotherVariableWithAURLIsNamed(t *testing.T) {
	const url = "rediss://:SECRET@h"
	require.Contains(t, config.Variables{"A": url, "REDIS_URL": url}.NoNodesHint(), `REDLOCK_NODES="$REDIS_URL"`)
	require.Contains(t, config.Variables{"DATABASE_URL": "postgres://h", "KV_URL": url}.NoNodesHint(), `REDLOCK_NODES="$KV_URL"`)
	require.Empty(t, config.Variables{"REDLOCK_FROM": url, "REDIS_URL": ""}.NoNodesHint())
	require.Empty(t, config.Variables{"REDIS_URL": url, config.Kept: "credentials"}.NoNodesHint(), "the nodes may be others")

	t.Setenv("REDLOCK_NODES", "")
	t.Setenv("REDIS_URL", url)
	_, err := redlock.FromEnv()
	require.ErrorContains(t, err, "REDIS_URL is not read")
	require.NotContains(t, err.Error(), "SECRET")
}
