package pods

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/stretchr/testify/require"
)

// UseTLS makes all pods speak only TLS, and is called before the first one starts. One certificate covers every host name
// and no IP address, so TLS does not tell a client which pod it has reached.
func (n *Network) UseTLS() {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(n.t, err)
	private, err := x509.MarshalPKCS8PrivateKey(key)
	require.NoError(n.t, err)
	n.keyFile = n.writePEM("PRIVATE KEY", private)

	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: "pods"}, DNSNames: []string{"*.test"}, IsCA: true, BasicConstraintsValid: true,
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
	}
	signed, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	require.NoError(n.t, err)
	n.CAFile = n.writePEM("CERTIFICATE", signed)

	// The client of a Process dials an IP address, so it needs some name that the certificate covers.
	certificate, err := x509.ParseCertificate(signed)
	require.NoError(n.t, err)
	n.clientTLS = &tls.Config{RootCAs: x509.NewCertPool(), ServerName: "any.test", MinVersion: tls.VersionTLS12}
	n.clientTLS.RootCAs.AddCert(certificate)
}

// HasTLS reports whether [Network.UseTLS] was called.
func (n *Network) HasTLS() bool { return n.clientTLS != nil }

func (n *Network) writePEM(kind string, content []byte) (path string) {
	path = filepath.Join(n.t.TempDir(), "tls.pem")
	require.NoError(n.t, os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: content}), 0o600))
	return path
}

const tlsSettings = `port 0
tls-port %s
tls-key-file %q
tls-cert-file %[3]q
tls-ca-cert-file %[3]q
tls-auth-clients no
tls-replication yes
tls-cluster yes
`

// listenOn returns the settings with which a process listens on a port.
func (n *Network) listenOn(port string) string {
	if n.HasTLS() {
		return fmt.Sprintf(tlsSettings, port, n.keyFile, n.CAFile)
	}
	return "port " + port + "\n"
}
