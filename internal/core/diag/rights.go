package diag

import (
	"fmt"
	"regexp"
	"strings"
	"unicode"

	"github.com/redlock-go/redlock/internal/core/errtype"
)

// This file has the ACL rules that the lock needs, and finds those that a refused user lacks.

// The rules for a server. A script runs with its caller's permissions.
const (
	CommandRules = "+time +info +client|setname +client|id +client|info +client|kill" + // checking and killing connections
		" +eval +evalsha " + dataRules +
		" +subscribe" + // wake-ups
		" +scan" // listing the prefix's keys and the seals
	ClusterRule = "+cluster|nodes"
	ChannelRule = "&redlock:wake:*"

	dataRules = "+get +mget +set +del +exists +type +pttl +pexpire" +
		" +zadd +zrem +zscore +zcard +zrange +zrangebyscore +zpopmin +publish" // the queue of waiters
	scriptRules = "+time " + dataRules
)

// The rules for a sentinel. PING is for a failover client of go-redis, which checks its subscription with it.
const (
	SentinelCommandRules = "+ping +client|setname +subscribe" +
		" +sentinel|myid +sentinel|get-master-addr-by-name +sentinel|master +sentinel|sentinels +sentinel|masters +sentinel|replicas"
	SentinelChannelRule = "&+switch-master"
)

// RightsAdvice begins the advice for a Redis user that lacks ACL rights.
const RightsAdvice = "give the user the rights that redlock acl prints, with this prefix (and --cluster for members of a Cluster, --db for a database other than 0)"

// SentinelRightsAdvice begins the advice for a sentinel's user that lacks ACL rights.
const SentinelRightsAdvice = "give the sentinel's user the rights that redlock acl --sentinel prints"

// Keys describes the keys that a client uses on a server.
type Keys struct {
	Prefix  string
	Cluster bool // each key begins with a hash tag, such as {b7}
}

// Rules returns the key patterns that allow k, as redis-cli reads them.
func (k Keys) Rules() string {
	tag := ""
	if k.Cluster {
		tag = "{b*}"
	}
	rule := func(pattern string) string { return QuoteWord("~" + tag + pattern) }

	prefix := patternEscaper.Replace(k.Prefix)
	locks := rule(prefix + "*")
	records := rule("redlock:?:"+prefix+"*") + " " + rule("redlock:seal:"+prefix) + " " + rule("redlock:quarantine:"+prefix)

	// Without a prefix, locks is ~* (outside a Cluster). It comes last, since a server takes no pattern after that one.
	// The patterns of the records stay, for a user who replaces ~* by the patterns of the lock names.
	if k.Prefix == "" {
		return records + " " + locks
	}
	return locks + " " + records
}

// PlainRules returns the rules that a mutex of package redsync also needs on a Cluster, for its key without a tag. A slot
// that is being moved serves that key only after ASKING.
func (k Keys) PlainRules() string {
	return QuoteWord("~"+patternEscaper.Replace(k.Prefix)+"*") + " +asking"
}

// ExplainPlain turns a server's refusal of a request for such a key into advice. It returns any other error as it is.
func (k Keys) ExplainPlain(err error) error {
	if err == nil || !KindOf(Explain(err)).Has(NoRight) {
		return err
	}
	if text := err.Error(); !deniedKey.MatchString(text) && !strings.Contains(text, "'asking'") {
		return Explain(err)
	}
	return NoRight.Refused(err, "on a Cluster a mutex of package redsync also takes the key that go-redsync locks; "+RightsAdvice+OrAdd(k.PlainRules()))
}

// patternEscaper turns a prefix into a pattern. A server takes no blank in a pattern, not even an escaped one. The class
// in its place excludes all visible ASCII, so that the user of "a b" does not get the keys of "a:b".
var patternEscaper = strings.NewReplacer(`\`, `\\`, `*`, `\*`, `?`, `\?`, `[`, `\[`, `]`, `\]`, " ", "[^!-~]")

// Advice returns the advice for a user who may not use all of k. Most refusals name no key, so it has every pattern.
func (k Keys) Advice() string {
	advice := RightsAdvice + OrAdd(k.Rules())
	if k.Prefix == "" {
		advice += " (the redlock command and health checks need the last pattern as it is, since they try names of their own; " +
			"for a program that only locks, it need only match the names of your locks)"
	}
	return advice
}

// Explain is the function [Explain] for the error of a request that uses k.
func (k Keys) Explain(err error) error {
	err = Explain(err)
	if e, ok := errtype.As[*Config](err); ok && e.Kind.Has(NoRight) && deniedKey.MatchString(e.Value) {
		return e.Kind.Wrong(e.What, e.Value, k.Advice())
	}
	return err
}

// OrAdd continues the advice on rights for a Redis user that the lock shares with an application. The ACL SETUSER line
// that "redlock acl" prints would take that user's other rights away.
func OrAdd(rules string) string {
	return ", or add " + rules + " to an existing user with ACL SETUSER"
}

// These patterns match the refusals of all versions, also from within a script.
var (
	deniedCommand = regexp.MustCompile(`permissions to run the '([a-z_]+)[a-z|-]*' command`)
	deniedKey     = regexp.MustCompile(`one of the keys|access (a|the '.*') key`)
	deniedChannel = regexp.MustCompile(`one of the channels|can't publish|access (a|the '.*') channel`)
)

// serverRightsAdvice returns the advice for a server's refusal. Only [Keys.Explain] knows the rules for keys.
func serverRightsAdvice(refusal string) string {
	return RightsAdvice + orAddMissing(refusal, CommandRules+" "+ClusterRule, ChannelRule)
}

// SentinelAdvice returns the advice for a sentinel's NOPERM.
func SentinelAdvice(refusal string) string {
	return SentinelRightsAdvice + orAddMissing(refusal, SentinelCommandRules, SentinelChannelRule)
}

// orAddMissing returns [OrAdd] for the rules that lift a refusal, or "" if its text does not tell them.
func orAddMissing(refusal, commands, channel string) string {
	switch named := deniedCommand.FindStringSubmatch(refusal); {
	case named != nil:
		return OrAdd(rulesOfCommand(named[1], commands))
	case strings.Contains(refusal, deniedInScript): // a user who lacks one of a script's commands often lacks others
		return OrAdd(scriptRules)
	case deniedChannel.MatchString(refusal):
		return OrAdd(channel)
	case strings.Contains(refusal, "access database"): // Valkey 9.1, whose db= would replace the user's list
		return OrAdd("alldbs")
	}
	return ""
}

// rulesOfCommand returns the rules among all for the subcommands of a command, or else the rule for the whole command.
// Redis 6 names no subcommand, and all of CLUSTER or CLIENT would be too much.
func rulesOfCommand(command, all string) string {
	var rules []string
	for rule := range strings.FieldsSeq(all) {
		if strings.HasPrefix(rule, "+"+command+"|") {
			rules = append(rules, rule)
		}
	}

	if rules == nil {
		return "+" + command
	}
	return strings.Join(rules, " ")
}

// QuoteWord writes a text so that redis-cli reads it as one word. Characters that a terminal would not show, such as
// bidi controls, are written as bytes.
func QuoteWord(text string) string {
	var b strings.Builder
	for _, r := range text {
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

	if b.String() != text || strings.ContainsAny(text, " '") {
		return `"` + b.String() + `"`
	}
	return text
}
