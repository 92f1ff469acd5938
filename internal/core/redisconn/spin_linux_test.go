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

// timedOut is a connection whose deadline passes as soon as its reader sleeps.
type timedOut struct{ net.Conn }

func (timedOut) Read([]byte) (int, error) { return 0, os.ErrDeadlineExceeded }

// inVain reads from a node that says nothing until the deadline.
func inVain(t *testing.T, o *spinReader) {
	t.Helper()
	conn := o.Conn
	o.Conn = timedOut{conn}
	_, err := o.Read(make([]byte, 9))
	require.ErrorIs(t, err, os.ErrDeadlineExceeded)
	o.Conn = conn
}

func TestLookoutSleepsForWhoIsFar(t *testing.T) {
	o, far := linked(t)
	o.expect(fewCalls)
	for nap := 1; nap <= 2*maxSkip; nap *= 2 {
		inVain(t, o)
		o.loadedUntil = time.Time{} // this machine may be
		slept := 0
		for o.expect(fewCalls); !o.spinning; o.expect(fewCalls) {
			slept++
		}
		require.Equal(t, min(nap, maxSkip), slept)
	}
	// One answer in time, and the node is near again.
	_, err := far.Write([]byte("here"))
	require.NoError(t, err)
	b := make([]byte, 9)
	n, err := o.Read(b)
	require.NoError(t, err)
	require.Equal(t, "here", string(b[:n]))
	require.Zero(t, o.skip)
}

func TestLookoutMeetsTheEnd(t *testing.T) {
	o, far := linked(t)
	o.expect(1)
	require.NoError(t, far.Close())
	_, err := o.Read(make([]byte, 9))
	require.ErrorIs(t, err, io.EOF)
	o.expect(1)
	require.NoError(t, o.Close())
	_, err = o.Read(make([]byte, 9))
	require.ErrorIs(t, err, net.ErrClosed)
}

// Where there are more callers, or no way to look, it reads like any other.
func TestLookoutSleepsWhereThatIsBetter(t *testing.T) {
	o, _ := linked(t)
	o.expect(fewCalls + 1)
	require.False(t, o.spinning)
	near, far := net.Pipe()
	t.Cleanup(func() { near.Close(); far.Close() })
	o = newSpinReader(near)
	o.expect(1)
	require.False(t, o.spinning)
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
	o.expect(1)
	b := make([]byte, 9)
	n, err := o.Read(b)
	require.NoError(t, err)
	require.Equal(t, "idsd", string(b[:n]))
}

// The reader of an only node keeps its processor, unless the process has no other.
func TestLookoutOfAnOnlyNode(t *testing.T) {
	for processors, keepsTurn := range map[int]bool{1: false, 2: true} {
		o, _ := linked(t)
		o.setOnlyNode(processors)
		require.Equal(t, keepsTurn, o.yieldAfter > 0, "%d processors", processors)
	}
}

// A look that loses the core for a time slice shows a loaded machine.
func TestLookoutSleepsOnALoadedMachine(t *testing.T) {
	o, _ := linked(t)
	o.poll = func(fd uintptr) bool {
		<-time.After(2 * loadedAfter)
		return o.readNow(fd)
	}
	o.expect(1)
	start := time.Now()
	inVain(t, o)
	require.Greater(t, o.loadedUntil.Sub(start), loadedFor*loadedAfter)
	o.skipLeft, o.loadedUntil = 0, start.Add(time.Hour)
	o.expect(1)
	require.False(t, o.spinning)
	o.loadedUntil = start
	o.expect(1)
	require.True(t, o.spinning, "it tries again")
}
