package pods

import (
	"encoding/binary"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

// nameServer answers DNS queries for the pods. A hosts file would not do, because Go caches it for five seconds.
type nameServer struct {
	addresses sync.Map // from a host name to its netip.Addr
}

// The parts of a DNS message, from RFC 1035.
const (
	headerSize    = 12
	replyFlags    = 0x8580 // an authoritative reply to a recursive query
	noSuchName    = 3
	typeA         = 1
	addressRecord = "\xc0\x0c" + "\x00\x01\x00\x01" + "\x00\x00\x00\x00" + "\x00\x04" // the question's name, A IN, TTL 0, 4 bytes
)

func startNameServer(t *testing.T, addr string) *nameServer {
	t.Helper()
	conn, err := new(net.ListenConfig).ListenPacket(t.Context(), "udp", addr)
	require.NoError(t, err)

	s := new(nameServer)
	var serving sync.WaitGroup
	serving.Go(func() {
		query := make([]byte, 1500)
		for {
			size, from, err := conn.ReadFrom(query)
			if err != nil {
				return
			}
			_, _ = conn.WriteTo(s.reply(query[:size]), from) // a resolver asks again
		}
	})
	t.Cleanup(func() {
		_ = conn.Close()
		serving.Wait()
	})
	return s
}

// reply trusts the query to be well formed, since only the test's own resolvers reach this server.
func (s *nameServer) reply(query []byte) []byte {
	var labels []string
	at := headerSize
	for query[at] != 0 {
		next := at + 1 + int(query[at])
		labels = append(labels, string(query[at+1:next]))
		at = next
	}
	kind := binary.BigEndian.Uint16(query[at+1:])

	reply := slices.Clone(query[:at+5]) // the header and the question
	binary.BigEndian.PutUint16(reply[2:], replyFlags)
	clear(reply[6:headerSize]) // the numbers of records

	address, isKnown := s.addresses.Load(strings.Join(labels, "."))
	switch {
	case !isKnown:
		binary.BigEndian.PutUint16(reply[2:], replyFlags|noSuchName)
	case kind == typeA:
		binary.BigEndian.PutUint16(reply[6:], 1)
		reply = slices.Concat(reply, []byte(addressRecord), address.(netip.Addr).AsSlice())
	}
	return reply
}
