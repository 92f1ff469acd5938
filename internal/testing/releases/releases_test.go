package releases

import (
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/testing/testmain"
)

func TestMain(m *testing.M) { testmain.Run(m) }

func TestReleasesKeepTheOrderOfTheirChecksums(t *testing.T) {
	all := parse("", "1  fcbf479/a.txt\n2  fcbf479/api/b.txt\n3  v0.9.0/a.txt\n4  v0.10.0/a.txt\n")
	require.Len(t, all, 3)
	for i, name := range []Name{V03, "v0.9.0", "v0.10.0"} {
		require.Equal(t, name, all[i].Name)
		require.Equal(t, i >= 1, all[i].Since("v0.9.0"), name)
		require.Equal(t, i <= 1, all[i].Until("v0.9.0"), name)
	}
	require.Panics(t, func() { all[0].Since("v0.9") })
}

func TestOnlyTheReleaseCheckPlaysOlderReleases(t *testing.T) {
	all := All(t)
	require.Equal(t, []Name{V01, V02, V03, V04}, all[0].list[:4])
	t.Setenv(testmain.SizeVariable, "long")
	require.Equal(t, all[len(all)-1:], Played(t))
	if !testing.Short() { // -short overrides the variable
		t.Setenv(testmain.SizeVariable, "release")
		require.Equal(t, all, Played(t))
	}
}

// A build that ignored the overlay would compare this checkout with itself. 0.1 is the only release without "version".
func TestCommand_IsBuiltFromItsRelease(t *testing.T) {
	Each(t, V01, func(t *testing.T, r Release) {
		out, err := exec.CommandContext(t.Context(), r.Command(t), "version").CombinedOutput()
		require.Equal(t, r.Since(V02), err == nil, "%s", out)
	})
}
