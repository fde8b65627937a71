package cli

import (
	"bytes"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/drover-io/drover/internal/textfile"
)

const beginCertificate = "-----BEGIN CERTIFICATE-----"

var (
	certificateBlock = regexp.MustCompile(`(?s)` + beginCertificate + `(.*?)-----END CERTIFICATE-----`)
	blockType        = regexp.MustCompile(`-----BEGIN ([A-Z0-9 ]{1,40})-----`)
)

// isPEM reports whether a value is the content of a PEM file rather than its name.
func isPEM(value string) bool { return strings.Contains(value, "-----BEGIN ") }

// ParseCertificates parses certificates in PEM or DER format. It tolerates the ways in which editors, shells and CI
// systems alter PEM: UTF-16, a byte order mark, other line endings, indentation, surrounding text, and joined or
// escaped newlines.
func ParseCertificates(data []byte) ([]*x509.Certificate, error) {
	if certs, err := x509.ParseCertificates(data); err == nil && len(certs) > 0 {
		return certs, nil
	}
	data, err := textfile.Decode(data)
	if err != nil {
		return nil, fmt.Errorf("no certificate found: the input is neither DER nor PEM text: %w", err)
	}

	text := strings.NewReplacer(`\n`, "\n", `\r`, "\n").Replace(string(data))
	blocks := certificateBlock.FindAllStringSubmatch(text, -1)
	firstBlock := blockType.FindStringSubmatch(text)
	switch {
	case strings.TrimSpace(text) == "":
		return nil, errors.New("the input is empty")
	case len(blocks) < strings.Count(text, beginCertificate):
		return nil, errors.New("a certificate is incomplete: its END CERTIFICATE line is missing")
	case len(blocks) == 0 && firstBlock != nil:
		return nil, fmt.Errorf("found a %s, not a certificate", strings.ToLower(firstBlock[1]))
	case len(blocks) == 0:
		return nil, errors.New("no certificate found: missing " + beginCertificate + " line")
	}
	var certs []*x509.Certificate
	var parseErr error
	for i, block := range blocks {
		der, err := base64.StdEncoding.DecodeString(strings.Join(strings.Fields(block[1]), ""))
		if err != nil {
			return nil, fmt.Errorf("certificate %d is malformed: %w", i+1, err)
		}
		// Bundles of public CAs may contain a certificate that Go rejects. Skip it, as crypto/x509 does.
		if cert, err := x509.ParseCertificate(der); err == nil {
			certs = append(certs, cert)
		} else {
			parseErr = fmt.Errorf("certificate %d is malformed: %w", i+1, err)
		}
	}
	if len(certs) == 0 {
		return nil, parseErr
	}
	return certs, nil
}

// EncodeCertificates returns certificates as PEM.
func EncodeCertificates(certs []*x509.Certificate) string {
	var out bytes.Buffer
	for _, c := range certs {
		out.Write(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw}))
	}
	return out.String()
}
