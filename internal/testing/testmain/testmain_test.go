package testmain

import (
	"bytes"
	"fmt"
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
	const lineSize = 1024
	var lines []string
	for i := range 100 {
		lines = append(lines, fmt.Sprintf("%0*d\n", lineSize-1, i))
	}
	lines = append(lines, "last\n")
	for _, line := range lines {
		_, _ = said.Write([]byte(line))
	}

	// The long lines alone would fill the space exactly, so the short one displaces one of them.
	kept := lines[len(lines)-heldBackSize/lineSize:]
	var out bytes.Buffer
	said.show(&out)
	require.LessOrEqual(t, out.Len(), heldBackSize)
	require.Equal(t, strings.Join(kept, ""), out.String())
}
