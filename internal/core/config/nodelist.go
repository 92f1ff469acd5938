package config

import (
	"regexp"
	"strings"
)

// This file splits a list of nodes, as in REDLOCK_NODES, into addresses. A comma or a line break may also be part of
// an address, so the text on both sides of it decides.

// The bare patterns match an address without a scheme or credentials, at the start of a text.
var (
	schemePrefix       = regexp.MustCompile(`(?i)^[a-z][a-z0-9+]*://`)
	separatorPattern   = regexp.MustCompile(`\s*,\s*|\s*[\r\n]\s*`)
	unfinishedPassword = regexp.MustCompile(`://(:|[^@:/?,\[]+:[0-9]*[^0-9@/?,\s])[^@]*$`) // the text after the colon is not a port
	bareHostPort       = regexp.MustCompile(`^(\[[0-9A-Fa-f:.]+\]|[A-Za-z0-9_.-]+):[0-9]+(/[0-9]+)?([ \t]*[,\r\n]|$)`)
	barePort           = regexp.MustCompile(`^:[0-9]+(/[0-9]+)?([ \t]*[,\r\n]|$)`)
	bareHost           = regexp.MustCompile(`^(\[[0-9A-Fa-f:.]+\]|[A-Za-z0-9_.-]+)(/[0-9]+)?([ \t]*[,\r\n]|$)`)
)

// Split splits a list of addresses at commas and line breaks. It keeps the commas inside passwords and inside the URLs
// of Sentinel groups and Clusters. A list without any URL or credentials is split at every separator. Text in another
// program's format (a foreignForm) stays whole.
//
// Blank lines and one final comma are dropped. Any other empty entry is kept for [Parse] to refuse, since it may stand
// for a variable that is not set.
func Split(list string) (nodes []string) {
	list = strings.TrimSpace(list)

	// Any piece of a foreignForm may be a password, which an error would print as a host.
	if foreignAdvice(list) != "" {
		return []string{list}
	}

	begin := 0
	onlyHosts := !strings.Contains(list, "://") && !strings.Contains(list, "@")
	for _, at := range separatorPattern.FindAllStringIndex(list, -1) {
		if onlyHosts || isAddressEnd(strings.ToLower(list[begin:at[0]]), list[at[0]:at[1]], list[at[1]:]) {
			nodes = append(nodes, strings.TrimSpace(list[begin:at[0]]))
			begin = at[1]
		}
	}
	if last := strings.TrimSpace(list[begin:]); last != "" {
		nodes = append(nodes, last)
	}
	return nodes
}

// isAddressEnd reports whether separator ends the address node. rest is the text after the separator.
func isAddressEnd(node, separator, rest string) bool {
	rest = strings.TrimLeft(rest, ", \t\r\n") // the text after empty entries decides
	if node == "" || rest == "" || schemePrefix.MatchString(rest) {
		return true
	}

	// go-redis' URL of a Sentinel group has its password in a parameter, where a comma needs no encoding. Such an address is
	// refused, and no part of the password may be left over as another node.
	if strings.Contains(node, "?password=") || strings.Contains(node, "&password=") {
		return false
	}

	kind, hosts, ok := strings.Cut(node, "://")
	takesSeveralHosts := strings.HasSuffix(kind, "sentinel") || strings.HasSuffix(kind, "cluster")
	endsAmongHosts := ok && takesSeveralHosts && !strings.ContainsAny(hosts, "/?")
	if endsAmongHosts && strings.Contains(separator, ",") {
		return false // another host of the same URL follows
	}

	if strings.ContainsAny(separator, "\r\n") {
		// A template may insert a password with its trailing newline, or wrapped as base64 output is. If the list were
		// split there, part of the password would be printed as a host or a port.
		return rest[0] != '@' && rest[0] != '&' && !unfinishedPassword.MatchString(node)
	}

	if bareHostPort.MatchString(rest) {
		return true
	}

	// A host or a port alone is hard to tell from part of a password, a parameter or a path.
	beforeNextURL, _, _ := strings.Cut(rest, "://")
	isHostOrPort := bareHost.MatchString(rest) || barePort.MatchString(rest)
	mayContinueNode := strings.Contains(beforeNextURL, "@") || strings.Contains(node, "?") || strings.HasPrefix(node, "unix:")
	return isHostOrPort && !mayContinueNode
}

// URLs splits the lists into addresses, and adds the passwords from the environment to those that have none.
func (v Variables) URLs(lists ...string) ([]string, error) {
	given, err := v.Passwords()
	if err != nil {
		return nil, err
	}
	return given.URLs(lists...), nil
}

// URLs splits the lists into addresses, and adds the passwords to those that have none.
func (p Passwords) URLs(lists ...string) (urls []string) {
	for _, list := range lists {
		nodes := Split(list)
		if len(nodes) == 0 && len(lists) > 1 {
			nodes = []string{""} // an empty entry, as from --nodes "$A" --nodes "$B"
		}

		for _, node := range nodes {
			urls = append(urls, p.Apply(node))
		}
	}
	return urls
}
