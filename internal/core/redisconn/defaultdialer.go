package redisconn

import (
	"context"
	"net"
	"reflect"
	"runtime"
	"strings"
)

// IsDefaultDialer reports whether a client's dialer is the one that go-redis fills in
// where the user gave none. It is bound to that client's DialTimeout, which over
// TLS even a context does not shorten, so it is left out. go-redis does not tell
// it apart, but by its name (which is longer where NewDialer was inlined).
func IsDefaultDialer(dial func(context.Context, string, string) (net.Conn, error)) bool {
	if dial == nil {
		return true
	}
	f := runtime.FuncForPC(reflect.ValueOf(dial).Pointer())
	return f != nil && strings.HasPrefix(f.Name(), "github.com/redis/go-redis/v9.") && strings.Contains(f.Name(), "NewDialer.")
}
