package nodes_test

import (
	"context"
	"crypto/tls"
	"net"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/auth"
)

// This file gives each field of go-redis' options a value for client_options_test.go. The value goes by the field's type,
// and leads to another server, database or user wherever that type allows it.

func fixed[T any](value T) func() reflect.Value {
	return func() reflect.Value { return reflect.ValueOf(value) }
}

// valueFor returns a function that makes a value for the field. For a type that it does not know it fails the test
// and returns nil, since a function or an interface without behaviour would show nothing.
func (p targetPair) valueFor(t *testing.T, field reflect.StructField) func() reflect.Value {
	for _, value := range slices.Concat(p.values(), newerValues) {
		if value().Type().AssignableTo(field.Type) {
			return value
		}
	}

	switch kind := field.Type; {
	case kind.Kind() == reflect.Pointer:
		return func() reflect.Value { return reflect.New(kind.Elem()) }
	case reflect.Zero(kind).CanInt(), reflect.Zero(kind).CanUint(): // an enumeration
		return func() reflect.Value { return reflect.ValueOf(1).Convert(kind) }
	}
	t.Errorf("go-redis has the option %s of type %v: add a value of that type, which changes the server, the database or the user if it can", field.Name, field.Type)
	return nil
}

// values returns the makers of values, at most one for each type.
func (p targetPair) values() []func() reflect.Value {
	return []func() reflect.Value{
		fixed(true), fixed(2), fixed(time.Minute), fixed(p.twin.addrs[0]),
		func() reflect.Value { return reflect.ValueOf(slices.Clone(p.twin.addrs)) },
		fixed(map[string]string{"shard": p.twin.addrs[0]}),

		// No version fits this, so a client that obeys it fails at once, and one that ignores it connects.
		fixed(&tls.Config{MinVersion: tls.VersionTLS13, MaxVersion: tls.VersionTLS12, ServerName: "redis"}),

		fixed(func(ctx context.Context, network, addr string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, p.toTwin(addr))
		}),
		fixed(func(context.Context) ([]redis.ClusterSlot, error) {
			return []redis.ClusterSlot{{End: 16383, Nodes: []redis.ClusterNode{{Addr: p.twin.addrs[0]}}}}, nil
		}),
		fixed(func(opt *redis.Options) *redis.Client {
			opt.Addr = p.toTwin(opt.Addr)
			opt.Username, opt.Password = otherUser, otherPassword
			return redis.NewClient(opt)
		}),
		fixed(func(ctx context.Context, cn *redis.Conn) error {
			return cn.AuthACL(ctx, otherUser, otherPassword).Err()
		}),
		fixed(func() (string, string) { return otherUser, otherPassword }),
		fixed(func(context.Context) (string, string, error) { return otherUser, otherPassword, nil }),
		fixed(otherUserStream{}),

		// These types have no say in where a connection goes.
		fixed(func(context.Context, *redis.Client) bool { return true }),
		fixed(func(shards []string) redis.ConsistentHash { return firstShard(shards) }),
		fixed(func(int) time.Duration { return time.Millisecond }),
		fixed(func(string, []string) bool { return true }),
		fixed(noLimit{}),
		fixed(firstShard{}),
		func() reflect.Value { return reflect.ValueOf(redis.NewPushNotificationProcessor()) },
	}
}

// toTwin returns the twin's counterpart of a given address, and any other address as it is.
func (p targetPair) toTwin(addr string) string {
	if i := slices.Index(p.given.addrs, addr); i >= 0 {
		return p.twin.addrs[i]
	}
	return addr
}

// otherUserStream is a streaming provider of otherUser's credentials.
type otherUserStream struct{}

func (otherUserStream) Subscribe(auth.CredentialsListener) (auth.Credentials, auth.UnsubscribeFunc, error) {
	return auth.NewBasicCredentials(otherUser, otherPassword), func() error { return nil }, nil
}

// noLimit is a redis.Limiter.
type noLimit struct{}

func (noLimit) Allow() error       { return nil }
func (noLimit) ReportResult(error) {}

// firstShard is the hash of a Ring, and the ShardPicker of a Cluster client.
type firstShard []string

func (s firstShard) Get(string) string { return s[0] }
func (firstShard) Next(int) int        { return 0 }
