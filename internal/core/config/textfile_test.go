package config_test

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"errors"
	"io/fs"
	"os"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/config"
)

func asUTF16(order binary.AppendByteOrder, text string) (data []byte) {
	for _, unit := range utf16.Encode([]rune("\ufeff" + text)) {
		data = order.AppendUint16(data, unit)
	}
	return data
}

var encodings = map[string]func(text string) []byte{
	"UTF-8":           func(text string) []byte { return []byte(text) },
	"UTF-8 with mark": func(text string) []byte { return []byte("\ufeff" + text) },
	"UTF-16LE":        func(text string) []byte { return asUTF16(binary.LittleEndian, text) },
	"UTF-16BE":        func(text string) []byte { return asUTF16(binary.BigEndian, text) },
}

func TestAllFilesAreReadAsTheyAreSaved(t *testing.T) {
	t.Chdir(t.TempDir())
	cert, key := selfSigned(t)
	other, _ := selfSigned(t)
	both := x509.NewCertPool()
	both.AppendCertsFromPEM(slices.Concat(cert, other))
	const password = " p\r\n\ufeffä\r🔑"

	for name, encode := range encodings {
		for _, end := range []string{"\n", "\r\n", "\r"} {
			saved := func(text []byte) []byte { return encode(strings.ReplaceAll(string(text), "\n", end)) }
			save(t, "ca", saved(cert))
			save(t, "cert", saved(cert))
			save(t, "key", saved(key))
			save(t, "password", encode(password+end))

			a, err := config.Parse("rediss://h?ca_file=ca&cert_file=cert&key_file=key&password_file=password")
			require.NoError(t, err, "%s %q", name, end)
			require.Equal(t, password, a.Server.Password, "%s %q", name, end)

			save(t, "ca", slices.Concat(saved(cert), saved(other)))
			c := a.Server.TLSConfig
			c.ClientSessionCache.(interface{ Renew(*tls.Config) }).Renew(c)
			require.True(t, both.Equal(c.RootCAs), "a second file is appended: %s %q", name, end)
		}
	}
}

// No certificate of a joined file is left out silently.
func TestABundleThatMixesEncodingsIsRefused(t *testing.T) {
	t.Chdir(t.TempDir())
	cert, key := selfSigned(t)
	other, _ := selfSigned(t)
	save(t, "key", key)
	both := x509.NewCertPool()
	both.AppendCertsFromPEM(slices.Concat(cert, other))

	for first, encodeFirst := range encodings {
		for second, encodeSecond := range encodings {
			t.Run(first+", then "+second, func(t *testing.T) {
				save(t, "joined", slices.Concat(encodeFirst("# Fő 上\n"+string(cert)), encodeSecond(string(other))))

				a, err := config.Parse("rediss://h?ca_file=joined")
				_, pairErr := config.Parse("rediss://h?cert_file=joined&key_file=key")

				bothUTF8 := strings.HasPrefix(first, "UTF-8") && strings.HasPrefix(second, "UTF-8")
				if first == second || bothUTF8 {
					require.NoError(t, errors.Join(err, pairErr))
					require.True(t, both.Equal(a.Server.TLSConfig.RootCAs))
				} else {
					require.ErrorContains(t, err, "save each of its parts as UTF-8")
					require.ErrorContains(t, pairErr, "save each of its parts as UTF-8")
				}
			})
		}
	}
}

func TestAKeyInUTF16WithoutAMarkIsRefused(t *testing.T) {
	t.Chdir(t.TempDir())
	cert, key := selfSigned(t)
	save(t, "cert", cert)
	save(t, "key", asUTF16(binary.LittleEndian, string(key))[2:])

	_, err := config.Parse("rediss://h?cert_file=cert&key_file=key")
	require.ErrorContains(t, err, "UTF-16 without a byte order mark")
}

func TestAPasswordNeedNotBeUTF8(t *testing.T) {
	t.Chdir(t.TempDir())
	save(t, "password", []byte("p\xe4ss\n"))

	a, err := config.Parse("redis://h?password_file=password")
	require.NoError(t, err)
	require.Equal(t, "p\xe4ss", a.Server.Password)
}

func TestABundleMayBeLargeAndHaveAnyBytesBetweenItsBlocks(t *testing.T) {
	t.Chdir(t.TempDir())
	cert, _ := selfSigned(t)
	save(t, "ca", bytes.Repeat(append(cert, "\x00\xff\n"...), 5000))

	_, err := config.Parse("rediss://h?ca_file=ca")
	require.NoError(t, err)
}

func TestALargeFileIsRefused(t *testing.T) {
	t.Chdir(t.TempDir())
	save(t, "small", nil)
	save(t, "secret", nil)
	require.NoError(t, os.Truncate("secret", 17<<20))

	for _, params := range []string{"password_file=secret", "ca_file=secret", "cert_file=small&key_file=secret", "sentinel_password_file=secret"} {
		_, err := config.Parse("rediss+sentinel://h/main?" + params)
		require.ErrorContains(t, err, "larger than 16 MiB", params)
		require.NotContains(t, err.Error(), "secret")
	}

	_, err := config.Variables{"REDLOCK_PASSWORD_FILE": "secret"}.Passwords()
	require.ErrorContains(t, err, "larger than 16 MiB")
}

func TestAnUnreadableFileKeepsItsCause(t *testing.T) {
	_, err := config.Variables{"REDLOCK_PASSWORD_FILE": "secret"}.Passwords()
	require.ErrorIs(t, err, fs.ErrNotExist)
	require.NotContains(t, err.Error(), "secret")
}
