package redisconn_test

import (
	"fmt"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/redisconn"
	"github.com/redlock-go/redlock/internal/testing/redistest"
)

// A poll, a release, a grant and a Leave run as many commands in a long queue as in a short one.
func TestTheCostOfAGrantDoesNotGrowWithTheQueue(t *testing.T) {
	s := redistest.Start(t, 1, redisproc.Options{})[0]
	admin := redistest.Admin(t, s)
	conn := redisconn.ConnTo(t, &redis.Options{Addr: s.Addr()}, time.Minute)
	calls := regexp.MustCompile(`cmdstat_(z\w+|publish):calls=(\d+)`)
	cost := func(length int, role backend.Role, round func(last string) []backend.Call) (commands int) {
		require.NoError(t, admin.FlushAll(t.Context()).Err())
		batch := []backend.Call{onQueue(trying("holder", "", 0))}
		for i := 1; i <= length; i++ {
			c := entering(backend.Entry("c", uint64(i), role), int64(i))
			c.Lease = time.Hour
			batch = append(batch, onQueue(c))
		}

		redistest.Do(t, conn, batch...)
		require.NoError(t, admin.ConfigResetStat(t.Context()).Err())
		for _, c := range round(batch[length].Who) {
			require.NoError(t, redistest.Do(t, conn, onQueue(c))[0].Err)
		}

		for _, found := range calls.FindAllStringSubmatch(admin.Info(t.Context(), "commandstats").Val(), -1) {
			n, err := strconv.Atoi(found[2])
			require.NoError(t, err)
			commands += n
		}
		require.Positive(t, commands)
		return commands
	}

	grant := func(last string) []backend.Call {
		return []backend.Call{entering(last, 1<<40), freeing("holder"), trying("t", last, 1<<40), trying("t", "c.1w", 1), leaving("c.1w")}
	}
	require.Equal(t, cost(20, backend.RoleOther, grant), cost(500, backend.RoleOther, grant))
	poll := func(last string) []backend.Call { return []backend.Call{entering(last, 1<<40), leaving("c.1r")} }
	require.Equal(t, cost(20, backend.RoleReader, poll), cost(500, backend.RoleReader, poll))
}

// The caller indexes its locks by KeyState.Index, so no other shape than the scripts' may pass.
func TestStrangeAnswersOfTheQueueAreErrors(t *testing.T) {
	keyState := func(index int) string {
		return fmt.Sprintf("*5\r\n:%d\r\n%s:5\r\n%s%s", index, redisconn.Bulk("string"), redisconn.Bulk("t"), redisconn.Bulk(""))
	}

	read := backend.Call{Op: backend.Read, Also: []backend.Names{namesOf("j")}}
	all := read
	all.Op = backend.Acquire
	const four = ":1\r\n:1\r\n:1\r\n:1\r\n"
	for name, c := range map[string]struct {
		call backend.Call
		says string
		want backend.Code
	}{
		"two sights":         {read, "*2\r\n" + keyState(0) + keyState(1), backend.OK},
		"one twice":          {read, "*2\r\n" + keyState(1) + keyState(1), backend.Error},
		"of no lock":         {read, "*1\r\n" + keyState(2), backend.Error},
		"below zero":         {read, "*1\r\n" + keyState(-1), backend.Error},
		"a short sight":      {read, "*1\r\n*1\r\n:0\r\n", backend.Error},
		"a refusal":          {all, "*3\r\n:0\r\n:7\r\n*1\r\n" + keyState(1), backend.Held},
		"a grant with sight": {all, "*3\r\n:1\r\n:7\r\n*1\r\n" + keyState(1), backend.Error},
		"a place":            {entering("c.1w", 1), "*6\r\n:1\r\n" + four + "*0\r\n", backend.OK},
		"a short place":      {entering("c.1w", 1), "*4\r\n" + four, backend.Error},
		"a negative offer":   {entering("c.1w", 1), "*6\r\n:-1\r\n" + four + "*0\r\n", backend.Error},
		"no list of sights":  {entering("c.1w", 1), "*6\r\n:1\r\n" + four + ":0\r\n", backend.Error},
	} {
		conn, _ := redisconn.Scripted(c.says)
		require.Equal(t, c.want, redistest.Do(t, conn, onQueue(c.call))[0].Code, name)
	}

	conn, _ := redisconn.Scripted("+OK\r\n")
	require.ErrorIs(t, backend.Do(conn, []backend.Call{onQueue(trying("t", "", 0))}, make([]backend.Reply, 1)), redisconn.ErrProtocol)
}

// The server counts the commands inside a script, too. At 1.5 polls a second, 20 commands are 30 a second.
func TestThePollOfAFullSemaphoreTakesFewCommands(t *testing.T) {
	s := redistest.Start(t, 1, redisproc.Options{})[0]
	admin := redistest.Admin(t, s)
	conn := redisconn.ConnTo(t, &redis.Options{Addr: s.Addr()}, time.Minute)
	read := backend.Call{Op: backend.Read, Key: "s#0", TokensOnly: true}
	for i := range 100 {
		key := fmt.Sprint("s#", i)
		require.NoError(t, admin.Set(t.Context(), key, "holder", time.Hour).Err())
		if i > 0 {
			read.Also = append(read.Also, backend.Names{Key: key})
		}
	}
	refresh := onQueue(entering("c.1w", 1))
	refresh.Lease = time.Hour
	redistest.Do(t, conn, refresh)
	refresh.Lease *= 2
	require.NoError(t, admin.ConfigResetStat(t.Context()).Err())
	require.Len(t, redistest.Do(t, conn, refresh, read)[1].Seen, 100)
	commands, err := strconv.Atoi(redistest.Info(admin.Info(t.Context(), "stats").Val(), "total_commands_processed"))
	require.NoError(t, err)
	require.LessOrEqual(t, commands-1, 20, "without the reset of the statistics")
}
