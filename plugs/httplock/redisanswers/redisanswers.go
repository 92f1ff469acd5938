// Package redisanswers stores the responses of [httplock.Idempotent] in Redis, so that several servers can share them.
//
// All keys begin with "idempotency:", followed by the [httplock.Options.Namespace] and a colon if there is one. Each
// response is a string, and two sorted sets count them. The limits apply to each key prefix and namespace of a database,
// so all servers of a service need the same ones. The client's user needs these rights:
//
//	~idempotency:* +get +set +eval +evalsha +zadd +zcount +zincrby +zrange +zrem +zremrangebyscore +pttl +pexpire
//
// With only GET and SET the store works, but cannot apply its limits, and logs that. It also goes on without them
// if the counts fail, or take 250 ms longer than the response's own commands.
//
// A response is replayed after a plain GET, so also while the server takes no writes. Only the master can say that there
// is none, also if the client has read routing or a client-side cache. To that end the GET is repeated with a SET that
// changes nothing. With a client that reaches only replicas, requests with a new key get 503.
package redisanswers

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/plugs/httplock"
	"github.com/redlock-go/redlock/plugs/httplock/internal/stores"
	"github.com/redlock-go/redlock/plugs/internal/retention"
)

type builtin = stores.Builtin

// Answers is an [httplock.Answers] in Redis. Create it with [New] or [NewWithLimits]. It is safe for concurrent use.
type Answers struct {
	builtin
	client  redis.UniversalClient
	lasting time.Duration // 0 means for ever
	err     error         // why lasting is refused
	limits  httplock.Limits
	warned  atomic.Int64 // the minute of the last warning about the limits
}

// New returns a store with the default [httplock.Limits]. It keeps each response for the duration lasting; zero or less
// means for ever. With less than a second, every call returns an error that matches redlock.ErrConfig.
//
// The Redis need not be one of the lock's nodes. If it loses its data, by a restart, a failover, a flush or an eviction,
// retried requests are executed again.
func New(client redis.UniversalClient, lasting time.Duration) *Answers {
	return NewWithLimits(client, lasting, httplock.Limits{})
}

// NewWithLimits is like [New], with the given limits. Bytes counts a response as stored: JSON, with the body in base64.
func NewWithLimits(client redis.UniversalClient, lasting time.Duration, limits httplock.Limits) *Answers {
	limits.Bytes = cmp.Or(max(limits.Bytes, 0), httplock.DefaultLimitBytes)
	limits.Keys = cmp.Or(max(limits.Keys, 0), httplock.DefaultLimitKeys)
	a := &Answers{client: client, limits: limits}
	a.builtin = stores.NewBuiltin(a)
	a.lasting, a.err = retention.Resolve(lasting)
	return a
}

// Get implements [httplock.Answers].
func (a *Answers) Get(ctx context.Context, key string) (*httplock.Answer, error) {
	if a.err != nil {
		return nil, a.err
	}
	at := placesOf(key)

	// A replay must not wait for the write of read, which a server holds back in a failover or a shutdown.
	if lookup := stores.LookupOf(ctx); lookup != stores.UnderLock {
		answer, _, err := at.choose(a.glance(ctx, at.keys()))
		if answer != nil {
			return answer, nil
		}

		// With read routing a replica may have answered. The master is asked now, since a replay needs no lock.
		isEnough := err != nil || lookup == stores.BeforeLock
		if isEnough && !mayReadClusterReplicas(a.client) {
			return nil, err
		}
	}

	awaitRoom := startApart(ctx, func(ctx context.Context) error { return a.checkRoom(ctx, at) })
	answer, _, err := at.choose(a.read(ctx, at.keys()))
	if answer == nil && err == nil && errors.Is(awaitRoom(), httplock.ErrFull) {
		return nil, httplock.ErrFull
	}
	return answer, err
}

// Put implements [httplock.Answers].
func (a *Answers) Put(ctx context.Context, key string, answer *httplock.Answer) error {
	if a.err != nil {
		return a.err
	}
	text, err := encode(answer)
	if err == nil && len(text) > max(a.limits.Bytes, smallAnswer) { // it would displace all others, and then itself
		text, err = encode(answer.Receipt())
	}
	if err != nil {
		return err
	}

	at := placesOf(key)
	writing, endWriting := context.WithCancel(ctx)
	defer endWriting()
	awaitLimits := startApart(ctx, func(ctx context.Context) error {
		counted := a.count(ctx, at, len(text))
		<-writing.Done() // the answer itself may be among the displaced
		return a.displace(ctx, counted)
	})

	if err := a.write(ctx, at, answer, text); err != nil {
		return err
	}
	endWriting()

	// A failed count is no failed Put, or the middleware would keep the lock and write the stored answer again.
	if err := awaitLimits(); err != nil {
		a.warnOfLimits(err)
	}
	return nil
}

// write stores text, which stands for answer.
func (a *Answers) write(ctx context.Context, at places, answer *httplock.Answer, text []byte) error {
	// Requests of other prefixes hold other locks, so only NX keeps this answer from replacing one of theirs.
	place, how := at.own, redis.SetArgs{TTL: a.lasting}
	if stores.IsOwn(answer.Header, at.scope) {
		place = at.common
		how.Mode = "NX"
	}

	err := a.client.SetArgs(ctx, place, text, how).Err()
	if errors.Is(err, redis.Nil) {
		return a.putWhereTaken(ctx, at, text)
	}
	return err
}

// putWhereTaken stores an answer whose common key is taken: in place of an earlier one of its scope, or else beside it.
func (a *Answers) putWhereTaken(ctx context.Context, at places, text []byte) error {
	taken, err := decode(a.glance(ctx, []string{at.common})[0])
	if err != nil {
		return err
	}

	place := at.own
	if taken != nil && stores.IsOwn(taken.Header, at.scope) {
		place = at.common
	}
	return a.client.Set(ctx, place, text, a.lasting).Err()
}
