package redisconn

import (
	"bytes"
	"cmp"
	"errors"
	"io"
	"regexp"
	"strconv"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/diag"
)

// This file implements the part of RESP2, the Redis protocol, that the lock needs. go-redis only sets up the
// connections; docs/design/decisions.md explains why its commands are not used. Here, as in RESP, a reply is the answer
// to one command.

// resp encodes commands and parses replies.
type resp struct {
	out      []byte // commands that are not sent yet
	commands int    // how many commands were appended since the field was reset
	in       []byte // received bytes
	from     int    // the offset of the first unparsed byte in the field in
	items    []value
}

// value is a parsed reply. Its text and list are valid only until the next reply is read.
type value struct {
	kind byte // '+', '-', ':', '$', '*' as on the wire, or null
	num  int64
	text []byte
	list []value
}

// null is the kind of a null string or null array.
const null = '_'

const (
	maxReply  = 8 << 20 // bytes; no valid reply to our commands is longer
	maxDepth  = 8       // of nested arrays; it bounds the recursion of span and parse
	maxItems  = 4 << 10 // the largest resp.items that is kept for the next reply
	firstRead = 4 << 10 // the initial size of the input buffer
)

// errProtocol reports an answer that no Redis server would send.
var errProtocol = errors.New("the server does not speak the Redis protocol, or sent an unsolicited reply; check what listens at that address")

// command appends a command whose words are strings and integers.
func (p *resp) command(words ...any) {
	p.head('*', int64(len(words)))
	p.words(words...)
}

// words appends words to a command whose header was already written.
func (p *resp) words(words ...any) {
	for _, w := range words {
		switch w := w.(type) {
		case string:
			p.head('$', int64(len(w)))
			p.out = append(append(p.out, w...), '\r', '\n')
		case int64:
			p.number(w)
		case int:
			p.number(int64(w))
		default:
			panic("redlock: a command argument is neither a string nor an integer") // including w would cost an allocation per word
		}
	}
}

func (p *resp) number(n int64) {
	var digits [20]byte
	text := strconv.AppendInt(digits[:0], n, 10)
	p.head('$', int64(len(text)))
	p.out = append(append(p.out, text...), '\r', '\n')
}

func (p *resp) head(kind byte, n int64) {
	// Only a command is written as an array.
	if kind == '*' {
		p.commands++
	}
	p.out = append(strconv.AppendInt(append(p.out, kind), n, 10), '\r', '\n')
}

// next reads one reply. A refusal is returned as a value. After an error the connection is unusable.
func (p *resp) next(from io.Reader) (value, error) {
	for {
		size, err := span(p.in[p.from:], 0)
		switch {
		case err != nil:
			return value{}, err
		case size > 0:
			// One large reply must not hold its memory for the life of the connection.
			p.items = p.items[:0]
			if cap(p.items) > maxItems {
				p.items = nil
			}
			v, _ := p.parse(p.in[p.from : p.from+size])
			p.from += size
			return v, nil
		}

		if err := p.fill(from); err != nil {
			return value{}, err
		}
	}
}

// exchange sends one command and returns its reply. An error reply is returned as an error.
func (p *resp) exchange(conn io.ReadWriter, words ...any) (value, error) {
	p.out = p.out[:0]
	p.command(words...)
	if _, err := conn.Write(p.out); err != nil {
		return value{}, err
	}

	v, err := p.next(conn)
	return v, cmp.Or(err, v.refusal())
}

// buffer reads until the next n replies have arrived, and parses none of them.
func (p *resp) buffer(from io.Reader, n int) error {
	for complete := 0; n > 0; {
		size, err := span(p.in[p.from+complete:], 0)
		if size > 0 {
			complete += size
			n--
		} else if err == nil {
			err = p.fill(from)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// fill discards the parsed bytes, and appends the result of one Read to the rest.
func (p *resp) fill(from io.Reader) error {
	if p.from > 0 {
		p.in = p.in[:copy(p.in, p.in[p.from:])]
		p.from = 0
	}
	if len(p.in) > maxReply {
		return errProtocol
	}

	if len(p.in) == cap(p.in) {
		more := make([]byte, len(p.in), max(2*cap(p.in), firstRead))
		copy(more, p.in)
		p.in = more
	}

	n, err := from.Read(p.in[len(p.in):cap(p.in)])
	p.in = p.in[:len(p.in)+n]
	if n > 0 {
		return nil // the next Read returns any error again
	}
	return err
}

// span returns the length of the first reply in b, or 0 if it is incomplete. The sizes that a reply declares are not
// trusted: nothing is allocated for them until the data has arrived.
func span(b []byte, depth int) (int, error) {
	// Every reply begins with a line: a type byte, a text or a number, and CRLF.
	line := bytes.IndexByte(b, '\n') + 1
	if line == 0 {
		return 0, nil
	}
	if line < 3 || b[line-2] != '\r' {
		return 0, errProtocol
	}
	if b[0] == '+' || b[0] == '-' {
		return line, nil
	}

	n, err := strconv.ParseInt(string(b[1:line-2]), 10, 64)
	switch {
	case err != nil:
		return 0, errProtocol
	case b[0] == ':':
		return line, nil
	case b[0] != '$' && b[0] != '*':
		return 0, errProtocol
	case n < -1 || n > maxReply || depth == maxDepth:
		return 0, errProtocol
	case n < 0: // a null string or array
		return line, nil
	case b[0] == '*':
		for range n {
			size, err := span(b[line:], depth+1)
			if size == 0 {
				return 0, err
			}
			line += size
		}
		return line, nil
	}

	// A bulk string has n bytes and CRLF after that line.
	all := line + int(n) + 2
	if all > len(b) {
		return 0, nil
	}
	if b[all-2] != '\r' || b[all-1] != '\n' {
		return 0, errProtocol
	}
	return all, nil
}

// parse parses a reply that span has validated, and returns the bytes that follow it.
func (p *resp) parse(b []byte) (v value, rest []byte) {
	line := bytes.IndexByte(b, '\n') + 1
	v.kind = b[0]
	v.text = b[1 : line-2]
	rest = b[line:]
	if v.kind == '+' || v.kind == '-' {
		return v, rest
	}

	v.num, _ = strconv.ParseInt(string(v.text), 10, 64) // span has checked the number
	switch {
	case v.kind == ':':
	case v.num < 0:
		v.kind = null
		v.text = nil
	case v.kind == '$':
		v.text = rest[:v.num]
		rest = rest[v.num+2:]
		v.num = 0 // a length must not pass for an integer reply
	default:
		v.text = nil
		v.list = p.allocItems(int(v.num))
		v.num = 0
		for i := range v.list {
			v.list[i], rest = p.parse(rest)
		}
	}
	return v, rest
}

// allocItems returns n values from the reusable buffer p.items.
func (p *resp) allocItems(n int) []value {
	at := len(p.items)
	if at+n > cap(p.items) {
		p.items = make([]value, 0, max(2*cap(p.items), n, 16)) // slices returned earlier keep the old array
		at = 0
	}

	p.items = p.items[:at+n]
	return p.items[at : at+n : at+n]
}

// refusal returns the server's error if v is an error reply, and nil otherwise.
func (v *value) refusal() error {
	if v.kind != '-' {
		return nil
	}
	text := diag.Escape(string(unwrapped(v.text))) // a server may repeat a key, as in NOPERM
	return backend.WithoutArgs(backend.RefusalError(text))
}

// scriptPrefix matches what Redis 6 puts before the error of a command in a script. Some errors get the position twice,
// as in "ERR Error running script (call to f_…): @user_script:7: @user_script: 7: -OOM command not allowed …".
var scriptPrefix = regexp.MustCompile(`^ERR Error running script [^@]*: (@user_script: ?\d+: )+-?`)

// unwrapped returns an error reply without scriptPrefix.
func unwrapped(refusal []byte) []byte { return refusal[len(scriptPrefix.Find(refusal)):] }

// ints appends the elements of an array of integers to into. It returns false for any other reply.
func (v *value) ints(into []int64) ([]int64, bool) {
	for i := range v.list {
		if v.list[i].kind != ':' {
			return nil, false
		}
		into = append(into, v.list[i].num)
	}
	return into, v.kind == '*'
}

// word returns v as a string, or "" if v is not a string.
func (v *value) word() string {
	if v.kind == '$' || v.kind == '+' {
		return string(v.text)
	}
	return ""
}

// words returns the non-empty strings in an array.
func (v *value) words() (all []string) {
	for i := range v.list {
		if text := v.list[i].word(); text != "" {
			all = append(all, text)
		}
	}
	return all
}

// clone returns a deep copy of v, which remains valid after further reads.
func (v *value) clone() value {
	own := *v
	own.text = bytes.Clone(v.text)
	own.list = nil
	for i := range v.list {
		own.list = append(own.list, v.list[i].clone())
	}
	return own
}
