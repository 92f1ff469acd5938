package nodes_test

import (
	"context"
	"flag"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/locktest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
	"github.com/redlock-go/redlock/redsync/redis/goredis/v9"
)

// This file checks that the lock goes where the application's client goes. It lists no harmless options: each field of
// go-redis' options gets a value (client_values_test.go), and real servers say where both have arrived
// (client_stage_test.go).

// goRedisOptions is a pointer to one of go-redis' structs of options.
type goRedisOptions struct{ reflect.Value }

func optionsOf[T any](opt T) goRedisOptions { return goRedisOptions{reflect.ValueOf(&opt)} }

// set sets the field, if these options have it.
func (o goRedisOptions) set(name string, value reflect.Value) {
	if field := o.Elem().FieldByName(name); field.IsValid() {
		field.Set(value)
	}
}

// has reports whether one of the fields is set.
func (o goRedisOptions) has(names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool {
		field := o.Elem().FieldByName(name)
		return field.IsValid() && !field.IsZero()
	})
}

// clientKind is a constructor of go-redis on one topology.
type clientKind struct {
	name     string
	topology topology
	options  func(addrs []string) goRedisOptions
	routing  string // the option that sends reads to replicas, if it has one
}

const failoverCluster = "NewFailoverClusterClient"

func failoverOptions(addrs []string) goRedisOptions {
	return optionsOf(redis.FailoverOptions{MasterName: "main", SentinelAddrs: addrs})
}

var clientKinds = []clientKind{
	{"NewFailoverClient", groupTopology, failoverOptions, "ReplicaOnly"},
	{failoverCluster, groupTopology, failoverOptions, "RouteRandomly"},
	{"NewUniversalClient on a group", groupTopology, func(addrs []string) goRedisOptions {
		return optionsOf(redis.UniversalOptions{MasterName: "main", Addrs: addrs})
	}, "RouteRandomly"},
	{"NewUniversalClient on a Cluster", clusterTopology, func(addrs []string) goRedisOptions {
		return optionsOf(redis.UniversalOptions{IsClusterMode: true, Addrs: addrs})
	}, "RouteRandomly"},
	{"NewUniversalClient on a server", serverTopology, func(addrs []string) goRedisOptions {
		return optionsOf(redis.UniversalOptions{Addrs: addrs})
	}, "RouteRandomly"},
	{"NewClusterClient", clusterTopology, func(addrs []string) goRedisOptions { return optionsOf(redis.ClusterOptions{Addrs: addrs}) }, "RouteRandomly"},
	{"NewClient", serverTopology, func(addrs []string) goRedisOptions { return optionsOf(redis.Options{Addr: addrs[0]}) }, ""},
	{"NewRing", serverTopology, func(addrs []string) goRedisOptions {
		return optionsOf(redis.RingOptions{Addrs: map[string]string{"shard": addrs[0]}})
	}, ""},
}

// newClient returns the application's client, or nil if go-redis would panic.
func (k clientKind) newClient(o goRedisOptions) redis.UniversalClient {
	switch opt := o.Interface().(type) {
	case *redis.Options:
		return redis.NewClient(opt)
	case *redis.ClusterOptions:
		return redis.NewClusterClient(opt)
	case *redis.RingOptions:
		return redis.NewRing(opt)
	case *redis.UniversalOptions:
		return redis.NewUniversalClient(opt)
	case *redis.FailoverOptions:
		if k.name == failoverCluster {
			return redis.NewFailoverClusterClient(opt)
		}
		if !opt.RouteByLatency && !opt.RouteRandomly {
			return redis.NewFailoverClient(opt)
		}
	}
	return nil
}

// isBrokenFailoverClient reports whether the failover client of o would panic at its first command, as in the oldest go-redis.
func isBrokenFailoverClient(o goRedisOptions) bool {
	return redis.Version() == "9.16.0" && o.has("MasterName") && o.has("StreamingCredentialsProvider")
}

// companions are the options beside the one that is played.
type companions struct {
	DB             int
	User, Password string
	Routing        bool
}

var everyCompanion = flag.Bool("companions.all", false, "try each option of go-redis with every combination of a database, a user and routing")

// allCompanions returns four combinations of a database, a user and routing, or with -companions.all every one.
func allCompanions() (all []companions) {
	if !*everyCompanion {
		return []companions{{}, {2, appUser, appPassword, true}, {2, openUser, "", false}, {0, openUser, "", true}}
	}
	for _, db := range []int{0, 2} {
		for _, routing := range []bool{false, true} {
			all = append(all, companions{db, "", "", routing}, companions{db, appUser, appPassword, routing}, companions{db, openUser, "", routing})
		}
	}
	return all
}

func (c companions) addTo(o goRedisOptions, kind clientKind) {
	o.set("DB", reflect.ValueOf(c.DB))
	o.set("Username", reflect.ValueOf(c.User))
	o.set("Password", reflect.ValueOf(c.Password))
	o.set(kind.routing, reflect.ValueOf(c.Routing))
}

// handOver is one way to give the lock a client or its options.
type handOver struct {
	name    string
	nodes   []redlock.Node
	err     error
	refusal string // a part of the error that the manual announces; "" if the lock must work
}

// handOvers returns the ways for client. o is a second copy of its options, since go-redis changes those that it is given.
func handOvers(client redis.UniversalClient, o goRedisOptions) []handOver {
	refusal := ""
	if _, isCluster := client.(*redis.ClusterClient); isCluster {
		switch {
		case o.has("MasterName") && o.has("DB", "OnConnect"):
			refusal = "hides which database"
		case o.has("ClusterSlots"):
			refusal = "ClusterSlots"
		}
	}
	universal := handOver{name: "Universal", nodes: redlock.Universal(client), refusal: refusal}
	pool := handOver{name: "one of several pools", refusal: refusal}
	pool.nodes, pool.err = goredis.NewPool(client).Voters(false)

	options := handOver{name: "options"}
	switch opt := o.Interface().(type) {
	case *redis.Options:
		options.nodes = []redlock.Node{redlock.Master(opt)}
	case *redis.UniversalOptions:
		options.nodes = redlock.UniversalOptions(opt)
		return []handOver{universal, pool, options}
	case *redis.FailoverOptions:
		options.nodes = []redlock.Node{redlock.Sentinel(opt)}
	case *redis.ClusterOptions:
		if opt.ClusterSlots != nil { // Cluster is documented to go by Addrs
			return []handOver{universal, pool}
		}
		options.nodes = redlock.Cluster(opt, 3)
	case *redis.RingOptions:
		universal.refusal = "Ring"
		return []handOver{universal, pool}
	}

	if o.has("ReadOnly", "ReplicaOnly", "RouteByLatency", "RouteRandomly") {
		options.refusal = "a replica has no vote"
	}
	return []handOver{universal, pool, options}
}

// With each option of each kind of client, the lock has the application's server, database and user, or is refused as the
// manual says. Where the application cannot connect, the lock cannot either.
func TestClientOptions_LeadTheLockWhereTheApplicationGoes(t *testing.T) {
	testmain.Long(t)
	if runApart(t, fmt.Sprintf("-companions.all=%t", *everyCompanion)) {
		return
	}
	stage := newClientStage(t)

	// A failover client's first lock listens for 2.3 s, so many cases run at once.
	var cases sync.WaitGroup
	var played int64
	running := make(chan struct{}, 100)
	for _, kind := range clientKinds {
		pair := stage.pairs[kind.topology]
		for _, field := range reflect.VisibleFields(kind.options(pair.given.addrs).Elem().Type()) {
			if !field.IsExported() {
				continue
			}
			value := pair.valueFor(t, field)
			if value == nil {
				continue
			}

			for _, with := range allCompanions() {
				options := func() goRedisOptions {
					o := kind.options(slices.Clone(pair.given.addrs))
					with.addTo(o, kind)
					o.set(field.Name, value())
					return o
				}

				played++
				running <- struct{}{}
				cases.Go(func() {
					defer func() { <-running }()
					t.Run(fmt.Sprintf("%s/%s/%v", kind.name, field.Name, with), func(t *testing.T) { stage.play(t, kind, options) })
				})
			}
		}
	}
	cases.Wait()

	// Few values keep the application from connecting, and most clients are handed over in three ways.
	require.Greater(t, stage.compared.Load(), 2*played, "too few locks were compared with their application")
}

// play connects the application, and then the lock in each way.
func (s *clientStage) play(t *testing.T, kind clientKind, options func() goRedisOptions) {
	client := kind.newClient(options())
	if client == nil {
		return
	}
	defer client.Close()
	if _, isPlain := client.(*redis.Client); isPlain && isBrokenFailoverClient(options()) {
		return
	}
	application, applicationErr := s.placeOfClient(t.Context(), client)

	for _, way := range handOvers(client, options()) {
		name := s.newLockName()
		err := way.err
		if err == nil {
			err = withLock(t.Context(), way.nodes, name, applicationErr == nil, func() {
				require.NoError(t, applicationErr, "%s: only the lock can connect", way.name)
				require.Equal(t, application, s.placeOfLock(t, name), way.name)
				s.compared.Add(1)
			})
		}

		switch {
		case way.refusal != "":
			require.ErrorIs(t, err, redlock.ErrConfig, way.name)
			require.ErrorContains(t, err, way.refusal, way.name)
		case applicationErr == nil:
			require.NoError(t, err, way.name)
		}
	}
}

// withLock calls fn while a new Locker holds the lock. It waits for Redis only if that is expected to answer.
func withLock(ctx context.Context, nodes []redlock.Node, name string, isPatient bool, fn func()) error {
	l, err := redlock.New(nodes, silently, redlock.WithKeyPrefix(prefixFor(nodes)), redlock.WithNodeTimeout(2*time.Second))
	if err != nil {
		return err
	}
	defer l.Close()

	wait := time.Duration(0)
	if isPatient {
		wait = redisproc.Patience
	}
	if _, err := l.Acquire(ctx, name, redlock.WithWait(wait)); err != nil {
		return err
	}
	fn()
	return nil
}

// A user that has no password is logged in, on the master and on the sentinels. A user whose password is empty gets that
// password, and no other.
func TestClientOptions_EmptyPasswordIsSent(t *testing.T) {
	testmain.Long(t)
	t.Parallel()
	g := locktest.StartGroup(t)
	for user, password := range map[string]string{"open": "nopass", "empty": ">"} {
		addUser(t, user, password, slices.Concat(g.Servers(), g.Sentinels)...)
	}
	setPassword(t, "secret", slices.Concat(g.Servers(), g.Sentinels)...) // the group's own connections stay logged in

	for _, user := range []string{"open", "empty"} {
		url := fmt.Sprintf("redis+sentinel://%s@%s/main?auth_empty_password=true&sentinel_username=%[1]s&sentinel_auth_empty_password=1",
			user, strings.Join(g.Addrs(), ","))
		var lists [][]redlock.Node

		// The oldest go-redis lacks these options.
		o := optionsOf(redis.FailoverOptions{MasterName: "main", SentinelAddrs: g.Addrs(), Username: user, SentinelUsername: user})
		o.set("AuthEmptyPassword", reflect.ValueOf(true))
		o.set("SentinelAuthEmptyPassword", reflect.ValueOf(true))
		if opt := o.Interface().(*redis.FailoverOptions); o.has("AuthEmptyPassword") {
			lists = append(lists, []redlock.Node{redlock.Sentinel(opt)}, []redlock.Node{clientOfGroup(t, *opt)})
		}

		sharesLocks(t, url, lists...)
	}
}
