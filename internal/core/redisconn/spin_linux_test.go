package redisconn

import (
	"io"
	"net"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// linked are a spinReader and the other end of its connection.
func linked(t *testing.T) (*spinReader, net.Conn) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	near, err := net.Dial("tcp", l.Addr().String())
	require.NoError(t, err)
	far, err := l.Accept()
	require.NoError(t, err)
	t.Cleanup(func() { near.Close(); far.Close() })
	return newSpinReader(near), far
}

// inVain reads from a node that says nothing until the deadline.
func inVain(t *testing.T, o *spinReader) {
	t.Helper()
	require.NoError(t, o.SetDeadline(time.Now().Add(100*mostAwake)))
	_, err := o.Read(make([]byte, 9))
	require.ErrorIs(t, err, os.ErrDeadlineExceeded)
	require.NoError(t, o.SetDeadline(time.Time{}))
}

func TestLookoutSleepsForWhoIsFar(t *testing.T) {
	o, far := linked(t)
	o.sent(fewCalls)
	for nap := 1; nap <= 2*mostNap; nap *= 2 {
		inVain(t, o)
		slept := 0
		for o.sent(fewCalls); !o.awake; o.sent(fewCalls) {
			slept++
		}
		require.Equal(t, min(nap, mostNap), slept)
	}
	// One answer in time, and the node is near again.
	_, err := far.Write([]byte("here"))
	require.NoError(t, err)
	b := make([]byte, 9)
	n, err := o.Read(b)
	require.NoError(t, err)
	require.Equal(t, "here", string(b[:n]))
	require.Zero(t, o.nap)
}

func TestLookoutMeetsTheEnd(t *testing.T) {
	o, far := linked(t)
	o.sent(1)
	require.NoError(t, far.Close())
	_, err := o.Read(make([]byte, 9))
	require.ErrorIs(t, err, io.EOF)
	o.sent(1)
	require.NoError(t, o.Close())
	_, err = o.Read(make([]byte, 9))
	require.ErrorIs(t, err, net.ErrClosed)
}

// Where there are more callers, or no way to look, it reads like any other.
func TestLookoutSleepsWhereThatIsBetter(t *testing.T) {
	o, _ := linked(t)
	o.sent(fewCalls + 1)
	require.False(t, o.awake)
	near, far := net.Pipe()
	t.Cleanup(func() { near.Close(); far.Close() })
	o = newSpinReader(near)
	o.sent(1)
	require.False(t, o.awake)
}

// deciphering has a Read of its own, and a SyscallConn that passes it by.
type deciphering struct{ *net.TCPConn }

func (d deciphering) Read(b []byte) (int, error) {
	n, err := d.TCPConn.Read(b)
	for i := range b[:n] {
		b[i] ^= 1
	}
	return n, err
}

func TestLookoutReadsAsTheConnectionDoes(t *testing.T) {
	o, far := linked(t)
	o = newSpinReader(deciphering{o.Conn.(*net.TCPConn)})
	_, err := far.Write([]byte("here"))
	require.NoError(t, err)
	o.sent(1)
	b := make([]byte, 9)
	n, err := o.Read(b)
	require.NoError(t, err)
	require.Equal(t, "idsd", string(b[:n]))
}

// All callers wait for an only node, so it is worth staying awake for many. Only a lone caller keeps its processor.
func TestLookoutOfAnOnlyNode(t *testing.T) {
	for _, c := range []struct {
		processors, calls int
		awake, keepsTurn  bool
	}{
		{2, fewCalls, true, true},
		{2, fewCalls + 1, true, false},
		{1, fewCalls, true, false},
		{1, fewCalls + 1, false, false},
	} {
		o, _ := linked(t)
		o.setSole(c.processors)
		o.sent(1)
		o.sent(c.calls)
		require.Equal(t, c.awake, o.awake, "%+v", c)
		require.Equal(t, c.keepsTurn, o.keepsTurn > 0, "%+v", c)
	}
}
