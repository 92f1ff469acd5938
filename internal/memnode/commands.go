package memnode

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/redlock-go/redlock/internal/core/backend"
)

// The error texts of Redis 7.0.
const (
	errWrongType    = backend.RefusalError("WRONGTYPE Operation against a key holding the wrong kind of value")
	errReadOnly     = backend.RefusalError("READONLY You can't write against a read only replica.")
	errNoReplicas   = backend.RefusalError("NOREPLICAS Not enough good replicas to write.")
	errOutOfMemory  = backend.RefusalError("OOM command not allowed when used memory > 'maxmemory'.")
	errNoScript     = backend.RefusalError("NOSCRIPT No matching script. Please use EVAL.")
	errExpire       = backend.RefusalError("ERR invalid expire time in 'set' command")
	errNotInScripts = backend.RefusalError("ERR This Redis command is not allowed from script")
	errNoInteger    = backend.RefusalError("ERR value is not an integer or out of range")
)

// errOption refuses what a real server might accept, so that a script cannot come to rely on an option that is ignored.
const errOption = backend.RefusalError("ERR syntax error, or an option that the in-memory node lacks")

// client is a node as one connection sees it.
type client struct {
	*Node
	session *Session
}

// command is a command of Redis, with the options that the lock uses.
type command struct {
	least, most int // arguments
	writes      bool
	run         func(c client, args []string) (backend.Value, error)
}

const many = 1 << 30

// commandTable has each command under its name in lower and in upper case.
var commandTable = withUpperCase(map[string]command{
	"get":     {1, 1, false, cmdGet},
	"mget":    {1, many, false, cmdMGet},
	"set":     {2, 5, true, cmdSet},
	"del":     {1, many, true, cmdDel},
	"exists":  {1, many, false, cmdExists},
	"type":    {1, 1, false, cmdType},
	"pttl":    {1, 1, false, cmdPTTL},
	"pexpire": {2, 2, true, cmdPExpire},
	"scan":    {5, 5, false, cmdScan},

	"zadd":          {3, many, true, onSet(cmdZAdd)},
	"zrem":          {2, many, true, onSet(cmdZRem)},
	"zpopmin":       {1, 1, true, onSet(cmdZPopMin)},
	"zcard":         {1, 1, false, onSet(cmdZCard)},
	"zscore":        {2, 2, false, onSet(cmdZScore)},
	"zrange":        {3, 4, false, onSet(cmdZRange)},
	"zrangebyscore": {3, 6, false, onSet(cmdZRangeByScore)},

	"publish": {2, 2, false, cmdPublish},
	"time":    {0, 0, false, cmdTime},
	"info":    {1, 1, false, cmdInfo},
	"client":  {1, 5, false, cmdClient},
})

func withUpperCase(lower map[string]command) map[string]command {
	both := make(map[string]command)
	for name, cmd := range lower {
		both[name], both[strings.ToUpper(name)] = cmd, cmd
	}
	return both
}

// do executes a command that is no script.
func (c client) do(words []string) (backend.Value, error) {
	cmd, known := commandTable[words[0]]
	switch args := words[1:]; {
	case !known:
		return null, fmt.Errorf("ERR unknown command '%s': the in-memory node has only those that the lock uses", words[0])
	case len(args) < cmd.least || len(args) > cmd.most:
		return null, errOption
	case cmd.writes && c.replica:
		return null, errReadOnly
	case cmd.writes && c.lacksReplicas && c.refusesScripts:
		return null, errNoReplicas
	case c.outOfMemory && !c.hasWritten && needsMemory(words[0]): // Redis does not stop a script halfway
		return null, errOutOfMemory
	default:
		c.hasWritten = c.hasWritten || cmd.writes
		return cmd.run(c, args)
	}
}

func needsMemory(name string) bool {
	return strings.EqualFold(name, "set") || strings.EqualFold(name, "zadd")
}

var null backend.Value

func integer[N int | int64](n N) backend.Value {
	return backend.Value{Kind: backend.Integer, Integer: int64(n)}
}

func text(s string) backend.Value   { return backend.Value{Kind: backend.Text, Text: s} }
func status(s string) backend.Value { return backend.Value{Kind: backend.Status, Text: s} }
func decimal(n int64) backend.Value { return text(strconv.FormatInt(n, 10)) }

func list(items ...backend.Value) backend.Value {
	return backend.Value{Kind: backend.List, List: items}
}

func parseInteger(word string) (int64, error) {
	n, err := strconv.ParseInt(word, 10, 64)
	if err != nil {
		return 0, errNoInteger
	}
	return n, nil
}
