package config

import (
	"crypto/tls"
	"crypto/x509"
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
			return nil, errors.New("has a parameter that is not known; TLS takes ca_file, cert_file, key_file, server_name and skip_verify, " +
				"a Cluster votes besides, and a Sentinel group db and those that begin with sentinel_")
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
	if file := params["ca_file"]; file != "" {
		pem, err := os.ReadFile(file) // #nosec G304 -- the user names the file
		if err != nil {
			return nil, fmt.Errorf("ca_file cannot be read: %w", withoutPath(err))
		}
		c.RootCAs = x509.NewCertPool()
		if !c.RootCAs.AppendCertsFromPEM(pem) {
			return nil, errors.New("ca_file holds no PEM certificate")
		}
	}
	cert, key := params["cert_file"], params["key_file"]
	if (cert == "") != (key == "") {
		return nil, errors.New("cert_file and key_file go together")
	}
	if cert != "" {
		pair, err := tls.LoadX509KeyPair(cert, key)
		if err != nil {
			return nil, fmt.Errorf("cert_file and key_file cannot be used: %w", withoutPath(err))
		}
		c.Certificates = []tls.Certificate{pair}
	}
	return c, nil
}

// withoutPath leaves the reason of a failed read: where a URL was misread, the
// path may be anything.
func withoutPath(err error) error {
	if e, ok := errors.AsType[*os.PathError](err); ok {
		return e.Err
	}
	return err
}
