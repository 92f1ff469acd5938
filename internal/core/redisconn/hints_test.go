package redisconn

import (
	"io/fs"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestASocketThatMayNotBeOpened(t *testing.T) { // root, which tests may be, may open any
	require.ErrorContains(t, explainSocketError(fs.ErrPermission), "unixsocketperm")
}
