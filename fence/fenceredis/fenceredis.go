// Package fenceredis rejects stale writes to Redis. It checks the fencing token and runs the command atomically, in one
// script.
package fenceredis

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/fence"
	"github.com/redlock-go/redlock/internal/core/fips"
)

//go:embed fenced.lua
var source string

var script = newScript()

// newScript computes the SHA-1 by which Redis names a script. The hash protects no secret, so it is allowed even in a
// program that enforces FIPS 140.
func newScript() (s *redis.Script) {
	fips.Exempt(func() { s = redis.NewScript(source) })
	return s
}

// wordsMost is the most arguments that a script can pass on to a command.
const wordsMost = 7000

// Do runs one command on key and returns its reply. If a token higher than n was seen for key, it runs nothing and
// returns a *[fence.StaleError].
//
//	fenceredis.Do(ctx, client, "stock:7", uint64(lease.Fence()), "SET", "stock:7", 41)
//
// The token is stored in "fence:{key}" ([NumberKey]) without a TTL. The server needs persistence and must not evict
// keys, because a lost token lets stale writes through.
//
// The command runs on the master, also if it only reads and the client has read routing or a client-side cache.
//
// The command is sent once, whatever the client's MaxRetries. After a connection error it may have run, so check before
// you send it again. The token is recorded even if the command fails.
//
// The command may touch key and, in a Cluster, other keys of its slot. It has at most 7000 arguments, which are strings,
// numbers or byte slices. The keys a and {a} share a token, so use only one of them. c must be a client, not a pipeline.
//
// Do returns a *[fence.NumberError] for an invalid token, and otherwise the errors of the command and the connection.
func Do(ctx context.Context, c redis.Scripter, key string, n uint64, command ...any) (any, error) {
	if err := fence.Check(key, n); err != nil {
		return nil, err
	}
	switch _, queues := c.(redis.Pipeliner); {
	case queues:
		return nil, errors.New("fenceredis: a pipeline cannot return the reply: pass the client itself")
	case len(command) == 0:
		return nil, errors.New("fenceredis: no command: pass it after the fencing token")
	case len(command) > wordsMost:
		return nil, fmt.Errorf("fenceredis: a command of %d arguments: at most %d can be fenced; send it in parts", len(command), wordsMost)
	}

	reply, err := run(ctx, c, []string{NumberKey(key), key}, append([]any{strconv.FormatUint(n, 10)}, command...))
	if err != nil {
		return nil, err
	}

	// The script replies {1, the command's reply}, {1} if that is nil, or {0, the stored token} if it ran nothing.
	switch verdict, _ := reply[0].(int64); {
	case verdict == 1 && len(reply) > 1:
		return reply[1], nil
	case verdict == 1:
		return nil, nil //nolint:nilnil // the command's own nil
	}

	text, _ := reply[1].(string)
	highest, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		return nil, fmt.Errorf("fenceredis: the key %q does not contain a fencing token; delete it only when no stale writer can remain", NumberKey(key))
	}
	return nil, &fence.StaleError{Key: key, Fence: n, Highest: highest}
}

// run runs the script, which the server may not have cached yet.
func run(ctx context.Context, c redis.Scripter, keys []string, args []any) ([]any, error) {
	sender, ok := c.(processor)
	if !ok { // a custom Scripter
		return script.Run(ctx, c, keys, args...).Slice()
	}

	send := func(name, what string) *redis.Cmd {
		words := []any{name, what, len(keys)}
		for _, key := range keys {
			words = append(words, key)
		}

		cmd := redis.NewCmd(ctx, append(words, args...)...)
		cmd.SetFirstKeyPos(3) // a Cluster client routes by that argument
		sendOnce(ctx, sender, cmd, len(words))
		return cmd
	}

	cmd := send("evalsha", script.Hash())
	if redis.HasErrorPrefix(cmd.Err(), "NOSCRIPT") { // nothing has run, so the command may be sent again
		cmd = send("eval", source)
	}
	return cmd.Slice()
}

// NumberKey returns the key that stores the fencing token of key: "fence:{key}", or "fence:" followed by key if that has
// a hash tag. For a key with a closing brace but no hash tag, the result is in another slot, and a Cluster rejects the
// command with CROSSSLOT.
func NumberKey(key string) string {
	if i := strings.IndexByte(key, '{'); i >= 0 && strings.IndexByte(key[i+1:], '}') > 0 {
		return "fence:" + key
	}
	return "fence:{" + key + "}"
}
