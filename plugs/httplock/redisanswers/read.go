package redisanswers

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/core/hedge"
	"github.com/redlock-go/redlock/internal/core/redisconn"
)

// This file reads answers. One that is found is right, whoever had it. But a miss counts only from the master: a replica
// or a client-side cache may lack the latest answer, whose request would then be executed again.
//
// All reads go in a pipeline, which go-redis never serves from its cache. To trust a miss, it has a write that changes nothing.
// go-redis sends such a pipeline to the master, and a replica that gets it nevertheless refuses the write. So only GET
// and SET are needed, and both pass the client's hooks. Some users may run no script or transaction, and the client of
// a single member would bypass those hooks.

// movedPauses are the pauses before a read is repeated after a redirection. go-redis reloads a Cluster's slots in the
// background, at most every 200 ms. The first repeat is immediate, since it may only need the keys as the hooks send them.
var movedPauses = []time.Duration{0, 100 * time.Millisecond, 200 * time.Millisecond, 400 * time.Millisecond, 800 * time.Millisecond}

var errMoved = errors.New("redisanswers: the client has not found the key's new master yet, and a replica may lack the answer; " +
	"try again, or correct the client's ClusterSlots")

// emptyWrite is a write that changes nothing, and shows whether the server of a key is its master.
type emptyWrite struct {
	*redis.BoolCmd
	wasMoved bool
}

// newEmptyWrite returns a SET XX of a key that never exists. That key begins with the given one, so that the same rule
// of an ACL allows it. Its hash tag puts it on the server of sentKey, which is key as the client's hooks send it.
func newEmptyWrite(ctx context.Context, key, sentKey string) *emptyWrite {
	return &emptyWrite{BoolCmd: redis.NewBoolCmd(ctx, "set", key+"{"+sentKey+"}", "", "xx")}
}

// SetErr records a redirection, which go-redis follows without a trace. A master that has become a replica redirects the
// write, but answers the read of a client with read routing.
func (w *emptyWrite) SetErr(err error) {
	w.wasMoved = w.wasMoved || redis.HasErrorPrefix(err, "MOVED ")
	w.BoolCmd.SetErr(err)
}

// glance returns the GET of each key, from any server that the client reads from. It sends no write.
func (a *Answers) glance(ctx context.Context, keys []string) []*redis.StringCmd {
	pipe := a.client.Pipeline()
	gets := make([]*redis.StringCmd, len(keys))
	for i, key := range keys {
		gets[i] = pipe.Get(ctx, key)
	}
	execute(ctx, pipe, gets)
	return gets
}

// execute sends a pipeline, and gives its error to each GET without a result: go-redis sets a failed login on none.
func execute(ctx context.Context, pipe redis.Pipeliner, gets []*redis.StringCmd) {
	_, err := pipe.Exec(ctx)
	for _, get := range gets {
		if get.Err() == nil && get.Val() == "" {
			get.SetErr(err)
		}
	}
}

// read returns the GET of each key. A GET has the error redis.Nil only if the master lacks the key.
func (a *Answers) read(ctx context.Context, keys []string) []*redis.StringCmd {
	isMoved := func(get *redis.StringCmd) bool { return errors.Is(get.Err(), errMoved) }
	gets := a.readOnce(ctx, keys, keys)

	for _, pause := range movedPauses {
		if !slices.ContainsFunc(gets, isMoved) {
			break
		}

		// A failover redirects all clients at once, so the jitter spreads their repeats.
		select {
		case <-ctx.Done():
			return gets
		case <-time.After(hedge.NewJitter().Shorten(pause)):
		}

		sentKeys := make([]string, len(gets))
		for i, get := range gets {
			sentKeys[i] = keyOf(get)
		}
		gets = a.readOnce(ctx, keys, sentKeys)
	}
	return gets
}

// keyOf returns the key of a GET that has passed the client's hooks, which may have added a prefix.
func keyOf(get *redis.StringCmd) string { return fmt.Sprint(get.Args()[1]) }

// readOnce is one try of read. sentKeys are the keys as the client's hooks are expected to send them.
func (a *Answers) readOnce(ctx context.Context, keys, sentKeys []string) []*redis.StringCmd {
	pipe := a.client.Pipeline()
	writes := make([]*emptyWrite, len(keys))
	gets := make([]*redis.StringCmd, len(keys))
	for i, key := range keys {
		// The write comes first, since go-redis leaves a replica if that refuses the first command.
		writes[i] = newEmptyWrite(ctx, key, sentKeys[i])
		_ = pipe.Process(ctx, writes[i]) // only queues the command
		gets[i] = pipe.Get(ctx, key)
	}
	execute(ctx, pipe, gets)

	// Other refusals of the write, as with a full memory, say nothing against the read.
	for i, get := range gets {
		isMissing := errors.Is(get.Err(), redis.Nil)
		wroteElsewhere := writes[i].wasMoved || keyOf(get) != sentKeys[i]
		switch {
		case isMissing && redis.HasErrorPrefix(writes[i].Err(), "READONLY "):
			get.SetErr(fmt.Errorf("redisanswers: a replica may lack the answer; "+
				"give the store a client of the master, without ReplicaOnly or ReadOnly: %w", writes[i].Err()))
		case isMissing && wroteElsewhere && mayReadClusterReplicas(a.client):
			get.SetErr(errMoved)
		}
	}
	return gets
}

// mayReadClusterReplicas reports whether a replica of a Cluster may answer the reads of c. Without read routing it
// redirects them, as it does writes.
func mayReadClusterReplicas(c redis.UniversalClient) bool {
	switch c := redisconn.Unwrap(c).(type) {
	case *redis.Client, *redis.Ring:
		return false
	case *redis.ClusterClient:
		return c.Options().ReadOnly
	}
	return true
}
