package sentinel

import (
	"context"
	"strings"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/hedge"
	"github.com/redlock-go/redlock/internal/core/redisconn"
)

// This file lets the test doubles minisentinel and miniredis stand in for a group in test mode. A Watch learns the
// master's address once, and keeps it: minisentinel panics if it is asked for that address after its miniredis was
// closed.

// doubleRefusal is how minisentinel refuses SENTINEL MYID. A real sentinel that lacks it uses other words, and so does a
// server that is no sentinel.
const doubleRefusal = "ERR unknown command 'MYID'"

func isDoubleRefusal(err error) bool {
	return err != nil && strings.HasPrefix(err.Error(), doubleRefusal)
}

// hasDouble reports whether minisentinel has answered.
func (v *mergedView) hasDouble() bool {
	for _, s := range v.reports {
		if s.isDouble {
			return true
		}
	}
	return false
}

// keepDouble makes the server at addr the master for the life of the Watch. The new roster has no sentinels, so later
// lookups ask nobody.
func (w *Watch) keepDouble(addr string) {
	w.roster.Store(&roster{name: w.group.Name, doubleMaster: addr})
}

// findDouble is called before a failover client's Watch listens for its sentinels. It calls keepDouble if, in test
// mode, the client leads to miniredis, on which no sentinel announces itself. It reports whether it did so.
func (w *Watch) findDouble(ctx context.Context) (bool, error) {
	wire, isRedis := w.wire.(*Redis)
	server, canDial := w.group.hellos.(*redisconn.Dialer)
	if !isRedis || !canDial || !wire.testMode {
		return false, nil
	}

	conn, err := server.Dial(ctx, w.timeout)
	if err != nil {
		return false, explainHelloError(err)
	}
	defer conn.Close()

	var r [1]backend.Reply
	if err := hedge.Call(ctx, conn, w.timeout, []backend.Call{{Op: backend.Identify}}, r[:]); err != nil {
		return false, explainHelloError(err)
	}
	if !r[0].Miniredis {
		return false, nil
	}

	// The client's Dialer hides the address, so only the connection shows it.
	w.keepDouble(conn.(*redisconn.Conn).RemoteAddr().String())
	return true, nil
}
