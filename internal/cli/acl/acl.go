package acl

import (
	"fmt"
	"strconv"
	"strings"
	"unicode"
)

// Need describes the server and the keys for which rules are wanted.
type Need struct {
	Version string // the server's version, as 6.2, 7.0.15 or "valkey 9.1"; "" for rules that work from 6.2 on
	Prefix  string // the prefix of the lock's keys
	DB      int
	Cluster bool // the server is a member of a Redis Cluster
}

// commands are the commands that a pipeline and its scripts send; a script runs with its caller's permissions. PING and
// SCRIPT LOAD are for clients of earlier versions, which may share the user.
const commands = "+ping +time +info +client|setname +client|id +client|info +client|kill" + // the connection check, owed deletes
	" +eval +evalsha +script|load" +
	" +get +mget +set +del +exists +type +pttl +pexpire" +
	" +zadd +zrem +zscore +zcard +zrange +zrangebyscore +zpopmin" + // the queue of waiters
	" +publish +subscribe" + // wake-ups
	" +scan" // listing the prefix's keys and the seals

// Rules returns the arguments of ACL SETUSER that follow the user's name and password. They allow what the lock needs,
// and nothing else. The rules depend on the version, since a server rejects the whole line if it does not know one
// subcommand or kind of rule.
func Rules(n Need) (string, error) {
	version, valkey := strings.CutPrefix(n.Version, "valkey")
	major, minor, err := parse(strings.TrimLeft(version, " -"))
	switch {
	case err != nil:
		return "", err
	case major < 6:
		return "", fmt.Errorf("Redis %s has no ACLs, which came with 6.0; protect it with requirepass and the network", n.Version) //nolint:staticcheck // a name
	}
	var b strings.Builder
	b.WriteString("resetkeys")
	tag := ""
	if n.Cluster {
		tag = "{b*}" // the lock's buckets
	}
	p := escape(n.Prefix)
	for _, key := range [...]string{p + "*", "redlock:?:" + p + "*", "redlock:seal:" + p, "redlock:quarantine:" + p} {
		b.WriteString(" " + quote("~"+tag+key))
	}
	if major > 6 || minor >= 2 {
		b.WriteString(" resetchannels &redlock:wake:*")
	}
	b.WriteString(" -@all " + commands)
	b.WriteString(deletes(valkey, major, minor))
	if n.DB != 0 {
		b.WriteString(" +select")
	}
	if major < 7 {
		b.WriteString(" +hello")
	}
	if n.Cluster {
		b.WriteString(" +cluster|nodes")
	}
	return b.String(), nil
}

// deletes returns the rule for the server's compare-and-delete command, if it has one. Older clients, which may share
// the user, release with it.
func deletes(valkey bool, major, minor int) string {
	switch {
	case valkey && major >= 9:
		return " +delifeq"
	case !valkey && major == 8 && minor >= 4: // a bare 9.0 may be a Valkey version
		return " +delex"
	}
	return ""
}

// Sentinel holds the rules for the lock's user on sentinels that have ACLs.
const Sentinel = "resetkeys resetchannels &+switch-master -@all +ping +client|setname +subscribe" +
	" +sentinel|myid +sentinel|get-master-addr-by-name +sentinel|master +sentinel|sentinels"

// parse returns the first two numbers of a version, and ignores the rest.
func parse(version string) (major, minor int, err error) {
	if version == "" {
		return 8, 0, nil
	}
	part := strings.SplitN(version, ".", 3)
	if major, err = strconv.Atoi(part[0]); err == nil && len(part) > 1 {
		minor, err = strconv.Atoi(part[1])
	}
	if err != nil || major < 1 || minor < 0 {
		return 0, 0, fmt.Errorf("%.40q is not a Redis version; give it as redis-server --version or INFO server shows it, as in 7.0.15", version)
	}
	return major, minor, nil
}

// escape escapes the glob characters in s.
func escape(s string) string {
	return strings.NewReplacer(`\`, `\\`, `*`, `\*`, `?`, `\?`, `[`, `\[`, `]`, `\]`).Replace(s)
}

// quote writes a rule so that redis-cli reads it as one word. Characters that a terminal would not show, such as
// bidi controls, are written as bytes.
func quote(rule string) string {
	var b strings.Builder
	for _, r := range rule {
		switch {
		case r == '"' || r == '\\':
			b.WriteString(`\` + string(r))
		case unicode.IsGraphic(r):
			b.WriteRune(r)
		default:
			for _, c := range []byte(string(r)) {
				fmt.Fprintf(&b, `\x%02x`, c)
			}
		}
	}
	if b.String() != rule || strings.ContainsAny(rule, " '") {
		return `"` + b.String() + `"`
	}
	return rule
}
