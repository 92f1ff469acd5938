package redisanswers

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/core/redisconn"
)

// This file reads answers from the master, whatever the client does with reads. A replica or a client-side cache may lack
// the latest answer, whose request would then be executed again.
//
// The reads go in a pipeline, which go-redis never serves from its cache, together with a write that changes nothing.
// go-redis sends such a pipeline to the master, and a replica that gets it nevertheless refuses the write. So only GET
// and SET are needed, and both pass the client's hooks. Some users may run no script or transaction, and the client of
// a single member would bypass those hooks.

// After a redirection go-redis reloads a Cluster's slots in the background, at most every 200 ms.
const (
	movedPause = 50 * time.Millisecond
	movedTries = 20
)

var errMoved = errors.New("redisanswers: the client has not found the key's new master yet, and a replica may lack the answer; " +
	"try again, or correct the client's ClusterSlots")

// emptyWrite is a write that changes nothing, and shows whether the server of a key is its master.
type emptyWrite struct {
	*redis.BoolCmd
	wasMoved bool
}

// newEmptyWrite returns a SET XX of a key that never exists. That key begins with the given one, so that the same rule
// of an ACL allows it, and its hash tag puts it on the same server.
func newEmptyWrite(ctx context.Context, key string) *emptyWrite {
	return &emptyWrite{BoolCmd: redis.NewBoolCmd(ctx, "set", key+"{"+key+"}", "", "xx")}
}

// SetErr records a redirection, which go-redis follows without a trace. A master that has become a replica redirects the
// write, but answers the read of a client with read routing.
func (w *emptyWrite) SetErr(err error) {
	w.wasMoved = w.wasMoved || redis.HasErrorPrefix(err, "MOVED ")
	w.BoolCmd.SetErr(err)
}

// read returns the GET of each key, and runs more in the same round trip. A GET has the error redis.Nil only if the master
// lacks the key.
func (a *Answers) read(ctx context.Context, keys []string, more ...redis.Cmder) []*redis.StringCmd {
	isMoved := func(get *redis.StringCmd) bool { return errors.Is(get.Err(), errMoved) }
	for try := 1; ; try++ {
		gets := a.readOnce(ctx, keys, more)
		if try == movedTries || !slices.ContainsFunc(gets, isMoved) {
			return gets
		}

		select {
		case <-ctx.Done():
			return gets
		case <-time.After(movedPause):
		}
	}
}

func (a *Answers) readOnce(ctx context.Context, keys []string, more []redis.Cmder) []*redis.StringCmd {
	pipe := a.client.Pipeline()
	writes := make([]*emptyWrite, len(keys))
	gets := make([]*redis.StringCmd, len(keys))
	for i, key := range keys {
		// The write comes first, since go-redis leaves a replica if that refuses the first command.
		writes[i] = newEmptyWrite(ctx, key)
		_ = pipe.Process(ctx, writes[i]) // only queues the command
		gets[i] = pipe.Get(ctx, key)
	}
	_ = pipe.BatchProcess(ctx, more...)
	_, err := pipe.Exec(ctx)

	// An answer that was found is right, whoever had it. Other refusals of the write, as with a full memory, say nothing
	// against the read.
	for i, get := range gets {
		switch isMissing := errors.Is(get.Err(), redis.Nil); {
		case get.Err() == nil && get.Val() == "": // go-redis sets a failed login on none of the commands
			get.SetErr(err)
		case isMissing && redis.HasErrorPrefix(writes[i].Err(), "READONLY "):
			get.SetErr(fmt.Errorf("redisanswers: a replica may lack the answer; give the store a client of the master, without ReplicaOnly: %w", writes[i].Err()))
		case isMissing && writes[i].wasMoved && !isRedirectedForReads(a.client):
			get.SetErr(errMoved)
		}
	}
	return gets
}

// isRedirectedForReads reports whether the replicas of a Cluster refuse the reads of c, as they do without read routing.
func isRedirectedForReads(c redis.UniversalClient) bool {
	cluster, ok := redisconn.Unwrap(c).(*redis.ClusterClient)
	return ok && !cluster.Options().ReadOnly
}
