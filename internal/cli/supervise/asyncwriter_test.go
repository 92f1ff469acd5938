package supervise

import (
	"bytes"
	"io"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/testing/testmain"
)

func TestMain(m *testing.M) { testmain.Run(m) }

// Write returns although the reader is stalled.
func TestAsyncWriterNeverBlocks(t *testing.T) {
	r, w, err := os.Pipe()
	require.NoError(t, err)
	a := NewAsyncWriter(w)

	line := bytes.Repeat([]byte("x"), 1000)
	for range 3 * maxLines { // more than a pipe takes
		_, err := a.Write(line)
		require.NoError(t, err)
	}
	a.Flush(10 * time.Millisecond)

	// Only now does the reader begin.
	var seen bytes.Buffer
	read := make(chan struct{})
	go func() {
		defer close(read)
		_, _ = io.Copy(&seen, r)
	}()
	a.Flush(10 * time.Second)
	require.NoError(t, w.Close())
	<-read

	require.Contains(t, seen.String(), "lines before this one were dropped")
	require.Greater(t, seen.Len(), maxLines*len(line))
}

// On a busy machine the last lines are late, although the reader takes them at once.
func TestFlushOutlastsAWriterThatIsMerelySlow(t *testing.T) {
	file, err := os.CreateTemp(t.TempDir(), "stderr")
	require.NoError(t, err)
	defer file.Close()
	synctest.Test(t, func(t *testing.T) {
		a := &AsyncWriter{w: file, lines: [][]byte{[]byte("last\n")}, writerDone: make(chan struct{})}
		writerDone := a.writerDone
		late := time.AfterFunc(time.Minute, func() { a.write(writerDone) })
		defer late.Stop()
		a.Flush(time.Second)
		text, err := os.ReadFile(file.Name())
		require.NoError(t, err)
		require.Equal(t, "last\n", string(text))
	})
}
