package pinned

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"slices"
	"testing"
)

func TestOnlyClusterCAIsPinned(t *testing.T) {
	for name, want := range map[string]bool{AuthorityName: true, "Example Corp": false} {
		got := NextProtosFor([]*x509.Certificate{{}, {Subject: pkix.Name{CommonName: name}}})
		if slices.Contains(got, Protocol) != want {
			t.Errorf("%s: got %q", name, got)
		}
	}
}
