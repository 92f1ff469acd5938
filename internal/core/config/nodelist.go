package config

import (
	"regexp"
	"strings"
)

var (
	schemePrefix       = regexp.MustCompile(`(?i)^[a-z][a-z0-9+]*://`)
	separatorPattern   = regexp.MustCompile(`\s*,\s*|\s*[\r\n]\s*`)
	unfinishedPassword = regexp.MustCompile(`://(:|[^@:/?,\[]+:[0-9]*[^0-9@/?,\s])[^@]*$`) // behind the colon stands no port
	bareHostPort       = regexp.MustCompile(`^(\[[0-9A-Fa-f:.]+\]|[A-Za-z0-9_.-]+):[0-9]+(/[0-9]+)?([ \t]*[,\r\n]|$)`)
	bareHost           = regexp.MustCompile(`^(\[[0-9A-Fa-f:.]+\]|[A-Za-z0-9_.-]+)(/[0-9]+)?([ \t]*[,\r\n]|$)`)
)

// Split splits a list at the commas and line ends between addresses, and leaves out empty entries. Passwords and the
// URLs of Sentinel groups and Clusters contain commas too. A list that has neither is split at all of them.
func Split(list string) (nodes []string) {
	add := func(node string) {
		if node = strings.TrimSpace(node); node != "" {
			nodes = append(nodes, node)
		}
	}
	list = strings.TrimSpace(list)
	begin, plain := 0, !strings.Contains(list, "://") && !strings.Contains(list, "@")
	for _, at := range separatorPattern.FindAllStringIndex(list, -1) {
		if plain || isAddressEnd(strings.ToLower(list[begin:at[0]]), list[at[0]:at[1]], list[at[1]:]) {
			add(list[begin:at[0]])
			begin = at[1]
		}
	}
	add(list[begin:])
	return nodes
}

// isAddressEnd reports whether an address ends at a separator, behind which comes rest.
func isAddressEnd(node, separator, rest string) bool {
	if node == "" || rest == "" || schemePrefix.MatchString(rest) {
		return true
	}
	kind, hosts, ok := strings.Cut(node, "://")
	if ok && (strings.HasSuffix(kind, "sentinel") || strings.HasSuffix(kind, "cluster")) && !strings.ContainsAny(hosts, "/?") &&
		strings.Contains(separator, ",") {
		return false // one more of its hosts
	}
	if strings.ContainsAny(separator, "\r\n") {
		// A template may paste a password with its line end, or wrapped as base64 wraps it. Cut there, the password
		// would be shown as a host or a port.
		return rest[0] != '@' && rest[0] != '&' && !unfinishedPassword.MatchString(node)
	}
	if bareHostPort.MatchString(rest) {
		return true
	}
	// A host without a port looks like a piece of a password, a parameter or a path.
	near, _, _ := strings.Cut(rest, "://")
	return bareHost.MatchString(rest) && !strings.Contains(near, "@") && !strings.Contains(node, "?") && !strings.HasPrefix(node, "unix:")
}

// URLs are the nodes of some lists, with the passwords that they have or get.
func (v Variables) URLs(lists ...string) ([]string, error) {
	given, err := v.Passwords()
	if err != nil {
		return nil, err
	}
	var urls []string
	for _, list := range lists {
		for _, node := range Split(list) {
			urls = append(urls, given.Apply(node))
		}
	}
	return urls, nil
}
