package cli

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAtomicFileIsRenamedWhenComplete(t *testing.T) {
	path := filepath.Join(t.TempDir(), "page.html")
	require.NoError(t, os.WriteFile(path, []byte("old"), 0o600))
	text := func() string {
		b, err := os.ReadFile(path)
		require.NoError(t, err)
		return string(b)
	}
	d, err := createAtomicFile(path)
	require.NoError(t, err)
	d.discard() // interrupted
	require.Equal(t, "old", text())
	require.NoFileExists(t, path+".part")

	d, err = createAtomicFile(path)
	require.NoError(t, err)
	_, err = d.file.WriteString("new")
	require.NoError(t, err)
	require.Equal(t, "old", text())
	require.NoError(t, d.commit())
	d.discard()
	require.Equal(t, "new", text())
	require.NoFileExists(t, path+".part")

	d, err = createAtomicFile(os.DevNull)
	require.NoError(t, err)
	require.NoError(t, d.commit())
	_, err = createAtomicFile("/no/such/folder/x.html")
	require.ErrorIs(t, err, os.ErrNotExist)
}
