package state

import (
	"crypto/x509"
	"strings"
	"testing"
	"time"
)

func TestCertificateSetCovers(t *testing.T) {
	date, node, cluster := time.Unix(1e9, 0), CertificateSet{}, CertificateSet{}
	node.Add(&x509.Certificate{DNSNames: []string{"A.test", "*.b.test"}, NotAfter: date.Add(time.Hour)})
	node.Add(&x509.Certificate{DNSNames: []string{"a.test", "old.test"}, NotAfter: date.Add(-time.Hour)})
	cluster.Merge(node.Encode())

	for host, want := range map[string]bool{
		"a.test": true, "x.b.test": true, "b.test": false, "x.y.b.test": false, "old.test": false,
	} {
		if got := cluster.Covers(host, date); got != want {
			t.Errorf("%s: got %t", host, got)
		}
	}
}

func TestEncodedSizeIsLimited(t *testing.T) {
	large := CertificateSet{strings.Repeat("a", maxCertificateSetBytes): 1}
	if got := large.Encode(); got != unknownCertificates().Encode() {
		t.Errorf("got %d bytes", len(got))
	}
}
