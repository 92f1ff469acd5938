package redisconn

import (
	"context"
	"errors"
	"reflect"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/auth"

	"github.com/redlock-go/redlock/internal/core/backend"
)

// This file takes from go-redis' options what says where a client goes, and as whom. TestClientOptions in test/nodes
// plays every field of every kind of options on real servers, and fails if one is missing here.

// ClientOptions are the kinds of options from which a node is made.
type ClientOptions interface {
	redis.Options | redis.FailoverOptions | redis.ClusterOptions
}

// authEmptyPassword is the option with which go-redis logs in as a user that has no password.
const authEmptyPassword = "AuthEmptyPassword"

// serverFields are the options that apply to a single connection. The others configure a pool or its routing. They go
// by name, since the kinds of options share no type, and the oldest go-redis lacks some.
var serverFields = []string{
	"Network", "Addr", "Dialer", "TLSConfig", "DB", "OnConnect", "ClientName", "ReadBufferSize", "WriteBufferSize",
	"Username", "Password", authEmptyPassword, "CredentialsProvider", "CredentialsProviderContext", "StreamingCredentialsProvider",
}

// ServerOptions returns the options with which a client of opt reaches a server, logs in and selects its database.
func ServerOptions[T ClientOptions](opt *T) redis.Options {
	var server redis.Options
	from := reflect.ValueOf(opt).Elem()
	to := reflect.ValueOf(&server).Elem()
	for _, name := range serverFields {
		if field := from.FieldByName(name); field.IsValid() {
			to.FieldByName(name).Set(field)
		}
	}
	return server
}

// isSet reports whether this go-redis has the Boolean option, and opt turns it on.
func isSet[T ClientOptions](opt *T, option string) bool {
	field := reflect.ValueOf(opt).Elem().FieldByName(option)
	return field.IsValid() && field.Bool()
}

// SentinelPassword returns the password with which a client of opt logs in to its sentinels.
func SentinelPassword(opt *redis.FailoverOptions) string {
	return backend.PasswordToSend(opt.SentinelUsername, opt.SentinelPassword, isSet(opt, "SentinelAuthEmptyPassword"))
}

// Credentials returns the user and the password for a new connection, with the precedence of go-redis. opt must be the
// Options of a [Dialer], in which [New] has adapted a streaming provider.
func Credentials(ctx context.Context, opt *redis.Options) (username, password string, err error) {
	switch {
	case opt.CredentialsProviderContext != nil:
		username, password, err = opt.CredentialsProviderContext(ctx)
	case opt.CredentialsProvider != nil:
		username, password = opt.CredentialsProvider()
	default:
		username, password = opt.Username, opt.Password
	}
	return username, backend.PasswordToSend(username, password, isSet(opt, authEmptyPassword)), err
}

// currentCredentials adapts a streaming provider, so that each new connection fetches the current credentials. When
// they expire, the server closes the connection and the pipeline reconnects.
func currentCredentials(p auth.StreamingCredentialsProvider) func(context.Context) (string, string, error) {
	return func(context.Context) (username, password string, err error) {
		credentials, unsubscribe, err := p.Subscribe(&noopListener{})
		if err != nil {
			return "", "", err
		}
		if unsubscribe != nil {
			defer func() { err = errors.Join(err, unsubscribe()) }()
		}

		username, password = credentials.BasicAuth()
		return username, password, nil
	}
}

// noopListener ignores updates of the credentials.
type noopListener struct{ _ byte } // not empty, so that each has an address of its own

func (*noopListener) OnNext(auth.Credentials) {}

func (*noopListener) OnError(error) {}

// HasOwnNewClient reports whether opt has a NewClient that may change a server's options. go-redis fills in
// redis.NewClient if there is none, which changes nothing.
func HasOwnNewClient(opt *redis.ClusterOptions) bool {
	return opt.NewClient != nil && reflect.ValueOf(opt.NewClient).Pointer() != reflect.ValueOf(redis.NewClient).Pointer()
}
