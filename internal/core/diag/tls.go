package diag

import (
	"crypto/x509"
	"fmt"
	"strings"

	"github.com/redlock-go/redlock/internal/core/errtype"
)

// This file turns TLS errors into advice. It matches their text, since most of them have no exported type.

const missingSAN = "it has no subjectAltName with a host name or an IP address"

// ExplainMissingSAN adds a note to a TLS error if the server's certificate names no host at all. The error's own text
// does not distinguish that from a certificate for another host.
func ExplainMissingSAN(err error) error {
	if e, ok := errtype.As[x509.HostnameError](err); ok && len(e.Certificate.DNSNames)+len(e.Certificate.IPAddresses) == 0 {
		return fmt.Errorf("%w (%s)", err, missingSAN)
	}
	return err
}

// ClientCertificate names the setting for the client's certificate.
func ClientCertificate() string { return Setting("TLSConfig.Certificates", "cert_file and key_file") }

// skipVerify returns the advice to connect to a server whose certificate cannot be verified, and its price.
func skipVerify() string {
	return "set " + Setting("TLSConfig.InsecureSkipVerify", "skip_verify=true") + ", which encrypts but trusts every certificate"
}

// TLSAdvice returns the advice for an error text, and whether it is a TLS error at all. Waiting does not fix a TLS
// error.
func TLSAdvice(text string) (do string, ok bool) {
	if !strings.Contains(text, "tls: ") && !strings.Contains(text, "x509: ") {
		return "", false
	}

	serverName := "give the name from the server's certificate as " + Setting("TLSConfig.ServerName", "server_name=NAME")
	unknownCA := "give the authority that has signed the server's certificate as " + Setting("TLSConfig.RootCAs", "ca_file=FILE") +
		LateSecret() + "; if the host hands out none, " + skipVerify()
	untrustedCertAdvice := "the server does not trust the client's certificate; give one that its tls-ca-cert-file has signed" + LateSecret()

	// The first match wins. missingSAN must precede the errors about names, since it is appended to one of them.
	for _, hint := range [...]struct{ word, do string }{
		{"first record does not look like a TLS handshake", "the server does not use TLS on this port; give its TLS port, or " + WithoutTLS()},
		{"certificate required", "the server requires a client certificate; give " + ClientCertificate()},
		{"remote error: tls: unknown certificate authority", untrustedCertAdvice},
		{"remote error: tls: error decrypting message", untrustedCertAdvice}, // signed by another CA with the same name
		{"remote error: tls: bad certificate", untrustedCertAdvice},
		{"remote error: tls: expired certificate", "renew the client's certificate in " + ClientCertificate() + LateSecret()},
		{missingSAN, "reissue the server's certificate with its host as subjectAltName, since a Common Name does not count " +
			"(openssl req -addext subjectAltName=DNS:HOST, or IP:ADDRESS); until then " + skipVerify()},
		{"has expired or is not yet valid", "renew the server's certificate, or set this machine's clock"},
		{"certificate is valid for", serverName},
		{"doesn't contain any IP SANs", serverName},
		{"not valid for any names", serverName},
		{"unknown authority", unknownCA},
		{"certificate is not trusted", unknownCA}, // macOS
	} {
		if strings.Contains(text, hint.word) {
			return hint.do, true
		}
	}
	return "compare the TLS settings of server and client", true
}
