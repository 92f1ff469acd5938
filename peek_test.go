package redlock

import (
	"sync"

	"github.com/redlock-go/redlock/internal/core/protocol"
)

// shippedRules returns the rules of a real Locker with the default drift: those of quorum.go and clock.go.
var shippedRules = sync.OnceValue(func() protocol.Rules { return rules{defaults().drift} })
