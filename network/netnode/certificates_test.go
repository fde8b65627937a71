package netnode

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"math/big"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/config"
)

// writePair writes a new certificate with its key.
func writePair(t *testing.T, files config.Certificate, at time.Time) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	c := &x509.Certificate{SerialNumber: big.NewInt(1), DNSNames: []string{files.Name}, NotAfter: at.Add(time.Hour)}
	cert, err := x509.CreateCertificate(rand.Reader, c, c, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	for path, block := range map[string]*pem.Block{files.CertFile: {Type: "CERTIFICATE", Bytes: cert},
		files.KeyFile: {Type: "PRIVATE KEY", Bytes: der}} {
		text := pem.EncodeToMemory(block)
		if err := errors.Join(os.WriteFile(path, text, 0o600), os.Chtimes(path, at, at)); err != nil {
			t.Fatal(err)
		}
	}
}

func TestFileCertsReload(t *testing.T) {
	dir, now := t.TempDir(), time.Unix(1e9, 0)
	files := func(name string) config.Certificate {
		path := filepath.Join(dir, name)
		return config.Certificate{Name: name, CertFile: path + ".pem", KeyFile: path + ".key"}
	}
	one, two := files("one"), files("two")
	configured := []config.Certificate{one, two}
	c := &fileCerts{log: hclog.NewNullLogger(), files: func() []config.Certificate { return configured }}
	check := func(step string, changed bool, pairs int, problem string) {
		t.Helper()
		if got := c.reload(); got != changed {
			t.Errorf("%s: changed: %t", step, got)
		}
		if got := len(c.pairs()); got != pairs || (problem == "") != (c.problem() == "") ||
			!strings.Contains(c.problem(), problem) {
			t.Errorf("%s: %d certificates, problem %q; want %d, %q", step, got, c.problem(), pairs, problem)
		}
	}
	writePair(t, one, now)
	check("one certificate missing", true, 1, `certificate "two": stat `+two.CertFile)
	writePair(t, two, now)
	check("both present", true, 2, "")
	check("no change", false, 2, "")
	old := string(c.pairs()[0].Cert)
	writePair(t, one, now.Add(time.Second))
	check("one certificate renewed", true, 2, "")
	if string(c.pairs()[0].Cert) == old {
		t.Error("the old certificate is still in use")
	}
	if err := os.Rename(two.KeyFile, one.KeyFile); err != nil {
		t.Fatal(err)
	}
	writePair(t, two, now)
	check("mismatched key", false, 2, one.CertFile+" with "+one.KeyFile+": tls: private key does not match")
	configured = configured[1:]
	check("one certificate removed from the configuration", true, 1, "")
	if names := c.names(); names.Covers("one", now) || !names.Covers("two", now) {
		t.Errorf("got the names %v, want only two", names)
	}
}
