package redisconn

import (
	"regexp"
	"strconv"
	"strings"

	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/scripts"
)

// This file writes the call of a Lua script. A writer first adds the keys, and then names the script and its arguments,
// since the command begins with the number of both. It also finds the command at which a script was refused.

// The scripts of the operations of package backend.
var (
	acquireScript       = scripts.Load("acquire")
	acquireBundleScript = scripts.Load("acquire_bundle")
	acquireInTurnScript = scripts.Load("acquire_in_turn")
	acquireSharedScript = scripts.Load("acquire_shared")
	claimScript         = scripts.Load("claim")
	extendScript        = scripts.Load("extend")
	extendSharedScript  = scripts.Load("extend_shared")
	idleScript          = scripts.Load("idle")
	leaveScript         = scripts.Load("leave")
	listsScript         = scripts.Load("lists")
	lookScript          = scripts.Load("look")
	notifyScript        = scripts.Load("notify")
	permitsScript       = scripts.Load("permits")
	raiseScript         = scripts.Load("raise")
	readScript          = scripts.Load("read")
	registerScript      = scripts.Load("register")
	releaseScript       = scripts.Load("release")
	releaseSharedScript = scripts.Load("release_shared")
	sealScript          = scripts.Load("seal")
	sealCacheScript     = scripts.Load("seal_cache")
	setCacheScript      = scripts.Load("set_cache")
	releaseCacheScript  = scripts.Load("release_cache")
	ticketScript        = scripts.Load("ticket")
	yieldScript         = scripts.Load("yield")
)

// addKeys adds KEYS for the next script.
func (c *Conn) addKeys(keys ...string) { c.keys = append(c.keys, keys...) }

// addUsedKeys adds those of the keys that are not "".
func (c *Conn) addUsedKeys(keys ...string) {
	for _, key := range keys {
		if key != "" {
			c.addKeys(key)
		}
	}
}

// script appends a call of sc with the keys that were added.
func (c *Conn) script(sc *scripts.Script, args ...any) {
	c.scriptHead(sc, len(args))
	c.words(args...)
}

// scriptHead is like [Conn.script], but leaves it to the caller to append the args arguments.
func (c *Conn) scriptHead(sc *scripts.Script, args int) {
	// In cache mode, a script runs inside the ledger's wrapper if the ledger keeps one of its keys.
	if k := c.call; k != nil && k.LedgerKey != "" && c.findKept(k.LedgerKey) {
		c.wrappedHead(k, sc, args)
		return
	}
	c.plainHead(sc, args)
}

// plainHead is scriptHead without a wrapper. A script's first use on a connection is an EVAL, which caches it on the
// server. So is its first use after a resumed call, which clears c.known.
func (c *Conn) plainHead(sc *scripts.Script, args int) {
	c.head('*', int64(3+len(c.keys)+args)) // 3 for the command, the script and the number of keys
	c.noteScript(sc)
	if c.known[sc.SHA] {
		c.words("evalsha", sc.SHA, len(c.keys))
	} else {
		c.known[sc.SHA] = true
		c.words("eval", sc.Source, len(c.keys))
	}

	for _, key := range c.keys {
		c.words(key)
	}
	c.keys = c.keys[:0]
}

// sentScript is the call of a script in a batch. It tells which script an error is from, since Valkey 9.1 does not.
type sentScript struct {
	command int // its place in the batch, from 1
	script  *scripts.Script
}

// noteScript records that the latest command calls sc.
func (c *Conn) noteScript(sc *scripts.Script) {
	c.last.scripts = append(c.last.scripts, sentScript{c.commands, sc})
}

// nextReply reads the next reply of a batch. If that is the error of a script, it names the command that was refused.
func (c *Conn) nextReply() (value, error) {
	v, err := c.next(c.net)
	c.answers++
	if len(c.unanswered) == 0 || c.unanswered[0].command != c.answers {
		return v, err
	}

	if v.kind == '-' {
		v.text = withCommandName(v.text, c.unanswered[0].script)
	}
	c.unanswered = c.unanswered[1:]
	return v, err
}

// scriptPosition matches the line in the error of a script. Redis 6 has "@user_script:7" near the beginning. Later servers
// end with " script: HASH, on @user_script:7.", and Valkey from 9.1 on leaves out the hash.
var scriptPosition = regexp.MustCompile(`(?: script: (?:\w+, )?on )?@user_script:(\d+)\.?`)

// withCommandName returns an error reply to sc. If the script has met a missing or denied command that the server does not
// name, the name takes the place of the script's position.
func withCommandName(refusal []byte, sc *scripts.Script) []byte {
	text := string(unwrapped(refusal))
	if !diag.HidesCommand(text) {
		return refusal
	}
	position := scriptPosition.FindStringSubmatch(string(refusal))
	if position == nil {
		return refusal
	}

	line, _ := strconv.Atoi(position[1]) // too high a number finds no command
	commands := sc.CommandsAt(line)
	if commands == nil {
		return refusal
	}
	return []byte(strings.TrimSpace(strings.TrimSuffix(text, position[0])) + ": " + strings.Join(commands, " or "))
}
