package redisconn

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/require"
)

func TestCommandsOnTheWire(t *testing.T) {
	var p resp
	p.command("set", "k", "", "px", int64(-10), 7)
	require.Equal(t, "*6\r\n$3\r\nset\r\n$1\r\nk\r\n$0\r\n\r\n$2\r\npx\r\n$3\r\n-10\r\n$1\r\n7\r\n", string(p.out))
	require.Panics(t, func() { p.command(1.5) })
}

// show writes a reply as text.
func show(v *value) string {
	switch v.kind {
	case null:
		return "null"
	case '*':
		var all []string
		for i := range v.list {
			all = append(all, show(&v.list[i]))
		}
		return "[" + strings.Join(all, " ") + "]"
	}
	return string(v.kind) + string(v.text)
}

func TestRepliesOnTheWire(t *testing.T) {
	const all = "+OK\r\n-ERR no\r\n:-42\r\n$5\r\na\r\nbc\r\n$0\r\n\r\n$-1\r\n*-1\r\n*0\r\n*3\r\n:1\r\n*2\r\n$1\r\nx\r\n$-1\r\n+y\r\n"
	want := []string{"+OK", "-ERR no", ":-42", "$a\r\nbc", "$", "null", "null", "[]", "[:1 [$x null] +y]"}
	for name, from := range map[string]io.Reader{
		"at once":       strings.NewReader(all),
		"byte by byte":  iotest.OneByteReader(strings.NewReader(all)),
		"with the end":  iotest.DataErrReader(strings.NewReader(all)),
		"in two halves": iotest.HalfReader(strings.NewReader(all)),
	} {
		var p resp
		for _, want := range want {
			v, err := p.next(from)
			require.NoError(t, err, name)
			require.Equal(t, want, show(&v), name)
			own := v.clone()
			require.Equal(t, want, show(&own), name)
		}
		_, err := p.next(from)
		require.ErrorIs(t, err, io.EOF, name)
	}
}

func TestMalformedRepliesAreProtocolErrors(t *testing.T) {
	for _, said := range []string{
		"HTTP/1.1 400 Bad Request\r\n", "\r\n", "+OK\n", ":x\r\n", ":\r\n", "$-2\r\n", "$x\r\n", "$99999999999\r\n", "*99999999999999999999\r\n",
		"$1\r\nxyz", "%1\r\n", strings.Repeat("*1\r\n", 10),
	} {
		var p resp
		_, err := p.next(strings.NewReader(said))
		require.ErrorIs(t, err, errProtocol, "%q", said)
	}
	// Nothing is allocated for a declared size until the data has arrived.
	var p resp
	_, err := p.next(strings.NewReader("*6000000\r\n"))
	require.ErrorIs(t, err, io.EOF)
	require.Less(t, cap(p.in)+cap(p.items), 1<<13)
}

// No input makes the parser panic, and the result does not depend on how the input is split.
func FuzzReplies(f *testing.F) {
	for _, seed := range []string{"+OK\r\n", "*2\r\n:1\r\n$1\r\nx\r\n", "$-1\r\n", "-ERR\r\n:1\r\n", "*1\r\n*1\r\n*0\r\n"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, said []byte) {
		read := func(from io.Reader) (all []string, err error) {
			var p resp
			for {
				v, err := p.next(from)
				if err != nil {
					return all, err
				}
				all = append(all, show(&v))
			}
		}
		whole, err1 := read(bytes.NewReader(said))
		parts, err2 := read(iotest.OneByteReader(bytes.NewReader(said)))
		if len(whole) != len(parts) || errors.Is(err1, errProtocol) != errors.Is(err2, errProtocol) {
			t.Fatalf("%q: %q, %v; in pieces %q, %v", said, whole, err1, parts, err2)
		}
	})
}

// refusal strips the wrapper that older servers put around an error inside a script, and leaves other texts as they are.
func TestRefusalsInScriptsReadAlike(t *testing.T) {
	for text, want := range map[string]string{
		"ERR Error running script (call to f_96fe30abd0f9aa1fc2069f3b99e71a4e2644286a): @user_script:84: WRONGTYPE Operation against a key": "WRONGTYPE Operation against a key",
		"ERR Error running script (call to f_96fe): @user_script:1: -NOREPLICAS Not enough good replicas to write.":                         "NOREPLICAS Not enough good replicas to write.",
		"ERR Error running script (call to f_96fe): @user_script:x: no":                                                                     "ERR Error running script (call to f_96fe): @user_script:x: no",
		"ERR Error running script (call to f_96fe): @user_script:1: @user_script: 1: -OOM command not allowed":                              "OOM command not allowed",
		"NOREPLICAS Not enough. script: 96fe, on @user_script:12.":                                                                          "NOREPLICAS Not enough. script: 96fe, on @user_script:12.",
		"ERR Error running script": "ERR Error running script",
	} {
		v := value{kind: '-', text: []byte(text)}
		require.EqualError(t, v.refusal(), want)
	}
}

func TestARefusalThatRepeatsAKeyIsText(t *testing.T) {
	v := value{kind: '-', text: []byte("NOPERM no permissions to access the 'a\x1b\xff' key")}
	require.EqualError(t, v.refusal(), `NOPERM no permissions to access the 'a\x1b\xff' key`)
}
