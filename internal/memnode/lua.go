package memnode

import (
	"strconv"
	"strings"

	lua "github.com/yuin/gopher-lua"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/errtype"
)

// This file gives a script what it has in Redis: KEYS, ARGV, the table redis, and the conversions of values.

// redisLibrary has the functions of the table redis. The build of package mutant adds one.
var redisLibrary = map[string]func(*machine) lua.LValue{
	"call":         func(m *machine) lua.LValue { return m.callCommand(true) },
	"pcall":        func(m *machine) lua.LValue { return m.callCommand(false) },
	"error_reply":  func(m *machine) lua.LValue { return m.tagged("err", m.lua.CheckString(1)) },
	"status_reply": func(m *machine) lua.LValue { return m.tagged("ok", m.lua.CheckString(1)) },
}

// maxStack is a little above the 8000 values that a script can unpack in Redis.
const maxStack = 8192

func (m *machine) startLua() {
	l := lua.NewState(lua.Options{SkipOpenLibs: true, RegistrySize: maxStack})
	for _, open := range []lua.LGFunction{lua.OpenBase, lua.OpenTable, lua.OpenString, lua.OpenMath} {
		l.Push(l.NewFunction(open))
		l.Call(0, 0)
	}
	redis := l.NewTable()
	for name, f := range redisLibrary {
		redis.RawSetString(name, l.NewFunction(func(*lua.LState) int {
			l.Push(f(m))
			return 1
		}))
	}
	l.SetGlobal("redis", redis)
	// Redis allows no global variables. Here they would also carry state from one node to another.
	refuse := func(*lua.LState) int {
		l.RaiseError("the script uses the global variable '%s'", l.ToString(2))
		return 0
	}
	l.SetMetatable(l.G.Global, l.SetFuncs(l.NewTable(), map[string]lua.LGFunction{"__index": refuse, "__newindex": refuse}))
	m.lua = l
}

// eval runs a script. args are the number of keys, the keys and the arguments.
func (m *machine) eval(load func() program, args []string) (backend.Value, error) {
	if load == nil {
		return null, backend.RefusalError("ERR the in-memory node runs only the scripts of package scripts")
	}
	p := load()
	if p.err != nil {
		return null, scriptError(p.err)
	}
	keys, _ := strconv.Atoi(args[0]) // the encoder wrote it
	m.lua.G.Global.RawSetString("KEYS", m.tableOf(args[1:1+keys]))
	m.lua.G.Global.RawSetString("ARGV", m.tableOf(args[1+keys:]))
	m.lua.Push(m.lua.NewFunctionFromProto(p.code))
	if err := m.lua.PCall(0, 1, nil); err != nil {
		return null, scriptError(err)
	}
	defer m.lua.Pop(1)
	if refusal, ok := tagOf(m.lua.Get(-1), "err"); ok {
		return null, backend.RefusalError(refusal)
	}
	return fromLua(m.lua.Get(-1)), nil
}

// scriptError returns the error of the command that ended a script, or else the interpreter's as one line.
func scriptError(err error) error {
	if raised, ok := errtype.As[*lua.ApiError](err); ok {
		if refusal, ok := tagOf(raised.Object, "err"); ok {
			return backend.RefusalError(refusal)
		}
	}
	line, _, _ := strings.Cut(err.Error(), "\n")
	return backend.RefusalError("ERR " + line)
}

// callCommand is redis.call if raises is set, and otherwise redis.pcall.
func (m *machine) callCommand(raises bool) lua.LValue {
	m.words = m.words[:0]
	for i := 1; i <= max(1, m.lua.GetTop()); i++ {
		if n, ok := m.lua.Get(i).(lua.LNumber); ok {
			m.words = append(m.words, strconv.FormatFloat(float64(n), 'g', 17, 64))
		} else {
			m.words = append(m.words, m.lua.CheckString(i))
		}
	}
	v, err := m.doForScript(m.words)
	if err == nil {
		return m.toLua(v)
	}
	refusal := m.tagged("err", err.Error())
	if raises {
		m.lua.Error(refusal, 0)
	}
	return refusal
}

func (m *machine) doForScript(words []string) (backend.Value, error) {
	if strings.EqualFold(words[0], "client") {
		return null, errNotInScripts
	}
	return m.do(words)
}

// tagged returns the table that stands for a status or an error.
func (m *machine) tagged(tag, line string) *lua.LTable {
	t := m.lua.CreateTable(0, 1)
	t.RawSetString(tag, lua.LString(line))
	return t
}

func tagOf(v lua.LValue, tag string) (line string, ok bool) {
	t, ok := v.(*lua.LTable)
	if !ok {
		return "", false
	}
	s, ok := t.RawGetString(tag).(lua.LString)
	return string(s), ok
}

func (m *machine) tableOf(words []string) *lua.LTable {
	t := m.lua.CreateTable(len(words), 0)
	for _, word := range words {
		t.Append(lua.LString(word))
	}
	return t
}

func (m *machine) toLua(v backend.Value) lua.LValue {
	switch v.Kind {
	case backend.Integer:
		return lua.LNumber(v.Integer)
	case backend.Text:
		return lua.LString(v.Text)
	case backend.Status:
		return m.tagged("ok", v.Text)
	case backend.List:
		t := m.lua.CreateTable(len(v.List), 0)
		for _, item := range v.List {
			t.Append(m.toLua(item))
		}
		return t
	}
	return lua.LFalse
}

// fromLua converts a script's result as Redis does: a number loses its fraction, and a list ends at its first nil.
func fromLua(v lua.LValue) backend.Value {
	switch v := v.(type) {
	case lua.LNumber:
		return integer(int64(v))
	case lua.LString:
		return text(string(v))
	case lua.LBool:
		if v {
			return integer(1)
		}
	case *lua.LTable:
		if line, ok := tagOf(v, "ok"); ok {
			return status(line)
		}
		items := make([]backend.Value, 0, v.Len())
		for i := 1; v.RawGetInt(i) != lua.LNil; i++ {
			items = append(items, fromLua(v.RawGetInt(i)))
		}
		return list(items...)
	}
	return null
}
