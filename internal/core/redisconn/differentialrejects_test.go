package redisconn_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/backend"
)

// A differential test that sees nothing proves nothing.
func TestDifferentialRejectsBadInput(t *testing.T) {
	same := backend.Reply{Code: backend.Mine, TTL: time.Second, Type: "string", Value: "v", Replid: "r"}
	for name, other := range map[string]backend.Reply{
		"code":           {Code: backend.Readded, TTL: time.Second, Type: "string", Value: "v", Replid: "r"},
		"ttl":            {Code: backend.Mine, TTL: 2 * time.Second, Type: "string", Value: "v", Replid: "r"},
		"type":           {Code: backend.Mine, TTL: time.Second, Type: "list", Value: "v", Replid: "r"},
		"value":          {Code: backend.Mine, TTL: time.Second, Type: "string", Value: "w", Replid: "r"},
		"quarantined":    {Code: backend.Mine, TTL: time.Second, Type: "string", Value: "v", Replid: "r", Quarantined: true},
		"quarantine ttl": {Code: backend.Mine, TTL: time.Second, Type: "string", Value: "v", Replid: "r", QuarantineTTL: time.Second},
		"seal":           {Code: backend.Mine, TTL: time.Second, Type: "string", Value: "v", Replid: "r", Seal: "s"},
		"place":          {Code: backend.Mine, TTL: time.Second, Type: "string", Value: "v", Replid: "r", QueuePosition: &backend.QueuePosition{}},
		"seen":           {Code: backend.Mine, TTL: time.Second, Type: "string", Value: "v", Replid: "r", Seen: []backend.KeyState{{}}},
		"queue":          {Code: backend.Mine, TTL: time.Second, Type: "string", Value: "v", Replid: "r", Queued: true},
		"result":         {Code: backend.Mine, TTL: time.Second, Type: "string", Value: "v", Replid: "r", Result: backend.Value{Kind: backend.Text}},
		"role":           {Code: backend.Mine, TTL: time.Second, Type: "string", Value: "v", Replid: "r", Master: true},
	} {
		require.Equal(t, name, difference(&same, &other, slack))
	}
	require.Empty(t, difference(&same, &same, slack))
}
