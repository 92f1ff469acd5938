// Package redisanswers stores the responses of [httplock.Idempotent] in Redis, so that several servers can share them.
//
// Each response is a string key that begins with "idempotency:", followed by the [httplock.Options.Namespace] and a
// colon if there is one. [NewWithLimits] counts the responses in two sorted sets with the same beginning, {limits}:keys
// and {limits}:bytes. So the limits apply to each namespace of a database, and all its servers need the same ones.
//
// Responses are read from the master, also if the client has read routing or a client-side cache. To that end each GET
// goes with a SET that changes nothing. With a client that reaches only replicas, requests with a new key get 503.
package redisanswers

import (
	"cmp"
	"context"
	_ "embed"
	"encoding/json"
	"errors"
	"log/slog"
	"strconv"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/plugs/httplock"
	"github.com/redlock-go/redlock/plugs/internal/retention"
)

// smallAnswer is the size of the JSON up to which an answer takes about as much room as its receipt.
const smallAnswer = 512

//go:embed count.lua
var countSource string

var countScript = redis.NewScript(countSource)

// Answers is an [httplock.Answers] in Redis. Create it with [New] or [NewWithLimits]. It is safe for concurrent use.
type Answers struct {
	client  redis.UniversalClient
	lasting time.Duration    // 0 means for ever
	limits  *httplock.Limits // nil means none
}

// New returns a store that keeps each response for the duration lasting; zero or less means for ever. Nothing limits
// its size, so prefer [NewWithLimits]. The Redis need not be one of the lock's nodes. If it loses its data, by a
// restart, a failover, a flush or an eviction, retried requests are executed again.
func New(client redis.UniversalClient, lasting time.Duration) *Answers {
	return &Answers{client: client, lasting: retention.Resolve(lasting)}
}

// NewWithLimits is like [New], with the given limits. Bytes counts a response as stored: JSON, with the body in base64.
func NewWithLimits(client redis.UniversalClient, lasting time.Duration, limits httplock.Limits) *Answers {
	limits.Bytes = cmp.Or(max(limits.Bytes, 0), httplock.DefaultLimitBytes)
	limits.Keys = cmp.Or(max(limits.Keys, 0), httplock.DefaultLimitKeys)
	a := New(client, lasting)
	a.limits = &limits
	return a
}

// Get implements [httplock.Answers].
func (a *Answers) Get(ctx context.Context, key string) (*httplock.Answer, error) {
	var keys *redis.IntCmd
	get := a.read(ctx, []string{key}, func(pipe redis.Pipeliner) {
		if a.limits != nil {
			keysSet, _ := setsOf(key)
			keys = pipe.ZCount(ctx, keysSet, strconv.FormatInt(time.Now().UnixMilli(), 10), "+inf")
		}
	})[0]

	switch {
	case !errors.Is(get.Err(), redis.Nil):
		return decode(get)
	case a.limits != nil && keys.Val() >= int64(a.limits.Keys): // an error of the count alone is no reason to refuse a request
		return nil, httplock.ErrFull
	}
	return nil, nil //nolint:nilnil // as Answers wants it
}

// Put implements [httplock.Answers].
func (a *Answers) Put(ctx context.Context, key string, answer *httplock.Answer) error {
	text, err := json.Marshal(answer)
	if err == nil && a.limits != nil && len(text) > max(a.limits.Bytes, smallAnswer) { // it would displace all others, and then itself
		text, err = json.Marshal(answer.Receipt())
	}
	if err != nil {
		return err
	}

	if err := a.client.Set(ctx, key, text, a.lasting).Err(); err != nil {
		return err
	}

	if a.limits == nil { // an answer that is counted could be displaced by a store with limits
		return nil
	}

	// A failed count is no failed Put, or the middleware would keep the lock and write the stored answer again.
	if err := a.count(ctx, key, len(text)); err != nil {
		slog.Warn("redlock: an answer is stored, but the limits of the store could not be applied; "+
			"they need scripts and sorted sets on the keys idempotency:*", "error", err)
	}
	return nil
}

// count adds an answer to the sets, and replaces the answers that it displaces by their receipts.
func (a *Answers) count(ctx context.Context, key string, size int) error {
	if size <= smallAnswer {
		size = 0
	}
	keysSet, bytesSet := setsOf(key)
	displaced, err := countScript.Run(ctx, a.client, []string{keysSet, bytesSet},
		key, size, a.limits.Bytes, time.Now().UnixMilli(), a.lasting.Milliseconds()).StringSlice()
	if err != nil {
		return err
	}

	gets := a.read(ctx, displaced, func(redis.Pipeliner) {})

	// KeepTTL lets a receipt expire when its answer would have. Without XX, a key that has just expired would stay for ever.
	writes := a.client.Pipeline()
	var failed error
	for i, key := range displaced {
		if receipt, err := receiptOf(gets[i]); err == nil {
			writes.SetXX(ctx, key, receipt, redis.KeepTTL)
		} else if !errors.Is(err, redis.Nil) {
			failed = err
		}
	}
	_, err = writes.Exec(ctx)
	return errors.Join(failed, err)
}

// setsOf returns the sets that count the answers in the namespace of key. Their hash tag puts both on one server of a
// Cluster or a Ring.
func setsOf(key string) (keysSet, bytesSet string) {
	prefix := "idempotency:"
	if strings.HasPrefix(key, prefix) {
		prefix = key[:strings.LastIndex(key, ":")+1]
	}
	return prefix + "{limits}:keys", prefix + "{limits}:bytes"
}

func decode(get *redis.StringCmd) (*httplock.Answer, error) {
	text, err := get.Bytes()
	if err != nil {
		return nil, err
	}
	answer := new(httplock.Answer)
	return answer, json.Unmarshal(text, answer)
}

func receiptOf(get *redis.StringCmd) ([]byte, error) {
	answer, err := decode(get)
	if err != nil {
		return nil, err
	}
	return json.Marshal(answer.Receipt())
}
