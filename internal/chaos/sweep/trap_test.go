package sweep

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/faultproxy"
)

func encode(command string) []byte {
	words := strings.Fields(command)
	request := fmt.Appendf(nil, "*%d\r\n", len(words))
	for _, word := range words {
		request = fmt.Appendf(request, "$%d\r\n%s\r\n", len(word), word)
	}
	return request
}

// exchange is a request on a connection of its own.
type exchange struct{ isExecuted, isAnswered atomic.Bool }

// send returns when the request or its reply is held back, or both have passed.
func send(t *testing.T, gate faultproxy.Gate, command, reply string) *exchange {
	t.Helper()
	e := new(exchange)
	go func() {
		ctx, closeConnection := context.WithCancel(t.Context())
		defer closeConnection()
		gate.Request(ctx, encode(command))
		e.isExecuted.Store(true)
		gate.Reply(ctx, []byte(reply))
		e.isAnswered.Store(true)
	}()
	synctest.Wait()
	return e
}

// lastPlace returns the last place of an acquire.
func lastPlace(moment Moment, events string, servers ...int) Place {
	plan := Find(recordingOf(events+", -", servers...))
	places, _ := plan.Choose(Acquire, []Moment{moment}, 9)
	return places[len(places)-1]
}

func TestATrapStopsAnotherCopyAtTheSameRequest(t *testing.T) {
	for _, moment := range []Moment{BeforeRequest, AtReply} {
		synctest.Test(t, func(t *testing.T) {
			var stops atomic.Int32
			trap := NewTrap(lastPlace(moment, "get job, set job t, get job", 0), func() { stops.Add(1) })
			for _, command := range []string{"get p:job", "ping", "get other", "set p:job u"} {
				require.True(t, send(t, trap.Gate(0), command, "+OK").isAnswered.Load(), command)
			}
			require.False(t, trap.HasSprung())

			held, retry := send(t, trap.Gate(0), "get p:job", "+OK"), send(t, trap.Gate(0), "del p:job", "+OK")
			require.Equal(t, moment == AtReply, held.isExecuted.Load())
			require.False(t, held.isAnswered.Load())
			require.False(t, retry.isExecuted.Load())
			require.EqualValues(t, 1, stops.Load())

			trap.Lift()
			trap.Lift()
			synctest.Wait()
			require.True(t, held.isAnswered.Load())
			require.True(t, retry.isAnswered.Load())
		})
	}
}

func TestATrapStopsACopyAtAMajorityUnlessItIsLifted(t *testing.T) {
	for isLifted, want := range map[bool]int32{false: 1, true: 0} {
		synctest.Test(t, func(t *testing.T) {
			var stops atomic.Int32
			trap := NewTrap(lastPlace(BeforeRequest, "set job t", 0, 1, 2), func() { stops.Add(1) })
			send(t, trap.Gate(2), "set job u", "+OK")
			require.True(t, trap.HasSprung())
			require.False(t, trap.HasStopped())
			require.Zero(t, stops.Load())

			if isLifted {
				trap.Lift()
			}
			for server := range 2 {
				send(t, trap.Gate(server), "set job u", "+OK")
				require.Equal(t, want, stops.Load())
			}
		})
	}
}

func TestARecorderNotesWhichRequestsFailed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		recorder := &Recorder{Stamp: func() (time.Duration, int64) { return time.Second, 7 }}
		send(t, recorder.Gate(1), "evalsha h 1 job", "-NOSCRIPT")
		send(t, recorder.Gate(1), "eval a 1 job", ":1")
		require.Equal(t, "[{1 [[evalsha h 1 job]] 1s 7 true 1} {1 [[eval a 1 job]] 1s 7 false 2}]", fmt.Sprint(recorder.Requests()))
		require.Empty(t, recorder.connections.open)
	})
}

func TestTrap_WithAnyScriptMatchesAScriptByItsPosition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		place := lastPlace(BeforeRequest, "eval read-t 1 job, eval write-t 1 job", 0)
		exact, loose := NewTrap(place, func() {}), NewTrap(place.WithAnyScript(), func() {})
		for _, trap := range []*Trap{exact, loose} {
			require.True(t, send(t, trap.Gate(0), "eval read-u 1 job", ":1").isAnswered.Load())
			send(t, trap.Gate(0), "eval write-u 1 job", ":1")
			require.Equal(t, trap == loose, trap.HasSprung())
		}
	})
}
