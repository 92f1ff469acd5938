package cli

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestColumnsStayAligned(t *testing.T) {
	require.Equal(t, []string{
		"abc     1",
		"日本語  2",
		`a\nb    3`,
		"e\u0301🔒     4",
	}, columns([][]string{{"abc", "1"}, {"日本語", "2"}, {"a\nb", "3"}, {"e\u0301🔒", "4"}}))
	require.Len(t, columns([][]string{{"a", "1"}, {strings.Repeat("x", 1<<20), "2"}})[0], widestCell+3)
}
