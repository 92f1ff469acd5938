package cli

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTheLogHasTheStyleOfTheWarnings(t *testing.T) {
	var out strings.Builder
	a := &app{flags: &grammar{}, stderr: lineWriter{&out}}
	logTo(a.logOutput()).Warn("redlock: no fields")
	logTo(a.logOutput()).Warn(`redlock: a "word"`, "name", "a\n msg=\x1b", "n", 1)
	require.Equal(t, "redlock: warning: no fields\n"+`redlock: warning: a "word": name="a\n msg=\x1b" n=1`+"\n", out.String())
}
