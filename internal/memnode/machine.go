package memnode

import (
	"strings"
	"sync"

	lua "github.com/yuin/gopher-lua"
	"github.com/yuin/gopher-lua/parse"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/redisconn"
	"github.com/redlock-go/redlock/internal/core/scripts"
)

// machine executes one batch at a time, for any node. Simulations make nodes by the thousand, and a new interpreter costs
// more than most of them ever run.
type machine struct {
	client
	op    backend.Op // of the calls that are running
	codec *redisconn.Codec
	lua   *lua.LState
	words []string // of the command that a script is calling
}

// idle holds the machines that no node is using.
var idle struct {
	sync.Mutex
	machines []*machine
}

func takeMachine(c client) (m *machine) {
	idle.Lock()
	defer idle.Unlock()
	if last := len(idle.machines) - 1; last >= 0 {
		m, idle.machines = idle.machines[last], idle.machines[:last]
	} else {
		m = &machine{codec: redisconn.NewCodec(shipped().all)}
		m.startLua()
	}
	m.client = c
	return m
}

func (m *machine) putBack() {
	idle.Lock()
	defer idle.Unlock()
	m.client, idle.machines = client{}, append(idle.machines, m)
}

// program is a compiled script.
type program struct {
	code *lua.FunctionProto
	err  error
}

// programs are the scripts of the lock.
type programs struct {
	all             []*scripts.Script
	bySHA, bySource map[string]func() program
}

// shipped compiles each script once for all machines, when it first runs.
var shipped = sync.OnceValue(func() *programs {
	p := &programs{all: scripts.All(), bySHA: make(map[string]func() program), bySource: make(map[string]func() program)}
	for _, sc := range p.all {
		compiled := sync.OnceValue(func() program { return compile(sc.Name+".lua", sc.Source) })
		p.bySHA[sc.SHA], p.bySource[sc.Source] = compiled, compiled
	}
	return p
})

func compile(name, source string) program {
	statements, err := parse.Parse(strings.NewReader(source), name)
	if err != nil {
		return program{err: err}
	}
	code, err := lua.Compile(statements, name)
	return program{code, err}
}
