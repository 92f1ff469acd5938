package errtype_test

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/errtype"
)

func TestAsFindsAWrappedError(t *testing.T) {
	want := &fs.PathError{Op: "open"}
	got, ok := errtype.As[*fs.PathError](errors.Join(io.EOF, fmt.Errorf("reading: %w", want)))
	require.True(t, ok)
	require.Same(t, want, got)

	got, ok = errtype.As[*fs.PathError](io.EOF)
	require.False(t, ok)
	require.Nil(t, got)
}

func TestAsAllocatesNothingWithoutAnError(t *testing.T) {
	require.Zero(t, testing.AllocsPerRun(10, func() { _, _ = errtype.As[*fs.PathError](nil) }))
}
