package config

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"strings"
	"unicode"
)

// This file has the rule for the TCP address of a server, an endpoint, a sentinel or a member of a Cluster, be it in
// go-redis options or in a URL.

// The ports of an address that has none.
const (
	ServerPort   = "6379"
	SentinelPort = "26379"
)

// ErrNoHost is the error of a URL without a host, and of go-redis options that have neither a host nor a port.
var ErrNoHost = errors.New("has no host; write host:port. A variable may not be set, and this machine is called localhost")

// HostPort returns addr as host:port. addr may lack the port, which is then defaultPort, or the host, which means this
// machine, but not both. An address that has a port is returned as it is, since node names are stored and hashed. The
// errors omit addr.
func HostPort(addr, defaultPort string) (string, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		// addr has no port. A second try removes the brackets of an IPv6 address. If that fails too, addr may be an
		// IPv6 address without brackets.
		host, _, err = net.SplitHostPort(addr + ":")
		if err != nil {
			host = addr
		}
	}

	if host == "" && port == "" {
		return "", ErrNoHost
	}
	// A port may be a service's name, so it may have the same characters as a host.
	if err := cmp.Or(checkHost(host), checkHost(port)); err != nil {
		return "", err
	}

	if port != "" {
		return addr, nil
	}
	return net.JoinHostPort(host, defaultPort), nil
}

// Seeds applies HostPort to the sentinels or the members of a Cluster in go-redis options. A list works while some of its
// addresses cannot be dialled, so a malformed port is left to the dial, as is any host if the options have a Dialer.
func Seeds(addrs []string, defaultPort string, hasDialer bool) ([]string, error) {
	seeds := make([]string, len(addrs))
	for i, addr := range addrs {
		host, port, _ := net.SplitHostPort(addr)
		if isHostUsable := hasDialer || checkHost(host) == nil; isHostUsable && port != "" {
			seeds[i] = addr
			continue
		}

		var err error
		seeds[i], err = HostPort(addr, defaultPort)
		if err != nil {
			return nil, err
		}
	}
	return seeds, nil
}

// WithHost returns a result of HostPort with "localhost" in place of a missing host.
func WithHost(addr string) string {
	if strings.HasPrefix(addr, ":") {
		return "localhost" + addr
	}
	return addr
}

// checkHost returns an error if host cannot be a host name or an IP address. This keeps such text from being printed as
// a host: it may be a password, from a list split in the wrong place or from another library's connection string.
func checkHost(host string) error {
	if strings.Contains(host, "=") {
		return errors.New("looks like a part of a connection string for another library; write rediss://:KEY@host:port, " +
			"with characters like / ? # % @ percent-encoded in the key")
	}

	if strings.Contains(host, ":") { // an IPv6 address is the only host with colons
		if net.ParseIP(withoutZone(host)) == nil {
			return errNotURL
		}
		return nil
	}

	for _, r := range host {
		if !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("._-", r) {
			return fmt.Errorf("has %q in the host's name, where only letters, digits, dots and dashes are allowed", r)
		}
	}
	return nil
}

// withoutZone returns an IPv6 address without its %zone suffix.
func withoutZone(host string) string {
	host, _, _ = strings.Cut(host, "%")
	return host
}
