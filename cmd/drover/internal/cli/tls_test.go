package cli

import (
	"crypto/x509"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/text/encoding/unicode"

	"github.com/drover-io/drover/auth/trust"
	"github.com/drover-io/drover/internal/testing/need"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func parseDER(ders ...[]byte) (certs []*x509.Certificate) {
	for _, der := range ders {
		certs = append(certs, must(x509.ParseCertificate(der)))
	}
	return certs
}

func issueLeaf(ca *trust.Authority, hosts ...string) []byte {
	return must(ca.SignWeb(must(must(trust.Newcomer("n")).WebPublicKey()), hosts, time.Now()))
}

func TestParseCertificates(t *testing.T) {
	der := must(trust.NewAuthority()).Certificate
	text := EncodeCertificates(parseDER(der))
	for name, data := range map[string]string{
		"PEM": text, "DER": string(der), "CRLF": strings.ReplaceAll(text, "\n", "\r\n"), "BOM": "\ufeff" + text,
		"UTF-16":     must(unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(text)),
		"indented":   "ca: |\n  " + strings.ReplaceAll(text, "\n", "\n  "),
		"one line":   strings.ReplaceAll(text, "\n", " "),
		"escaped":    strings.ReplaceAll(text, "\n", `\n`),
		"with a key": "-----BEGIN PRIVATE KEY-----\nAAAA\n-----END PRIVATE KEY-----\n" + text,
	} {
		if certs, err := ParseCertificates([]byte(data)); err != nil || EncodeCertificates(certs) != text {
			t.Errorf("%s: %d certificates, %v", name, len(certs), err)
		}
	}
	for data, want := range map[string]string{
		" \n": "empty", "<html>": "no certificate", text[:200]: "incomplete", text + text[:200]: "incomplete",
		"-\x00-\x00":                           "UTF-16 without a byte order mark",
		"-----BEGIN EC PRIVATE KEY-----\n":     "private key, not a certificate",
		strings.Replace(text, "MII", "", 1):    "malformed",
		strings.Replace(text, "MII", "AAA", 1): "malformed",
	} {
		if _, err := ParseCertificates([]byte(data)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.30q: %v, want %q", data, err, want)
		}
	}
}

func TestCertificateNames(t *testing.T) {
	ca := must(trust.NewAuthority())
	server := issueLeaf(ca, "10.0.0.1", trust.ServerName)
	worker := issueLeaf(ca, "10.0.0.4", "w")
	for _, c := range []struct {
		name, serverName, addr string
		leaf                   []byte
		ok                     bool
	}{
		{"a server behind a load balancer", "", "lb:443", server, true},
		{"a worker behind a load balancer", "", "lb:443", worker, false},
		{"a worker by its name", "w", "lb:443", worker, true},
		{"a wrong name", "x", "lb:443", server, false},
		{"a learned server despite a name", "x", "10.0.0.1:4646", server, true},
		{"a worker at a server's address", "", "10.0.0.1:4646", worker, false},
		{"the given name at a learned address", "", "10.0.0.1:4646", issueLeaf(ca, "lb"), true},
		{"another cluster's server", "", "lb:443", issueLeaf(must(trust.NewAuthority()), "lb", trust.ServerName),
			false},
	} {
		v := &TLSVerifier{Given: []string{"lb:443"}, ServerName: c.serverName}
		v.Trust(parseDER(ca.Certificate), false)
		if err := v.Verify(c.addr, parseDER(c.leaf, ca.Certificate)); (err == nil) != c.ok {
			t.Errorf("%s: %v", c.name, err)
		}
	}
}

// TestCARotations checks that the first CA still verifies the chain after each rotation that a cluster retains, both
// with Go and with OpenSSL, which curl uses.
func TestCARotations(t *testing.T) {
	first := must(trust.NewAuthority())
	ca := first
	links := [][]byte{}
	roots := [][]byte{first.Certificate}
	for n := 1; n <= 16; n++ {
		next := must(trust.NewAuthority())
		links = append([][]byte{must(ca.Vouch(next.Certificate))}, links...)
		ca = next
		roots = append([][]byte{next.Certificate}, roots...)
		chain := append(parseDER(issueLeaf(ca, "m1")), append(parseDER(links...), parseDER(roots...)...)...)
		for root, want := range map[*trust.Authority]bool{first: true, ca: false} {
			outdated := false
			v := &TLSVerifier{Outdated: func() { outdated = true }}
			v.Trust(parseDER(root.Certificate), false)
			if err := v.Verify("m1:4646", chain); err != nil || outdated != want {
				t.Fatalf("after %d rotations: outdated: %t, %v", n, outdated, err)
			}
		}
		if n <= 3 {
			verifyWithOpenSSL(t, parseDER(first.Certificate), chain)
		}
	}
	v := &TLSVerifier{}
	v.Trust(parseDER(first.Certificate), false)
	err := v.Verify("m1:4646", parseDER(issueLeaf(ca, "m1"), ca.Certificate))
	if !errors.As(err, &x509.UnknownAuthorityError{}) {
		t.Errorf("without cross-signed certificates: %v", err)
	}
}

func verifyWithOpenSSL(t *testing.T, roots, chain []*x509.Certificate) {
	if _, err := exec.LookPath("openssl"); err != nil {
		t.Run("openssl", func(t *testing.T) { need.Program(t, "openssl") })
		return
	}
	dir := t.TempDir()
	for name, certs := range map[string][]*x509.Certificate{"ca": roots, "leaf": chain[:1], "rest": chain[1:]} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(EncodeCertificates(certs)), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	cmd := exec.Command("openssl", "verify", "-CAfile", "ca", "-untrusted", "rest", "leaf")
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("openssl: %v\n%s", err, out)
	}
}
