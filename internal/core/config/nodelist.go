package config

import (
	"regexp"
	"strings"
)

var (
	scheme       = regexp.MustCompile(`^[a-z][a-z0-9+]*://`)
	bareHostPort = regexp.MustCompile(`^(\[[0-9A-Fa-f:.]+\]|[A-Za-z0-9_.-]+):[0-9]+(/[0-9]+)?(,|$)`)
	bareHost     = regexp.MustCompile(`^(\[[0-9A-Fa-f:.]+\]|[A-Za-z0-9_.-]+)(/[0-9]+)?(,|$)`)
)

// Split splits a list at the commas between addresses: passwords and the URLs
// of Sentinel groups and Clusters contain commas too. A list that has neither is split
// at all of them.
func Split(list string) []string {
	var nodes []string
	begin, plain := 0, !strings.Contains(list, "://") && !strings.Contains(list, "@")
	for i := range len(list) {
		if list[i] == ',' && (plain || endsAt(strings.ToLower(strings.TrimSpace(list[begin:i])), strings.TrimLeft(list[i+1:], " \t\n"))) {
			nodes = append(nodes, strings.TrimSpace(list[begin:i]))
			begin = i + 1
		}
	}
	nodes = append(nodes, strings.TrimSpace(list[begin:]))
	if last := len(nodes) - 1; last > 0 && nodes[last] == "" {
		nodes = nodes[:last] // a comma at the end
	}
	return nodes
}

// endsAt says that an address ends before a comma, behind which comes rest.
func endsAt(node, rest string) bool {
	if strings.TrimSpace(rest) == "" || scheme.MatchString(rest) {
		return true
	}
	kind, hosts, ok := strings.Cut(node, "://")
	if ok && (strings.HasSuffix(kind, "sentinel") || strings.HasSuffix(kind, "cluster")) && !strings.ContainsAny(hosts, "/?") {
		return false // one more of its hosts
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
			if node != "" {
				urls = append(urls, given.Apply(node))
			}
		}
	}
	return urls, nil
}
