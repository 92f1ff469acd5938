package config_test

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/config"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

func save(t *testing.T, path string, text []byte) {
	t.Helper()
	require.NoError(t, os.WriteFile(path, text, 0o600))
}

// parseWith parses an address as the command does, with a variable that names a file.
func parseWith(t *testing.T, variable, file, node string) config.Address {
	t.Helper()
	urls, err := config.Variables{variable + config.InFile: file}.URLs(node)
	require.NoError(t, err)
	a, err := config.Parse(urls[0])
	require.NoError(t, err)
	return a
}

func TestAPasswordFollowsItsFile(t *testing.T) {
	const name = "a b&c,d@e"
	t.Chdir(t.TempDir())
	file, err := filepath.Abs(name)
	require.NoError(t, err)
	save(t, file, []byte("old\n"))

	of := func(node string) config.Address { return parseWith(t, config.NodePassword, name, node) }
	providers := []func() (string, string){
		of("u@h:1").Server.CredentialsProvider,
		of("rediss://u@h/1?server_name=x").Server.CredentialsProvider,
		of("unix://u@/run/r.sock?db=1").Server.CredentialsProvider,
		of("redis+endpoint://u@h").Server.CredentialsProvider,
		of("redis+cluster://u@h,g?votes=1").Cluster.CredentialsProvider,
		of("redis+sentinel://u@h,g/main").Group.CredentialsProvider,
		parseWith(t, config.SentinelPassword, name, "redis+sentinel://h,g/main?sentinel_username=u").SentinelCredentials,
	}

	expect := func(want, when string) {
		t.Helper()
		for i, provider := range providers {
			user, password := provider()
			require.Equal(t, []string{"u", want}, []string{user, password}, "%s, address %d", when, i)
		}
	}

	expect("old", "at first")

	t.Chdir(t.TempDir())
	save(t, file, []byte("new\n"))
	expect("new", "in another working directory")

	for _, text := range []string{"", "\n", "\xff\xfen"} {
		save(t, file, []byte(text))
		expect("new", "half written")
	}

	require.NoError(t, os.Remove(file))
	expect("new", "missing")

	save(t, file, []byte("newer"))
	expect("newer", "back")
}

func TestAnAddressKeepsItsOwnPassword(t *testing.T) {
	t.Chdir(t.TempDir())
	save(t, "all", []byte("of all"))
	save(t, "own", []byte("own"))
	for _, node := range []string{"redis://:own@h", "redis://h?password_file=own"} {
		require.Equal(t, "own", parseWith(t, config.NodePassword, "all", node).Server.Password, node)
	}
	for _, node := range []string{"sentinel://h/m?sentinel_password=own", "sentinel://h/m?sentinel_password_file=own"} {
		require.Equal(t, "own", parseWith(t, config.SentinelPassword, "all", node).Group.SentinelPassword, node)
	}
	for node, want := range map[string]string{
		"redis://:secret@h?password_file=own":          "leave out one of them",
		"redis://h?password_file=":                     "empty password_file",
		"redis://h?password_file=secret":               "password_file cannot be read",
		"sentinel://h/m?sentinel_password_file=secret": "of the sentinels: password_file cannot be read",
	} {
		_, err := config.Parse(node)
		require.ErrorContains(t, err, want)
		require.NotContains(t, err.Error(), "secret")
	}
}

// The path of a password file is resolved at each read as the system does it: link/.. is the parent of the link's present
// target.
func TestAPathGoesThroughItsLinks(t *testing.T) {
	t.Chdir(t.TempDir())
	require.NoError(t, os.MkdirAll("far/below", 0o700))
	require.NoError(t, os.Symlink("far/below", "link"))
	save(t, "p", []byte("wrong"))
	save(t, "far/p", []byte("right"))
	provider := parseWith(t, config.NodePassword, "link/../p", "h").Server.CredentialsProvider
	_, password := provider()
	require.Equal(t, "right", password)

	require.NoError(t, os.MkdirAll("next/below", 0o700))
	save(t, "next/p", []byte("rotated"))
	require.NoError(t, os.Remove("link"))
	require.NoError(t, os.Symlink("next/below", "link"))
	_, password = provider()
	require.Equal(t, "rotated", password)
}

// REDLOCK_PASSWORD_FILE=<(command) serves every node, though it can be read only once.
func TestAPipeIsReadOnce(t *testing.T) {
	r, w, err := os.Pipe()
	require.NoError(t, err)
	defer r.Close()
	_, err = w.WriteString("piped")
	require.NoError(t, err)
	require.NoError(t, w.Close())
	file := fmt.Sprint("/dev/fd/", r.Fd())
	_, err = os.Stat(file)
	testmain.Need(t, err)
	require.Equal(t, "piped", parseWith(t, config.NodePassword, file, "h").Server.Password)
}

// selfSigned returns a new certificate and its key, as PEM.
func selfSigned(t *testing.T) (cert, key []byte) {
	t.Helper()
	public, private, err := ed25519.GenerateKey(nil)
	require.NoError(t, err)
	cert, err = x509.CreateCertificate(rand.Reader, &x509.Certificate{}, &x509.Certificate{}, public, private)
	require.NoError(t, err)
	key, err = x509.MarshalPKCS8PrivateKey(private)
	require.NoError(t, err)
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})
}

func TestCertificatesFollowTheirFiles(t *testing.T) {
	t.Chdir(t.TempDir())
	oldCert, oldKey := selfSigned(t)
	newCert, newKey := selfSigned(t)
	save(t, "ca", oldCert)
	save(t, "cert", oldCert)
	save(t, "key", oldKey)
	a, err := config.Parse("rediss://h?ca_file=ca&cert_file=cert&key_file=key")
	require.NoError(t, err)

	expect := func(ca, cert []byte, when string) {
		t.Helper()
		c := a.Server.TLSConfig.Clone()
		c.ClientSessionCache.(interface{ Renew(*tls.Config) }).Renew(c)
		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM(ca)
		require.True(t, roots.Equal(c.RootCAs), when)
		block, _ := pem.Decode(cert)
		require.Equal(t, block.Bytes, c.Certificates[0].Certificate[0], when)
	}

	expect(oldCert, oldCert, "at first")

	both := slices.Concat(newCert, oldCert)
	save(t, "ca", both[:len(both)-40])
	save(t, "cert", newCert)
	expect(oldCert, oldCert, "a bundle is cut off, and the key is still the old one")

	require.NoError(t, os.Remove("ca"))
	save(t, "key", nil)
	expect(oldCert, oldCert, "missing, and empty")

	save(t, "ca", both)
	save(t, "key", newKey)
	expect(both, newCert, "written")
}
