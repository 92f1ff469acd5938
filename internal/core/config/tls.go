package config

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// parseTLS parses the TLS parameters of a URL. host is empty for a Sentinel group or a Cluster. Unless server_name is
// given, each server's certificate is then verified against the name or IP address that was dialed.
func parseTLS(host string, params map[string]string) (*tls.Config, error) {
	for name := range params {
		if !slices.Contains([]string{"ca_file", "cert_file", "key_file", "server_name", "skip_verify"}, name) {
			return nil, errors.New("has an unknown parameter; TLS takes ca_file, cert_file, key_file, server_name and skip_verify, " +
				"any address takes password_file and auth_empty_password, a Cluster also takes votes and db, and a Sentinel group db and the sentinel_ parameters; " +
				"a server's database is written as /1")
		}
	}

	c := &tls.Config{MinVersion: tls.VersionTLS12, ServerName: host}
	if name := params["server_name"]; name != "" {
		c.ServerName = name
	}

	var err error
	c.InsecureSkipVerify, err = takeBool(params, "skip_verify")
	if err != nil {
		return nil, err
	}

	if err := loadTLSFiles(c, params["ca_file"], params["cert_file"], params["key_file"]); err != nil {
		return nil, err
	}
	return c, nil
}

// loadTLSFiles loads the certificate files into c, and attaches a tlsFiles so that they can be reloaded.
func loadTLSFiles(c *tls.Config, ca, cert, key string) (err error) {
	var files tlsFiles
	if ca != "" {
		files.roots, err = newSecret(parseRoots, isCompletePEM, ca)
		if err != nil {
			return fmt.Errorf("ca_file %w", err)
		}
	}

	if (cert == "") != (key == "") {
		return errors.New("cert_file and key_file go together")
	}
	if cert != "" {
		files.pair, err = newSecret(parsePair, isCompletePEM, cert, key)
		if err != nil {
			return fmt.Errorf("cert_file and key_file %w", err)
		}
	}

	if files != (tlsFiles{}) {
		files.Renew(c)
		// These two lines only carry the files to package redisconn; tlsFiles says why.
		c.ClientSessionCache = files
		c.SessionTicketsDisabled = true
	}
	return nil
}

// pemBegin starts each block of a PEM file.
const pemBegin = "-----BEGIN"

// decodePEM returns the text of a file as package pem needs it. The parser silently skips a block that does not start a
// line, as after a lone CR or the byte order mark of a joined file.
func decodePEM(data []byte) []byte {
	return []byte(strings.NewReplacer("\ufeff", "\n", "\r\n", "\n", "\r", "\n").Replace(string(Decode(data))))
}

// checkPEM refuses files with a block that the parser would not see, since the only sign of that would be a handshake that fails.
func checkPEM(files [][]byte) error {
	for _, data := range files {
		blocks := bytes.Count(bytes.ReplaceAll(data, []byte{0}, nil), []byte(pemBegin)) // to ASCII, UTF-16 only adds zeros
		if bytes.Count(Decode(data), []byte(pemBegin)) < blocks {
			return errors.New("cannot be used: a file mixes encodings, or is UTF-16 without a byte order mark; save each of its parts as UTF-8")
		}
	}
	return nil
}

func parseRoots(texts [][]byte) (*x509.CertPool, error) {
	if err := checkPEM(texts); err != nil {
		return nil, err
	}

	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(decodePEM(texts[0])) {
		return nil, errors.New("holds no PEM certificate")
	}
	return roots, nil
}

func parsePair(texts [][]byte) (tls.Certificate, error) {
	if err := checkPEM(texts); err != nil {
		return tls.Certificate{}, err
	}

	pair, err := tls.X509KeyPair(decodePEM(texts[0]), decodePEM(texts[1]))
	if err != nil {
		return pair, fmt.Errorf("cannot be used: %w", err)
	}
	return pair, nil
}

// isCompletePEM reports whether the last PEM block of text is complete. It is checked only at a reload, where a file
// that is still being written must not replace the previous certificates: the parsers would silently accept the first
// certificates of a truncated bundle. The first load takes whatever parses.
func isCompletePEM(text []byte) bool {
	text = decodePEM(text)
	block, _ := pem.Decode(text[max(0, bytes.LastIndex(text, []byte(pemBegin))):])
	return block != nil
}

// tlsFiles holds the files behind a tls.Config. Package redisconn reloads them for each connection.
//
// A tls.Config has no callback for RootCAs, and a custom verification callback is not told the IP address that was
// dialed. So tlsFiles is stored as the config's ClientSessionCache, which survives every copy of the options. The cache
// stays empty, because a resumed session would skip the certificates.
type tlsFiles struct {
	roots *secret[*x509.CertPool]
	pair  *secret[tls.Certificate]
}

// Renew sets the certificates in c to the current contents of the files. If those cannot be read or used, it sets the
// last good ones.
func (f tlsFiles) Renew(c *tls.Config) {
	if f.roots != nil {
		c.RootCAs = f.roots.current()
	}
	if f.pair != nil {
		c.Certificates = []tls.Certificate{f.pair.current()}
	}
}

// Get implements tls.ClientSessionCache. It never finds a session.
func (tlsFiles) Get(string) (*tls.ClientSessionState, bool) { return nil, false }

// Put implements tls.ClientSessionCache. It discards the session.
func (tlsFiles) Put(string, *tls.ClientSessionState) {}
