package main

import (
	"crypto/sha256"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestLinksLeadToTheRepository(t *testing.T) {
	const page = "[a](docs/run.md#in-cron) ![b](docs/b.svg) [c](#here) [d](https://example.org/d)"
	const home = "https://github.com/redlock-go/redlock/"
	for ref, r := range map[string]release{"abc": {version: "v1.2.3", commit: "abc+changes"}, "v1.2.3": {version: "v1.2.3"}} {
		require.Equal(t, "[a]("+home+"blob/"+ref+"/docs/run.md#in-cron) ![b]("+home+"raw/"+ref+"/docs/b.svg) [c](#here) [d](https://example.org/d)",
			string(r.linkedOnline([]byte(page))))
	}
}

func TestPackagesHaveTheManPageCompletionAndLicences(t *testing.T) {
	if _, err := exec.LookPath("dpkg-deb"); err != nil && os.Getenv("CI") != "true" {
		t.Skip(err)
	}
	t.Chdir("../..")

	// The release is packed twice, and the script's diff requires the same bytes.
	at := time.Unix(1e9, 0).UTC()
	r, again := release{version: "v1.2.3", at: at, out: t.TempDir()}, release{version: "v1.2.3", at: at, out: t.TempDir()}
	for _, r := range []*release{&r, &again} {
		require.NoError(t, r.pack(target{"linux", "amd64"}, []byte("binary")))
	}

	cmd := exec.CommandContext(t.Context(), "sh", "-ec", `diff -r . "$0"
dpkg-deb -x *.deb .
test -x usr/bin/redlock
tar -xzf *.tar.gz
for share in share usr/share; do
	gzip -dc $share/man/man1/redlock.1.gz | grep -q '^.TH REDLOCK 1'
	grep -q '^# bash completion' $share/bash-completion/completions/redlock
	grep -q '^# fish completion' $share/fish/vendor_completions.d/redlock.fish
done
sh usr/share/doc/redlock/examples/planned-failover.sh 2>&1 | grep -q usage:
grep -q '^#compdef redlock' share/zsh/site-functions/_redlock
cmp share/zsh/site-functions/_redlock usr/share/zsh/vendor-completions/_redlock
grep -A3 '^===== github.com/spf13/cobra@' THIRD_PARTY_LICENSES | grep -q 'Apache License'
grep -q '^===== golang.org/x/sys@.*: LICENSE' THIRD_PARTY_LICENSES
cmp THIRD_PARTY_LICENSES usr/share/doc/redlock/THIRD_PARTY_LICENSES
for name in LICENSE THIRD_PARTY_LICENSES; do
	tar -xOf *.image.tar $(tar -tf *.image.tar | grep tar.gz) | tar -xzO $name | cmp - $name
done
! grep -F '](docs/' README.md usr/share/doc/redlock/*.md`, again.out)
	cmd.Dir = r.out
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", out)
}

// The order of a map differs only in some runs.
func TestAnImageHasTheSameBytesEachTime(t *testing.T) {
	r := release{version: "v1.2.3"}
	images := make(map[[sha256.Size]byte]bool)
	for range 100 {
		image, err := r.image("amd64", []byte("binary"), entry{name: "LICENSE"}, entry{name: "THIRD_PARTY_LICENSES"})
		require.NoError(t, err)
		images[sha256.Sum256(image)] = true
	}
	require.Len(t, images, 1)
}
