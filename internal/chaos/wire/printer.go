package wire

import (
	"crypto/sha1" //nolint:gosec // Redis names a script by its SHA-1
	"encoding/hex"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// The lengths to which texts are cut, in characters.
const (
	ValueLength = 16
	KeyLength   = 40
	TextLength  = 120 // of a request, and of a reply
)

const (
	maxScripts  = 1000
	shownCalls  = 4 // of a script
	tokenLength = 8 // a word of that length may be a token or a time
)

func setOf(words string) map[string]bool {
	set := make(map[string]bool)
	for word := range strings.FieldsSeq(words) {
		set[word] = true
	}
	return set
}

var (
	// keyedCommands begin with a key or a channel. The first argument of another command may be a value.
	keyedCommands = setOf(`GET SET SETNX SETEX PSETEX GETSET GETDEL GETEX MGET MSET MSETNX APPEND STRLEN GETRANGE SETRANGE GETBIT SETBIT
		DEL DELEX DELIFEQ UNLINK EXISTS TYPE TOUCH WATCH RENAME RENAMENX COPY DUMP RESTORE INCR INCRBY INCRBYFLOAT DECR DECRBY
		EXPIRE PEXPIRE EXPIREAT PEXPIREAT EXPIRETIME PEXPIRETIME PERSIST TTL PTTL
		HGET HSET HSETNX HMGET HMSET HDEL HEXISTS HINCRBY HGETALL HLEN HKEYS HVALS HEXPIRE HPEXPIRE
		LPUSH RPUSH LPOP RPOP BLPOP BRPOP LREM LLEN LRANGE LINDEX LPOS LTRIM LMOVE BLMOVE RPOPLPUSH BRPOPLPUSH
		SADD SREM SPOP SCARD SISMEMBER SMEMBERS XADD XDEL XLEN XRANGE
		ZADD ZREM ZRANK ZSCORE ZCARD ZCOUNT ZINCRBY ZRANGE ZRANGEBYSCORE ZREMRANGEBYSCORE ZREMRANGEBYRANK ZPOPMIN BZPOPMIN ZINTERSTORE
		PUBLISH SPUBLISH SUBSCRIBE SSUBSCRIBE PSUBSCRIBE UNSUBSCRIBE SUNSUBSCRIBE PUNSUBSCRIBE`)
	scriptCommands = setOf("EVAL EVAL_RO EVALSHA EVALSHA_RO FCALL FCALL_RO")
	// options change what a command does.
	options = setOf("NX XX GT LT EX PX EXAT PXAT KEEPTTL GET IFEQ")

	scriptCall = regexp.MustCompile(`\.p?call\s*\(\s*['"]([A-Za-z]{1,20})['"]`)
	plainWord  = regexp.MustCompile(`^([A-Za-z]*|[-.\d]*)$`)
	errorCode  = regexp.MustCompile(`^[A-Z]{1,20}\b`)
)

// request is a Command as it may be shown. A push has the zero request.
type request struct {
	name, key, text string
	action          string // the name, the script and the options
	form            string // all but the words that may be tokens
	script          string // the hash of the script that it runs or loads; not for printing
	arguments       int
	knownPasswords  int // how many the printer had when it worded the request
	isSecret        bool
}

// reply is a server's message as it may be shown.
type reply struct {
	text    string
	digest  string // differs for different replies, even if the text is cut or left out
	outcome string // tells success from refusal, but not one value from another

	lacksScript bool // it is the error NOSCRIPT
}

// printer turns messages into short texts without passwords.
type printer struct {
	keysOnly  bool
	passwords Passwords
	scripts   map[string]string // the commands that a script calls, by its hash
}

// readRequest words a command, and notes its passwords and its script.
func (p *printer) readRequest(c Command) request {
	name := strings.ToUpper(c[0])
	args := c[1:]

	// A first word that is no command's name, or contains a password, is not shown, and neither are its arguments.
	r := request{name: "(unknown)", arguments: len(args), knownPasswords: len(p.passwords), isSecret: true}
	if commandName.MatchString(name) && p.passwords.Hide(c[0]) == c[0] {
		r.name = name
		r.isSecret = secretCommands[name]
	}

	var script, moreKeys string
	switch {
	case r.isSecret:
		p.passwords.learn(name, args)
		args = nil
	case name == "SCRIPT" && len(args) == 2 && strings.EqualFold(args[0], "LOAD"):
		script = "LOAD " + p.readScript("EVAL", args[1])
		r.script = hashOf(args[1])
		args = nil
	case scriptCommands[name] && len(args) >= 2:
		// The arguments are the script, the number of keys, the keys, and the rest. The client's number may be wrong.
		script = p.readScript(name, args[0])
		r.script = scriptHash(name, args[0])
		keys, _ := strconv.Atoi(args[1])
		keys = max(0, min(keys, len(args)-2))
		if keys > 0 {
			r.key = p.word(args[2], KeyLength)
		}
		if keys > 1 {
			moreKeys = "(of " + strconv.Itoa(keys) + " keys)"
		}
		args = args[2+keys:]
	case keyedCommands[name] && len(args) > 0:
		r.key = p.word(args[0], KeyLength)
		args = args[1:]
	}

	// EVALSHA counts as EVAL, since a client may send the same script either way.
	r.action = join(strings.Replace(r.name, "EVALSHA", "EVAL", 1), script)
	r.form = join(r.action, r.key)
	r.text = join(r.name, script, r.key, moreKeys)
	p.addArguments(&r, args)
	if p.keysOnly {
		r.text = join(r.name, r.key)
	}
	return r
}

// addArguments appends args to the text of r. It adds those that cannot be tokens to its form, and options to its
// action.
func (p *printer) addArguments(r *request, args []string) {
	// An argument takes at least two characters, so later ones would be cut off anyway.
	for i, arg := range args[:min(len(args), TextLength/2)] {
		r.text += " " + p.word(arg, ValueLength)

		isValue := i == 0 && strings.HasPrefix(r.name, "SET")
		if isValue || len(arg) >= tokenLength || !plainWord.MatchString(arg) {
			arg = "?"
		}
		r.form += " " + arg
		if options[strings.ToUpper(arg)] {
			r.action += " " + arg
		}
	}
	r.text = cut(r.text, TextLength)
}

// readScript names a script by the start of its hash, and by the commands in its text if any client has sent that.
func (p *printer) readScript(command, script string) string {
	if strings.HasPrefix(command, "FCALL") {
		return p.word(script, KeyLength)
	}

	hash := strings.ToLower(p.passwords.Hide(script))
	if !strings.HasPrefix(command, "EVALSHA") {
		hash = hashOf(script)
		if _, isKnown := p.scripts[hash]; !isKnown && len(p.scripts) < maxScripts {
			p.scripts[hash] = callsOf(p.passwords.Hide(script))
		}
	}
	return "{" + join(escape(hash[:min(len(hash), 6)]), p.scripts[hash]) + "}"
}

// scriptHash returns the hash of the script that a command runs, or "" if it names none.
func scriptHash(command, script string) string {
	switch {
	case command == "EVAL", command == "EVAL_RO":
		return hashOf(script)
	case strings.HasPrefix(command, "EVALSHA") && len(script) == 2*sha1.Size:
		return strings.ToLower(script)
	}
	return ""
}

func callsOf(script string) string {
	var calls []string
	for _, match := range scriptCall.FindAllStringSubmatch(script, -1) {
		if call := strings.ToLower(match[1]); !slices.Contains(calls, call) {
			calls = append(calls, call)
		}
	}

	// The last calls are kept, since a script reads first and writes last.
	if len(calls) > shownCalls {
		return "…," + strings.Join(calls[len(calls)-shownCalls:], ",")
	}
	return strings.Join(calls, ",")
}

func (p *printer) reply(m message, isSecret bool) reply {
	r := reply{outcome: string(m.kind), lacksScript: m.kind == '-' && strings.HasPrefix(m.head(), "NOSCRIPT")}
	var words, whole []string
	for i, a := range m.atoms {
		whole = append(whole, a.text)
		if i < TextLength/2 {
			words = append(words, p.atom(a, isSecret))
		}
		if i < 2 {
			r.outcome += a.outcome()
		}
	}
	r.digest = hashOf(r.outcome + strings.Join(whole, "\n"))

	switch {
	case p.keysOnly:
	case isSecret && m.kind != '-' && m.head() != "OK", isSecret && len(words) > 1:
		// The reply to a secret command is shown only if it is a plain OK or an error's code.
		r.text = withheld
	case isOneOf(m.kind, aggregateTypes):
		r.text = cut("["+join(words...)+"]", TextLength)
	default:
		r.text = cut(join(words...), TextLength)
	}
	return r
}

// outcome keeps the values by which Redis tells success from refusal. Any other value counts only by its type.
func (a atom) outcome() string {
	isSmall := a.text == "0" || a.text == "1" || a.text == "-1" || a.text == "-2"
	if isSmall || a.kind == '#' {
		return a.text
	}
	return string(a.kind)
}

func (p *printer) atom(a atom, isSecret bool) string {
	switch a.kind {
	case null:
		return "nil"
	case '#':
		return strconv.FormatBool(a.text == "t")
	case '-', '!':
		text := p.passwords.Hide(a.text)
		if isSecret {
			return join("error:", errorCode.FindString(text))
		}

		// A server cuts the arguments that it quotes, and Hide would not recognize half a password.
		if quote := strings.IndexAny(text, "'`"); quote >= 0 {
			text = text[:quote] + "…"
		}
		return "error: " + escape(cut(text, TextLength))
	}
	return p.word(a.text, ValueLength)
}

// word shows a key or a value. One that is cut ends in a checksum, since tokens may differ anywhere.
func (p *printer) word(text string, length int) string {
	// Passwords are hidden before the cut, which could leave an unrecognizable part of one.
	text = p.passwords.Hide(text)
	shown := escape(text[:min(len(text), utf8.UTFMax*(length+1))])

	// Without quotes these would read as no word, a null reply, or several words.
	if text == "" || text == "nil" || strings.Contains(strings.ReplaceAll(shown, hidden, ""), " ") {
		shown = `"` + shown + `"`
	}

	if utf8.RuneCountInString(shown) <= length {
		return shown
	}
	sum := "#" + hashOf(text)[:4]
	return cut(shown, length-len(sum)) + sum
}

// escape spells out the bytes that have no glyph.
func escape(text string) string {
	if utf8.ValidString(text) && !strings.ContainsFunc(text, func(r rune) bool { return !unicode.IsPrint(r) }) {
		return text
	}
	quoted := strconv.Quote(text)
	return quoted[1 : len(quoted)-1]
}

func cut(text string, length int) string {
	if utf8.RuneCountInString(text) <= length {
		return text
	}
	return string([]rune(text)[:length-1]) + "…"
}

// join puts spaces between the words that are not empty.
func join(words ...string) string {
	return strings.Join(slices.DeleteFunc(words, func(word string) bool { return word == "" }), " ")
}

func hashOf(text string) string {
	sum := sha1.Sum([]byte(text)) //nolint:gosec // see the import
	return hex.EncodeToString(sum[:])
}
