package acl

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/redlock-go/redlock/internal/core/diag"
)

// Need describes the server and the keys for which rules are wanted.
type Need struct {
	Version string // the server's version, as 6.2, 7.0.15 or "valkey 9.1"; "" for rules that work from 6.2 on
	Prefix  string // the prefix of the lock's keys
	DB      int
	Cluster bool // the server is a member of a Redis Cluster
}

// Rules returns the arguments of ACL SETUSER that follow the user's name and password. They allow what the lock needs,
// and nothing else. The rules depend on the version, since a server rejects the whole line if it does not know one
// subcommand or kind of rule.
func Rules(n Need) (string, error) {
	major, minor, err := parse(strings.TrimLeft(strings.TrimPrefix(n.Version, "valkey"), " -"))
	switch {
	case err != nil:
		return "", err
	case major < 6:
		return "", fmt.Errorf("Redis %s has no ACLs, which came with 6.0; protect it with requirepass and the network", n.Version) //nolint:staticcheck // a name
	}

	var b strings.Builder
	b.WriteString("resetkeys " + diag.Keys{Prefix: n.Prefix, Cluster: n.Cluster}.Rules())
	if major > 6 || minor >= 2 { // rules for channels came with 6.2
		b.WriteString(" resetchannels " + diag.ChannelRule)
	}

	b.WriteString(" -@all " + diag.CommandRules)
	if n.DB != 0 {
		b.WriteString(" +select")
	}
	// go-redis begins each connection with HELLO. Early releases of Redis 6 check that command against the ACL; later
	// servers always allow it.
	if major < 7 {
		b.WriteString(" +hello")
	}
	if n.Cluster {
		b.WriteString(" " + diag.ClusterRule + " " + diag.Keys{Prefix: n.Prefix}.PlainRules())
	}
	return b.String(), nil
}

// Sentinel holds the rules for the lock's user on sentinels that have ACLs.
const Sentinel = "resetkeys resetchannels " + diag.SentinelChannelRule + " -@all " + diag.SentinelCommandRules

// IsBefore62 reports whether version names a Redis that has no ACLs on its sentinels.
func IsBefore62(version string) bool {
	major, minor, err := parse(version)
	return err == nil && slices.Compare([]int{major, minor}, []int{6, 2}) < 0
}

// parse returns the first two numbers of a version, and ignores the rest.
func parse(version string) (major, minor int, err error) {
	// The rules for 8.0 have nothing that only some versions know, so they work from 6.2 on.
	if version == "" {
		return 8, 0, nil
	}

	part := strings.SplitN(version, ".", 3)
	major, err = strconv.Atoi(part[0])
	if err == nil && len(part) > 1 {
		minor, err = strconv.Atoi(part[1])
	}
	if err != nil || major < 1 || minor < 0 {
		return 0, 0, fmt.Errorf("%.40q is not a Redis version; give it as redis-server --version or INFO server shows it, as in 7.0.15", version)
	}
	return major, minor, nil
}
