// Package fenceredis rejects the commands of a stale holder on Redis. It checks the fencing token and runs the commands
// atomically, in one script.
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
// returns a *[fence.StaleError]. Read with Do too, since an earlier holder may still overwrite what a plain GET returned.
//
//	n := uint64(lease.Fence())
//	balance, err := fenceredis.Do(ctx, client, "balance:7", n, "GET", "balance:7")
//	// decide
//	_, err = fenceredis.Do(ctx, client, "balance:7", n, "SET", "balance:7", 30)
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
	replies, err := DoAll(ctx, c, []string{key}, n, command)
	if err != nil {
		return nil, err
	}
	return replies[0], nil
}

// DoAll is [Do] for the keys of a lease that holds several locks. If n passes for all keys, it runs the commands and
// returns their replies. No other command comes between them. If one fails, the rest do not run, and the earlier ones are not undone.
//
//	keys := []string{"{bank}:1", "{bank}:2"}
//	balances, err := fenceredis.DoAll(ctx, client, keys, n, []any{"GET", keys[0]}, []any{"GET", keys[1]})
//	// decide
//	_, err = fenceredis.DoAll(ctx, client, keys, n, []any{"SET", keys[0], 30}, []any{"SET", keys[1], 70})
//
// In a Cluster or a Ring the keys must have the same hash tag.
func DoAll(ctx context.Context, c redis.Scripter, keys []string, n uint64, commands ...[]any) ([]any, error) {
	if err := checkKeys(c, keys, n); err != nil {
		return nil, err
	}
	args, err := arguments(n, commands)
	if err != nil {
		return nil, err
	}

	var names []string
	for _, key := range keys {
		names = append(names, NumberKey(key), key)
	}
	reply, err := run(ctx, c, names, args)
	if err != nil {
		return nil, err
	}

	if position, _ := reply[0].(int64); position > 0 {
		return nil, refusal(keys[position-1], n, reply[1])
	}

	replies := make([]any, len(commands))
	for i := range replies {
		if one, _ := reply[1+i].([]any); len(one) > 0 { // it is empty for the command's own nil
			replies[i] = one[0]
		}
	}
	return replies, nil
}

// checkKeys returns an error unless c can fence keys with n.
func checkKeys(c redis.Scripter, keys []string, n uint64) error {
	if len(keys) == 0 {
		return errors.New("fenceredis: no keys: give at least one")
	}
	if err := fence.Check(keys[0], n); err != nil {
		return err
	}

	switch c.(type) {
	case redis.Pipeliner:
		return errors.New("fenceredis: a pipeline cannot return the reply: pass the client itself")
	case *redis.Ring: // it would use the shard of the first key for all, where a Cluster refuses
		for _, key := range keys {
			if hashTag(key) != hashTag(keys[0]) {
				return fmt.Errorf("fenceredis: %q and %q may be on different shards of the Ring: give them one hash tag", keys[0], key)
			}
		}
	}
	return nil
}

// arguments returns the script's ARGV.
func arguments(n uint64, commands [][]any) ([]any, error) {
	if len(commands) == 0 {
		return nil, errNoCommand
	}

	args := []any{strconv.FormatUint(n, 10)}
	for _, command := range commands {
		switch {
		case len(command) == 0:
			return nil, errNoCommand
		case len(command) > wordsMost:
			return nil, fmt.Errorf("fenceredis: a command of %d arguments: at most %d can be fenced; send it in parts", len(command), wordsMost)
		}

		args = append(args, len(command))
		args = append(args, command...)
	}
	return args, nil
}

var errNoCommand = errors.New("fenceredis: no command: pass it after the fencing token")

// refusal is the error for a key whose stored token did not let n pass.
func refusal(key string, n uint64, stored any) error {
	text, _ := stored.(string)
	highest, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		return fmt.Errorf("fenceredis: the key %q does not contain a fencing token; delete it only when no stale writer can remain", NumberKey(key))
	}
	return &fence.StaleError{Key: key, Fence: n, Highest: highest}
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

// hashTag returns the part of key that chooses its shard.
func hashTag(key string) string {
	_, rest, _ := strings.Cut(NumberKey(key), "{")
	tag, _, _ := strings.Cut(rest, "}")
	return tag
}
