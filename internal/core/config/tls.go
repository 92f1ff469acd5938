package config

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"slices"
)

// parseTLS reads the parameters of a rediss:// URL. Without a host every server is
// checked against the name or address under which it is reached.
func parseTLS(host string, params map[string]string) (*tls.Config, error) {
	for name := range params {
		if !slices.Contains([]string{"ca_file", "cert_file", "key_file", "server_name", "skip_verify"}, name) {
			return nil, errors.New("has an unknown parameter; TLS takes ca_file, cert_file, key_file, server_name and skip_verify, " +
				"any address takes password_file, a Cluster also takes votes, and a Sentinel group db and the sentinel_ parameters")
		}
	}
	c := &tls.Config{MinVersion: tls.VersionTLS12, ServerName: host}
	if name := params["server_name"]; name != "" {
		c.ServerName = name
	}
	switch params["skip_verify"] {
	case "", "false":
	case "true":
		c.InsecureSkipVerify = true // the user's own decision, in so many words
	default:
		return nil, errors.New("skip_verify is true or false")
	}
	if err := loadTLSFiles(c, params["ca_file"], params["cert_file"], params["key_file"]); err != nil {
		return nil, err
	}
	return c, nil
}

// loadTLSFiles puts the certificates of the files into c, and the means to read them again.
func loadTLSFiles(c *tls.Config, ca, cert, key string) (err error) {
	var files tlsFiles
	if ca != "" {
		if files.roots, err = newSecret(parseRoots, isCompletePEM, ca); err != nil {
			return fmt.Errorf("ca_file %w", err)
		}
	}
	if (cert == "") != (key == "") {
		return errors.New("cert_file and key_file go together")
	}
	if cert != "" {
		if files.pair, err = newSecret(parsePair, isCompletePEM, cert, key); err != nil {
			return fmt.Errorf("cert_file and key_file %w", err)
		}
	}
	if files != (tlsFiles{}) {
		files.Renew(c)
		c.ClientSessionCache, c.SessionTicketsDisabled = files, true
	}
	return nil
}

func parseRoots(texts [][]byte) (*x509.CertPool, error) {
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(texts[0]) {
		return nil, errors.New("holds no PEM certificate")
	}
	return roots, nil
}

func parsePair(texts [][]byte) (tls.Certificate, error) {
	pair, err := tls.X509KeyPair(texts[0], texts[1])
	if err != nil {
		return pair, fmt.Errorf("cannot be used: %w", err)
	}
	return pair, nil
}

// isCompletePEM reports whether the last block has its end. Parsers take the first certificates of a bundle that is cut off.
func isCompletePEM(text []byte) bool {
	block, _ := pem.Decode(text[max(0, bytes.LastIndex(text, []byte("-----BEGIN"))):])
	return block != nil
}

// tlsFiles are the files behind a tls.Config, which package redisconn reads for each connection.
//
// A tls.Config has no callback for its RootCAs, and one that verifies by itself is not told an IP address. So the files
// travel as its session cache, which every copy of the options keeps. That cache stays empty: a resumed session would
// skip the certificates.
type tlsFiles struct {
	roots *secret[*x509.CertPool]
	pair  *secret[tls.Certificate]
}

// Renew puts into c what the files say now.
func (f tlsFiles) Renew(c *tls.Config) {
	if f.roots != nil {
		c.RootCAs = f.roots.current()
	}
	if f.pair != nil {
		c.Certificates = []tls.Certificate{f.pair.current()}
	}
}

// Get finds no session.
func (tlsFiles) Get(string) (*tls.ClientSessionState, bool) { return nil, false }

// Put keeps no session.
func (tlsFiles) Put(string, *tls.ClientSessionState) {}

// withoutPath leaves the reason of a failed read: where a URL was misread, the
// path may be anything.
func withoutPath(err error) error {
	if e, ok := errors.AsType[*os.PathError](err); ok {
		return e.Err
	}
	return err
}
