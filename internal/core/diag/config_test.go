package diag

import (
	"fmt"
	"io"
	"testing"

	"github.com/stretchr/testify/require"
)

// alike is a type of another package with the fields of a Config, as the root's ConfigError.
type alike struct{ What, Value, Rule string }

func (*alike) Error() string { return "alike" }

type other struct{ What, Value string }

func (*other) Error() string { return "other" }

func TestWrong_MatchesThePublicErrorTypeWithErrorsAs(t *testing.T) {
	err := fmt.Errorf("node a: %w", Wrong("TTL", "1s", "must be longer"))
	var known *alike
	require.ErrorAs(t, err, &known)
	require.Equal(t, &alike{"TTL", "1s", "must be longer"}, known)
	require.ErrorIs(t, err, ErrConfig)
	var strange *other
	require.NotErrorAs(t, err, &strange)
	var timeout interface{ Timeout() bool }
	require.NotErrorAs(t, err, &timeout)
	require.NotErrorIs(t, err, io.EOF)
}
