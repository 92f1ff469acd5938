package config

import (
	"errors"
	"net/url"
	"slices"
	"strings"
)

// This file parses the parts that the URLs of a Sentinel group and of a Cluster have in common. They list several
// hosts, which package url does not support.

// The kinds of address other than a plain server.
const (
	kindSentinel = "sentinel"
	kindCluster  = "cluster"
	kindEndpoint = "endpoint"
)

// Kind returns "sentinel", "cluster" or "endpoint" for an address of that kind, and "" for a plain server. Unlike
// [Parse], it reads no files.
func Kind(address string) string {
	kind, _ := kindOf(address)
	return kind
}

// kindOf returns the kind of an address, and whether it uses TLS. For a plain server it returns "" and false.
func kindOf(s string) (kind string, secure bool) {
	scheme, _ := splitScheme(s)
	transport, kind, ok := strings.Cut(scheme, "+")
	if !ok {
		transport = "redis"
		kind = scheme // also accept plain sentinel:// and cluster://
	}
	if kind != kindSentinel && kind != kindCluster && kind != kindEndpoint {
		return "", false
	}

	switch transport {
	case "redis", "valkey":
		return kind, false
	case "rediss", "valkeys":
		return kind, true
	}
	return "", false
}

// hostList is a parsed URL with several hosts.
type hostList struct {
	addrs  []string
	first  *url.URL // the URL with only its first host, for the credentials and the path
	params map[string]string
}

// parseHosts parses …://user:password@h1:7000,h2/path?name=value. port is the default port. Its errors omit the
// address.
func parseHosts(s, port string) (hostList, error) {
	_, rest := splitScheme(s)
	authority := rest
	tail := ""
	if i := strings.IndexAny(rest, "/?#"); i >= 0 {
		authority = rest[:i]
		tail = rest[i:]
	}

	user := ""
	hosts := authority
	if i := strings.LastIndexByte(authority, '@'); i >= 0 {
		user = authority[:i+1]
		hosts = authority[i+1:]
	}
	if strings.Count(user, "@") > 1 {
		return hostList{}, errNotURL // credentials may appear only once, before the first host
	}

	// Each host is parsed as a URL of its own, with the common credentials, path and parameters.
	var list hostList
	for host := range strings.SplitSeq(hosts, ",") {
		u, err := url.Parse("redis://" + user + strings.TrimSpace(host) + tail)
		if err != nil || u.Fragment != "" || u.Opaque != "" {
			return hostList{}, errNotURL
		}
		addr, err := urlHostPort(u, port)
		if err != nil {
			return hostList{}, err
		}

		if slices.Contains(list.addrs, addr) {
			return hostList{}, errors.New("names a host twice; name each once")
		}
		list.addrs = append(list.addrs, addr)
		if list.first == nil {
			list.first = u
		}
	}

	var err error
	list.params, err = parseQuery(list.first)
	return list, err
}
