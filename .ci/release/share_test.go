package main

import (
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/testing/testmain"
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
	testmain.NeedProgram(t, "dpkg-deb")
	t.Chdir("../..")

	// The release is packed twice, and the script's diff requires the same bytes.
	r, again := release{version: "v1.2.3", out: t.TempDir()}, release{version: "v1.2.3", out: t.TempDir()}
	for _, r := range []*release{&r, &again} {
		require.NoError(t, r.pack(target{"linux", "amd64"}, []byte("binary")))
	}

	cmd := exec.CommandContext(t.Context(), "sh", "-ec", `diff -r . "$0"
dpkg-deb -x *.deb .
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
	tar -xOf *.image.tar layer.tar | tar -xO $name | cmp - $name
done
! grep -F '](docs/' README.md usr/share/doc/redlock/*.md`, again.out)
	cmd.Dir = r.out
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", out)
}
