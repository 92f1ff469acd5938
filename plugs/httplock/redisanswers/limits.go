package redisanswers

import (
	"cmp"
	"context"
	_ "embed"
	"errors"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/plugs/httplock"
	"github.com/redlock-go/redlock/plugs/httplock/internal/stores"
)

// This file counts the answers, and keeps them within the limits.

const (
	// smallAnswer is the size of the JSON up to which an answer is never replaced, since its receipt would save little.
	smallAnswer = 560
	// memberLength is how much of its digest stands for a key in the set of all keys. Two that are equal count as one.
	memberLength = 14
	// apartTime bounds the work on the limits that goes on after its request.
	apartTime = 5 * time.Second
)

// patience is how long a request waits for the limits once its own commands are done. Tests change it.
var patience = 250 * time.Millisecond

var errLate = errors.New("redisanswers: the counts are late; check the servers, above all that of the hash tag {limits}")

//go:embed count.lua
var countSource string

var countScript = redis.NewScript(countSource)

// setsOf returns the sets that count the answers of a scope in the namespace of a common key. Each scope has its own, so
// that staging cannot fill the store of production. Their hash tag puts all on one server of a Cluster or a Ring.
func setsOf(common, scope string) (keysSet, bytesSet string) {
	prefix := "idempotency:"
	if strings.HasPrefix(common, prefix) {
		prefix = common[:strings.LastIndex(common, ":")+1]
	}

	keysSet, bytesSet = prefix+"{limits}:keys", prefix+"{limits}:bytes"
	if scope == "" {
		return keysSet, bytesSet
	}
	return stores.Key(keysSet, scope), stores.Key(bytesSet, scope)
}

// startApart starts work on the limits beside a request's own commands, and returns a brief wait for its result. The sets
// may be on another server than the answer, and a shared pipeline would hang or fail with that server.
func startApart(ctx context.Context, work func(context.Context) error) (await func() error) {
	result := make(chan error, 1) // buffered, since the request may have gone on
	go func() {
		// The work outlives its request, or the answers that a late count displaces would stay whole.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), apartTime)
		defer cancel()
		result <- work(ctx)
	}()

	return func() error {
		select {
		case err := <-result:
			return err
		case <-time.After(patience):
			return errLate
		}
	}
}

// checkRoom returns [httplock.ErrFull] if the keys that have not expired reach their limit: those of the scope, and
// those without one.
func (a *Answers) checkRoom(ctx context.Context, at places) error {
	// The write takes the pipeline to the master. With read routing, a replica that lags would count too few.
	pipe := a.client.Pipeline()
	unscoped, _ := setsOf(at.common, "")
	_ = pipe.Process(ctx, newEmptyWrite(ctx, unscoped, unscoped)) // only queues the command

	var counts []*redis.IntCmd
	for _, scope := range slices.Compact([]string{"", at.scope}) {
		keysSet, _ := setsOf(at.common, scope)
		counts = append(counts, pipe.ZCount(ctx, keysSet, strconv.FormatInt(time.Now().UnixMilli(), 10), "+inf"))
	}
	_, err := pipe.Exec(ctx)

	var keys int64
	for _, count := range counts {
		keys += count.Val()
	}
	if keys >= int64(a.limits.Keys) {
		return httplock.ErrFull
	}
	return err
}

// count adds an answer of the given size to the sets. The result has the keys of the answers that it displaces.
func (a *Answers) count(ctx context.Context, at places, size int) *redis.Cmd {
	if size <= smallAnswer {
		size = 0
	}
	member := at.key
	if at.scope != "" {
		member = at.common[len(at.common)-memberLength:]
	}

	keysSet, bytesSet := setsOf(at.common, at.scope)
	return countScript.Run(ctx, a.client, []string{keysSet, bytesSet},
		at.key, size, a.limits.Bytes, time.Now().UnixMilli(), a.lasting.Milliseconds(), member)
}

// displace replaces the answers that a count has displaced by their receipts.
func (a *Answers) displace(ctx context.Context, counted *redis.Cmd) error {
	displaced, err := counted.StringSlice()
	if err != nil {
		return err
	}

	var all []places
	var keys []string
	for _, key := range displaced {
		at := placesOf(key)
		all = append(all, at)
		keys = append(keys, at.keys()...)
	}
	gets := a.read(ctx, keys)

	// KeepTTL lets a receipt expire when its answer would have. Without XX, a key that has just expired would stay for ever.
	writes := a.client.Pipeline()
	var failed error
	for _, at := range all {
		answer, place, err := at.choose(gets)
		gets = gets[len(at.keys()):]
		if answer == nil {
			failed = cmp.Or(err, failed)
			continue
		}

		receipt, err := encode(answer.Receipt())
		if err != nil {
			return err
		}
		writes.SetXX(ctx, place, receipt, redis.KeepTTL)
	}
	_, err = writes.Exec(ctx)
	return errors.Join(failed, err)
}

// warnOfLimits logs once a minute, since a user without the rights fails with each answer.
func (a *Answers) warnOfLimits(err error) {
	minute := time.Now().Unix() / 60
	if a.warned.Swap(minute) != minute {
		slog.Warn("redlock: an answer is stored, but the limits of the store could not be applied; "+
			"they need scripts and sorted sets on the keys idempotency:*", "error", err)
	}
}
