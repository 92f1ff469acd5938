package interop

// This module requires the newest go-redis and client_golang, and the root module the oldest. make test-newest runs some
// of the root's tests here a second time. These imports keep what those tests need in
// go.mod and go.sum.
import (
	_ "github.com/prometheus/client_golang/prometheus"

	_ "github.com/redlock-go/redlock/promredlock"
)
