package testmain

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestMain(m *testing.M) { Run(m) }

// outcome stands for a package's tests, which warn of something.
type outcome struct {
	code int
	log  *slog.Logger
}

func (o outcome) Run() int {
	o.log.Warn("a node does not vote")
	return o.code
}

func TestAWarningIsShownWithAFailure(t *testing.T) {
	for code, shown := range map[int]string{0: "", 1: "a node does not vote"} {
		var said heldBack
		var out bytes.Buffer
		require.Equal(t, code, run{outcome{code, slog.New(slog.NewTextHandler(&said, nil))}, &said, &out}.Run())
		if shown == "" {
			require.Empty(t, out.String())
		}
		require.Contains(t, out.String(), shown)
	}
}

func TestTheEndOfALongLogIsKept(t *testing.T) {
	var said heldBack
	line := []byte(strings.Repeat("x", 1023) + "\n")
	for range 100 {
		_, _ = said.Write(line)
	}
	_, _ = said.Write([]byte("last\n"))
	var out bytes.Buffer
	said.show(&out)
	require.LessOrEqual(t, out.Len(), heldBackSize)
	require.True(t, strings.HasSuffix(out.String(), "last\n"))
}
