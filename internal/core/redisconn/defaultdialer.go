package redisconn

import (
	"context"
	"net"
	"reflect"
	"runtime"
	"strings"
)

// IsDefaultDialer reports whether dial is nil, or is the dialer that go-redis installs if the user gave none. That
// dialer must not be used, because it is bound to its client's DialTimeout, which over TLS even a context cannot
// shorten. It can be recognized only by its function name, which is longer if NewDialer was inlined.
//
// [New] does not check this. Code that copies the options of an existing client must, and then leaves that dialer out.
func IsDefaultDialer(dial func(context.Context, string, string) (net.Conn, error)) bool {
	if dial == nil {
		return true
	}
	f := runtime.FuncForPC(reflect.ValueOf(dial).Pointer())
	return f != nil && strings.HasPrefix(f.Name(), "github.com/redis/go-redis/v9.") && strings.Contains(f.Name(), "NewDialer.")
}
