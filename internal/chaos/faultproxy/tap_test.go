package faultproxy

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// meter counts the bytes that were sent, arrived, were answered and were received.
type meter [4]atomic.Int64

func (m *meter) Sent(chunk []byte, _ time.Time)      { m[0].Add(int64(len(chunk))) }
func (m *meter) Arrived(n int, _ time.Time, _ bool)  { m[1].Add(int64(n)) }
func (m *meter) Answered(chunk []byte, _ time.Time)  { m[2].Add(int64(len(chunk))) }
func (m *meter) Received(n int, _ time.Time, _ bool) { m[3].Add(int64(n)) }

func TestATapTellsSentBytesFromDeliveredOnes(t *testing.T) {
	b := serve(t)
	p := start(t, b.Addr().String())
	var m meter
	p.SetTap(func() Tap { return &m })
	client, server := b.connect(t, p)
	await := func(want [4]int64) {
		t.Helper()
		require.Eventually(t, func() bool { return want == [4]int64{m[0].Load(), m[1].Load(), m[2].Load(), m[3].Load()} }, 5*time.Second, time.Millisecond)
	}

	_, lift := holdBack(p)
	send(t, client, "late")
	await([4]int64{4, 0, 0, 0})
	close(lift)
	await([4]int64{4, 4, 0, 0})

	p.Set(Fault{HoldDown: true})
	send(t, server, "ok")
	await([4]int64{4, 4, 2, 0})
	p.Set(Fault{BlackholeUp: true})
	send(t, client, "lost")
	await([4]int64{8, 4, 2, 2})
}
