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

// scriptPosition matches the hash and the line in the error of a script. Redis 6 begins the error with
// "(call to f_…): @user_script:7:", and later servers end it with " script: …, on @user_script:7.".
var scriptPosition = regexp.MustCompile(`(?:call to f_| script: )([0-9a-f]{40})(?:\):|, on) @user_script:(\d+)\.?`)

// withCommandName returns the text of an error reply. If a script has met a missing or denied command that the server does
// not name, the name takes the place of the script's position.
func withCommandName(refusal []byte) string {
	text := string(unwrapped(refusal))
	if !diag.HidesCommand(text) {
		return text
	}
	position := scriptPosition.FindStringSubmatch(string(refusal))
	if position == nil {
		return text
	}

	line, _ := strconv.Atoi(position[2]) // too high a number finds no command
	commands := scripts.CommandsAt(position[1], line)
	if commands == nil {
		return text
	}
	return strings.TrimSpace(strings.TrimSuffix(text, position[0])) + ": " + strings.Join(commands, " or ")
}
