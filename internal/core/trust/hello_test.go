package trust

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/seal"
)

func TestHelloError_NamesAProxyThatClaimsClusterMode(t *testing.T) {
	n := NewState(NewMembership(seal.NewSettings([]string{"node"}, seal.Strict, "", time.Second)), Config{Name: "node"})
	inClusterMode := &backend.Facts{Mode: "cluster"}

	ofEnvoy := n.HelloError(&backend.Reply{Code: backend.OK, Facts: inClusterMode, Roleless: true})
	ofMember := n.HelloError(&backend.Reply{Code: backend.OK, Facts: inClusterMode, Master: true})

	require.ErrorIs(t, ofEnvoy, diag.ErrTopology)
	require.ErrorContains(t, ofEnvoy, diag.ProxyAdvice)
	require.NotContains(t, ofMember.Error(), "proxy")
	require.ErrorContains(t, ofMember, "redis+cluster://HOST:PORT, followed by /DB")
}
