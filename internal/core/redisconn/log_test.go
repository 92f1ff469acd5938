package redisconn

import (
	"context"
	"fmt"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"
	"github.com/stretchr/testify/require"
)

// redisLines keeps what go-redis writes to its own log.
type redisLines struct {
	mu    sync.Mutex
	lines []string
}

func (l *redisLines) Printf(_ context.Context, format string, args ...any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lines = append(l.lines, fmt.Sprintf(format, args...))
}

// A node timeout may end between the dial and go-redis's asking for the connection.
// Each time that wrote a line to the standard error, beside WithLogger and its limit.
func TestClosedConnectionsAreNotLogged(t *testing.T) {
	log := &redisLines{}
	redis.SetLogger(log)
	t.Cleanup(logging.Enable)
	d := New(&redis.Options{Dialer: func(context.Context, string, string) (net.Conn, error) {
		here, there := net.Pipe()
		return here, there.Close()
	}})
	for _, connect := range connectors {
		_, err := connect(t.Context(), d, time.Second)
		require.Error(t, err)
	}
	log.mu.Lock()
	defer log.mu.Unlock()
	require.Empty(t, log.lines)
}
