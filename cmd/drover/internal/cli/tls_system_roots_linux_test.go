package cli

import (
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/drover-io/drover/auth/trust"
)

// systemCA is the same in every run of a test, because a process loads the system roots once.
var systemCA = sync.OnceValue(corporateCA)

func TestSystemRootsAreOptional(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "roots.pem")
	if err := os.WriteFile(file, []byte(EncodeCertificates(parseDER(systemCA().Certificate))), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("SSL_CERT_FILE", file)
	t.Setenv("SSL_CERT_DIR", dir)

	for _, system := range []bool{true, false} {
		v := &TLSVerifier{}
		v.Trust(parseDER(must(trust.NewAuthority()).Certificate), system)
		if err := v.Verify("a:443", parseDER(issueLeaf(systemCA(), "a"))); (err == nil) != system {
			t.Errorf("system roots trusted: %t: got %v", system, err)
		}
		if v.Verify("a:443", parseDER(issueLeaf(corporateCA(), "a"))) == nil {
			t.Errorf("system roots trusted: %t: an unknown CA is accepted", system)
		}
	}
}
