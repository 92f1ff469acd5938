package config

import (
	"cmp"
	"crypto/tls"
	"errors"
	"net"
	"net/netip"
	"net/url"
	"strconv"
	"strings"

	"github.com/redis/go-redis/v9"
)

// Address is a parsed URL. Exactly one of Server, Group and Cluster is set.
type Address struct {
	Server *redis.Options
	Moves  bool // Server is an endpoint: after a failover it leads to the promoted replica

	Group       *redis.FailoverOptions
	OwnTLS      bool        // the sentinels use SentinelTLS instead of the masters' TLS settings
	SentinelTLS *tls.Config // used if OwnTLS is set; nil then means no TLS
	// SentinelCredentials reads the sentinels' password from its file. It is nil if there is no such file.
	SentinelCredentials func() (username, password string)

	Cluster *redis.ClusterOptions
	Votes   int
}

// Parse parses a URL or host:port. Its errors state the broken rule but omit the address, since any part of a malformed
// address may be a password.
func Parse(s string) (a Address, err error) {
	if advice := foreignAdvice(s); advice != "" {
		return a, errors.New(advice)
	}

	switch kind, secure := kindOf(s); kind {
	case kindCluster:
		a.Cluster, a.Votes, err = parseCluster(s, secure)
	case kindSentinel:
		err = a.parseSentinel(s, secure)
	case kindEndpoint:
		scheme := "redis://"
		if secure {
			scheme = "rediss://"
		}
		_, rest := splitScheme(s)
		a.Moves = true
		a.Server, err = parseServer(scheme + rest)
	default:
		a.Server, err = parseServer(s)
	}

	if err != nil {
		err = likelyCause(s, err)
	}
	return a, err
}

// errNotURL replaces the errors of package url, which quote the input that they could not parse. That may be a
// password.
var errNotURL = errors.New("is not an address; write host:port or redis://user:password@host:port/db, " +
	"with an IPv6 address in brackets, and " + encodeAdvice)

var (
	errScheme = errors.New("has an unknown scheme; use redis:// (for tcp://), rediss:// (for tls://), unix://, redis+endpoint://, " +
		"redis+sentinel://HOST1,HOST2,HOST3/MASTER-NAME or redis+cluster://")
	errSocketForm = errors.New("a socket is written unix:///path/to/socket, with three slashes")
)

// errLineBreak replaces errNotURL if the address contains a line break, which is the likely cause.
var errLineBreak = errors.New("has a line break in it, perhaps from a password that was pasted from a file; remove it, or write %0A if it belongs there")

// serverSchemes are the schemes of a single server on TCP.
var serverSchemes = []string{"redis", "rediss", "valkey", "valkeys"}

// splitScheme returns the lower-case scheme of an address, or "" if it has none, and the rest. It also accepts
// "unix:/path", the form in node names, and puts a bare IPv6 address in brackets.
func splitScheme(s string) (scheme, rest string) {
	if before, after, ok := strings.Cut(s, "://"); ok {
		return strings.ToLower(before), after
	}
	if before, after, ok := strings.Cut(s, ":/"); ok && strings.EqualFold(before, "unix") {
		return "unix", "/" + after
	}
	if a, err := netip.ParseAddr(s); err == nil && a.Is6() {
		return "", "[" + s + "]"
	}
	return "", s
}

// parseServer parses the address of a single server. Its errors omit the address.
func parseServer(s string) (*redis.Options, error) {
	scheme, rest := splitScheme(s)
	secure := false
	switch scheme {
	case "", "redis", "valkey":
	case "rediss", "valkeys":
		secure = true
	case "unix":
		return parseUnix(rest)
	default:
		return nil, errScheme
	}

	// A fragment is refused, not ignored: an unescaped # in a password would cut off the rest of the address.
	u, err := url.Parse("redis://" + rest)
	if err != nil || u.Fragment != "" || u.Opaque != "" {
		return nil, errNotURL
	}

	opt := &redis.Options{Network: "tcp"}
	opt.Addr, err = urlHostPort(u, ServerPort)
	if err != nil {
		return nil, err
	}
	opt.DB, err = databaseNumber(pathOf(u))
	if err != nil {
		return nil, err
	}

	params, err := parseQuery(u)
	if err != nil {
		return nil, err
	}
	opt.Username, opt.Password = credentials(u)
	opt.CredentialsProvider, err = takeLogin(params, opt.Username, &opt.Password)
	if err != nil {
		return nil, err
	}

	if !secure {
		if len(params) > 0 {
			return nil, errors.New("has parameters, and only rediss:// (TLS) takes some besides password_file and auth_empty_password; the database is written as /1")
		}
		return opt, nil
	}
	opt.TLSConfig, err = parseTLS(u.Hostname(), params)
	return opt, err
}

// parseUnix parses the address of a Unix socket. rest is the text after "unix://".
func parseUnix(rest string) (*redis.Options, error) {
	u, err := url.Parse("unix://" + rest)
	if err != nil || u.Fragment != "" {
		return nil, errNotURL
	}
	// With only two slashes, the first directory of the path is taken for a host.
	if u.Host != "" || len(u.Path) < 2 {
		return nil, errSocketForm
	}

	opt := &redis.Options{Network: "unix", Addr: u.Path}
	params, err := parseQuery(u)
	if err != nil {
		return nil, err
	}
	opt.Username, opt.Password = credentials(u)
	opt.CredentialsProvider, err = takeLogin(params, opt.Username, &opt.Password)
	if err != nil {
		return nil, err
	}

	opt.DB, err = databaseNumber(params["db"])
	delete(params, "db")
	if len(params) > 0 {
		return nil, errors.New("has an unknown parameter; a socket takes db=1, password_file and auth_empty_password")
	}
	return opt, err
}

// pathOf returns the path of u, without the slashes around it.
func pathOf(u *url.URL) string { return strings.Trim(u.Path, "/") }

func credentials(u *url.URL) (username, password string) {
	password, _ = u.User.Password()
	return u.User.Username(), password
}

// urlHostPort returns the host:port to dial for u. Unlike go-redis, it refuses an empty host: a client whose variable
// is not set would lock on its own machine, beside the real holder.
func urlHostPort(u *url.URL, defaultPort string) (string, error) {
	host, port := u.Hostname(), u.Port()
	if host == "" {
		return "", ErrNoHost
	}
	if n, err := strconv.Atoi(cmp.Or(port, defaultPort)); err != nil || n < 1 || n > 65535 {
		return "", errors.New("has a port that is not in 1-65535")
	}

	return HostPort(net.JoinHostPort(host, port), defaultPort)
}

func databaseNumber(s string) (int, error) {
	if s == "" {
		return 0, nil
	}

	// 31 bits fit an int on every platform.
	n, err := strconv.ParseUint(s, 10, 31)
	if err != nil {
		return 0, errors.New("has a database that is not a non-negative number; write its number, as in /2")
	}
	return int(n), nil
}
