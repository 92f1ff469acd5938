package redisconn

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
)

// This file implements the connection check (Hello), from which package trust learns what a server is and whether it may
// vote, and the shorter Identify, which is used to follow failovers. Both mostly parse INFO.

// infoText is the text of an INFO reply. Its methods allocate, so the hot path uses the function field instead.
type infoText []byte

func (i infoText) text(name string) string { return string(field(i, name)) }

func (i infoText) number(name string) int64 {
	n, err := strconv.ParseInt(i.text(name), 10, 64)
	if err != nil {
		return 0
	}
	return n
}

// nextOfInfo is like nextReply, for a reply to INFO. A section that the server does not have or does not show to this user
// is read as empty, and a refusal is recorded in r: only strict mode needs INFO, which the ACL category @dangerous
// includes. For an unknown section Redis returns an empty string and miniredis an error.
func (c *Conn) nextOfInfo(r *backend.Reply) (value, error) {
	v, err := c.nextReply()
	switch {
	case v.kind != '-':
		return v, err
	case bytes.HasPrefix(v.text, []byte("NOPERM")), bytes.HasPrefix(v.text, []byte("ERR unknown command")):
		r.InfoRefused = v.refusal()
	case bytes.Contains(v.text, []byte("section (")) && bytes.HasSuffix(v.text, []byte(") is not supported")):
		r.Miniredis = true
	default:
		return v, err
	}
	return value{kind: '$'}, err
}

// readAll fills replies, of which replies[infoFrom:infoTo] answer INFO.
func (c *Conn) readAll(replies []value, infoFrom, infoTo int, r *backend.Reply) (err error) {
	for i := range replies {
		var v value
		if infoFrom <= i && i < infoTo {
			v, err = c.nextOfInfo(r)
		} else {
			v, err = c.nextReply()
		}
		if err != nil {
			return err
		}
		replies[i] = v.clone() // the next read reuses the buffer
	}
	return nil
}

// The positions of the replies in every connection check, not counting the first, to INFO clients.
const (
	atClientID = iota
	atClientInfo
	atTime
	atServer // the first of five sections of INFO
	atMemory
	atPersistence
	atReplication
	atStats
	atEval
	atEvalSHA

	helloReplies // their number
)

// noSection is a section of INFO that no server has. The test mode's check (Brief) asks for it in place of the sections
// on which a closing miniredis panics, so that its replies have the same order.
const noSection = "none"

// writeHello appends the connection check. It uses both EVAL and EVALSHA, since an ACL may allow only one of them.
func (c *Conn) writeHello(k *backend.Call) {
	clients := "clients"
	stats := "stats"
	if k.Brief {
		clients = noSection
		stats = noSection
	}

	c.command("info", clients)
	c.command("client", "id")
	c.command("client", "info")
	c.command("time")
	for _, section := range [...]string{"server", "memory", "persistence", "replication", stats} {
		c.command("info", section)
	}

	// No seal is read on the connection that a Cluster's buckets share, nor on a second one that is only being tried. A
	// script without keys still shows whether scripts are allowed.
	if k.SealKey == "" {
		c.command("eval", idleScript.Source, 0)
		c.command("evalsha", idleScript.SHA, 0)
		return
	}

	// The scripts take the quarantine key in place of a key that is not needed.
	none := k.QuarantineKey
	term := cmp.Or(k.TermKey, none)
	origin := cmp.Or(k.OriginKey, none)
	switch {
	case k.ChangeKey != "":
		c.writeSeal(k) // only seal.lua reads the change record; without a Value and a Change it writes no seal
	case k.LedgerKey != "":
		c.command("eval", lookScript.Source, 5, k.SealKey, none, term, origin, k.LedgerKey)
		c.noteScript(lookScript)
	default:
		c.command("eval", lookScript.Source, 4, k.SealKey, none, term, origin)
		c.noteScript(lookScript)
	}
	c.command("evalsha", lookScript.SHA, 4, k.SealKey, none, none, none)
	c.noteScript(lookScript)
}

// readHello reads the connection check.
func (c *Conn) readHello(k *backend.Call, r *backend.Reply) error {
	load, err := c.nextReply() // INFO clients; only Locker.Check needs it, so a refusal is ignored
	if err != nil {
		return err
	}
	clients := infoText(load.clone().text)

	var replies [helloReplies]value
	if err := c.readAll(replies[:], atServer, atEval, r); err != nil {
		return err
	}
	readGreeting(replies, k.SealKey != "", r)

	if r.Facts != nil {
		r.Facts.Clients = int(clients.number("connected_clients") + clients.number("cluster_connections"))
		r.Facts.IsUnencrypted = isUnencrypted(c.net)
		r.Facts.MaxClients = int(clients.number("maxclients"))
	}
	return nil
}

// readGreeting combines the answers to the connection check into r. sealed says that the check read the seal.
func readGreeting(replies [helloReplies]value, sealed bool, r *backend.Reply) {
	id := &replies[atClientID]
	client := &replies[atClientInfo]
	now := &replies[atTime]
	server := infoText(replies[atServer].text)
	memory := infoText(replies[atMemory].text)
	persistence := infoText(replies[atPersistence].text)
	replication := infoText(replies[atReplication].text)

	f := &backend.Facts{GoodReplicas: goodReplicas(replication), ClientID: id.num}
	// CLIENT ID may be refused even if everything else works.
	f.KillRefused = errors.Join(id.refusal(), client.refusal())
	if client.kind == '$' {
		f.Addr = clientAddr(string(client.text))
	}

	// A sentinel refuses most of the commands, so recognize it before those errors hide the cause.
	readServer(server, f)
	if f.Mode == "sentinel" || isLockedSentinel(&replies) {
		r.Code = backend.Error
		r.Err = diag.ErrSentinel
		return
	}

	for i := atTime; i < atEval; i++ {
		if readRefusal(&replies[i], r) {
			return
		}
	}
	for i := atEval; i <= atEvalSHA; i++ {
		if isNoScript(&replies[i]) { // NOSCRIPT also proves that EVALSHA is allowed
			continue
		}
		if readRefusal(&replies[i], r) {
			r.Err = scriptsNeeded(r.Err)
			return
		}
	}

	// look.lua returns five values, and seal.lua six.
	seal := &replies[atEval]
	if sealed && len(seal.list) != 5 && len(seal.list) != 6 {
		setUnexpected(backend.Hello, r)
		return
	}

	f.Time = timeOf(now)
	f.MaxMemory = -1
	f.Policy = memory.text("maxmemory_policy")
	if memory.text("maxmemory") != "" {
		f.MaxMemory = memory.number("maxmemory")
	}
	f.AOF = persistence.text("aof_enabled") == "1"
	f.Replicas = int(replication.number("connected_slaves"))
	stats := infoText(replies[atStats].text)
	f.LostReplica = hasLostReplica(replication, stats)
	// A master that restarted from its snapshot also has a master_replid2, but has received no replication traffic.
	f.Promoted = formerID(replication) != "" && stats.text("total_net_repl_input_bytes") != "0"

	r.Code = backend.OK
	r.Facts = f
	if sealed {
		// look.lua returns the most that can be left of the quarantine. seal.lua has already cut the quarantine to that
		// bound, and returns 0 here.
		r.QuarantineBound = clock.Of(seal.list[0].num, time.Millisecond)
		readSealed(seal.list, r)
	}
	readRole(replication, r)
	r.Evicted = evicted(stats)
}

// isLockedSentinel reports whether the answers to the connection check are those of a sentinel that wants a password. It
// refuses INFO, which would show its mode, but admits that it knows neither TIME nor EVAL.
func isLockedSentinel(replies *[helloReplies]value) bool {
	says := func(i int, word string) bool {
		return replies[i].kind == '-' && bytes.HasPrefix(replies[i].text, []byte(word))
	}
	return says(atServer, "NOAUTH") && says(atTime, "ERR unknown command") && says(atEval, "ERR unknown command")
}

// replicaGoneAfter is the silence after which a replica, which reports every second, may have left unnoticed.
const replicaGoneAfter = 5 * time.Second

// hasLostReplica reports whether a replica may ever have left the server. Each link to a replica begins with one
// synchronization, so none has ended if there are as many links as synchronizations.
//
// Valkey's dual-channel replication counts one synchronization as both a full and a partial one. INFO does not show that
// setting, so without it a partial resynchronization passes too. A promoted replica has a new replication ID, and returns
// by a full one. sync_full alone would miss each replica that has started from a snapshot.
func hasLostReplica(replication, stats infoText) bool {
	// Without sync_full the server hides its statistics, and cannot show that no replica has left. A silent replica may
	// have left although it is still listed.
	if stats.text("sync_full") == "" || longestSilence(replication) >= replicaGoneAfter {
		return true
	}

	links := replication.number("connected_slaves")
	if links == 0 && replication.text("repl_backlog_active") == "1" { // CONFIG RESETSTAT leaves the backlog
		return true
	}

	// Redis 8 lists a returning replica before it counts the synchronization, which begins on a second connection.
	if bytes.Contains(replication, []byte("state=wait_bgsave")) {
		return true
	}

	// With a former ID, the partial synchronization may have been a replica's first, and the full one its return.
	full := stats.number("sync_full")
	partial := stats.number("sync_partial_ok")
	settled := int64(bytes.Count(replication, []byte("type=replica"))) // only on Valkey, and not while a replica has two links
	isEachCountedTwice := settled == links && full == links && partial == links
	if isEachCountedTwice && formerID(replication) == "" {
		return false
	}
	return full+partial != links
}

// writeIdentify appends the commands of an Identify call.
func (c *Conn) writeIdentify(k *backend.Call) {
	c.command("info", "server")
	c.command("info", "replication")
	if k.Evictions {
		c.command("info", "stats")
		c.command("time")
	}
}

// readIdentify reads the answers to an Identify call.
func (c *Conn) readIdentify(k *backend.Call, r *backend.Reply) error {
	// The answers are to INFO server and replication, and with Evictions to INFO stats and TIME.
	replies := make([]value, 4)
	if !k.Evictions {
		replies = replies[:2]
	}
	if err := c.readAll(replies, 0, 3, r); err != nil {
		return err
	}

	for i := range replies {
		if readRefusal(&replies[i], r) {
			return nil
		}
	}
	if k.Evictions {
		r.Evicted = evicted(replies[2].text)
		r.Time = timeOf(&replies[3])
	}

	server := infoText(replies[0].text)
	replication := infoText(replies[1].text)
	r.Code = backend.OK
	r.Facts = &backend.Facts{ForkOffset: replication.number("second_repl_offset")}
	r.Facts.GoodReplicas = goodReplicas(replication)
	for link := range links(replication) {
		r.Values = append(r.Values, link.addr)
	}
	readServer(server, r.Facts)
	readRole(replication, r)
	return nil
}

// goodReplicas returns how many replicas now count for min-replicas-to-write, or -1 if that is not set.
func goodReplicas(replication infoText) int {
	if replication.text("min_slaves_good_slaves") == "" {
		return -1
	}
	return int(replication.number("min_slaves_good_slaves"))
}

// readRole sets the role, the replicas and the replication IDs in r from INFO replication.
func readRole(replication infoText, r *backend.Reply) {
	role := replication.text("role")
	r.Master = role == "master"
	r.Roleless = role == ""
	r.Replid = replication.text("master_replid")
	r.Former = formerID(replication)
	r.Replicas = promotable(replication)
	if r.Facts != nil {
		r.Facts.Replid = r.Replid
	}
}

// formerID returns the server's previous replication ID, or "" if it has none, which INFO shows as zeros.
func formerID(replication infoText) string {
	id := replication.text("master_replid2")
	if strings.Trim(id, "0") == "" {
		return ""
	}
	return id
}

// scriptsNeeded adds an explanation to a refusal of EVAL or EVALSHA.
func scriptsNeeded(err error) error {
	switch {
	case strings.Contains(err.Error(), "permissions to access"): // the ACL allows only keys with another prefix
		return err
	case redis.HasErrorPrefix(err, "NOPERM"), redis.HasErrorPrefix(err, "ERR unknown command"), redis.HasErrorPrefix(err, "unknown command"):
		return fmt.Errorf("%w (EVAL and EVALSHA are needed: without them no lock could be released)", err)
	}
	return err
}

// readServer fills f from INFO server. Valkey reports its mode as server_mode unless extended-redis-compat is on, and
// reports its own version in addition to a Redis version.
func readServer(info infoText, f *backend.Facts) {
	f.RunID = info.text("run_id")
	f.UptimeSecond = info.number("uptime_in_seconds")
	f.Version = cmp.Or(info.text("redis_version"), info.text("valkey_version"))
	f.Mode = cmp.Or(info.text("redis_mode"), info.text("server_mode"))
	if kind := info.text("server_name"); kind != "" && kind != "redis" {
		f.Kind = strings.TrimSpace(kind + " " + info.text(kind+"_version"))
	}
}

// clientAddr returns the addr field of CLIENT INFO, or "" if there is none.
func clientAddr(info string) string {
	for word := range strings.FieldsSeq(info) {
		if addr, ok := strings.CutPrefix(word, "addr="); ok {
			return addr
		}
	}
	return ""
}

// timeOf returns the answer to TIME in µs, or 0 if it is malformed.
func timeOf(v *value) int64 {
	if len(v.list) != 2 {
		return 0
	}
	sec, _ := strconv.ParseInt(v.list[0].word(), 10, 64)
	micro, _ := strconv.ParseInt(v.list[1].word(), 10, 64)
	return sec*1_000_000 + micro
}
