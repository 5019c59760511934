// The certificates of a round with TLS.

package main

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"net"
	"os"
	"time"
)

func certificateFile(name string) string { return name + ".pem" }
func keyFile(name string) string         { return name + ".key" }

// issueCertificates writes the files of a new CA, and of a certificate for each name.
func issueCertificates(names []string) {
	ca := &x509.Certificate{IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign}
	caKey := issue("ca", ca, ca, nil)
	for _, name := range names {
		issue(name, &x509.Certificate{
			IPAddresses: []net.IP{net.ParseIP(loopback)},
			ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
		}, ca, caKey)
	}
}

// issue completes and signs a template, and returns its new key. Without caKey, that key signs.
func issue(name string, template, ca *x509.Certificate, caKey *ecdsa.PrivateKey) *ecdsa.PrivateKey {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(err)
	if caKey == nil {
		caKey = key
	}
	template.Subject = pkix.Name{CommonName: name}
	template.NotBefore, template.NotAfter = time.Now().Add(-time.Hour), time.Now().AddDate(1, 0, 0)
	certificate, err := x509.CreateCertificate(rand.Reader, template, ca, key.Public(), caKey)
	must(err)
	encodedKey, err := x509.MarshalPKCS8PrivateKey(key)
	must(err)
	must(os.WriteFile(certificateFile(name), pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate}), 0o644))
	must(os.WriteFile(keyFile(name), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: encodedKey}), 0o600))
	return key
}
