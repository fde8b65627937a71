package proxy

import (
	"crypto/tls"
	"crypto/x509"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"
)

// The proxy responds only to well-formed challenges for hosts whose certificates the cluster orders.
func TestChallenges(t *testing.T) {
	const token = "LoqXcYV8q5ONbJQxbmR7SCTNo3tiAXDfowyjxAjEuX0"
	o := &acmeCerts{Ordered: &Ordered{Thumbprints: map[string]string{"shop.test": "print"}}}
	for url, want := range map[string]string{
		"http://Shop.test:80/.well-known/acme-challenge/" + token:  token + ".print",
		"http://other.test/.well-known/acme-challenge/" + token:    "",
		"http://shop.test/.well-known/acme-challenge/%3Cb" + token: "",
		"http://shop.test/" + token:                                "",
	} {
		w := httptest.NewRecorder()
		handled := o.AnswerChallenge(w, httptest.NewRequest(http.MethodGet, url, nil))
		if handled != (want != "") || w.Body.String() != want {
			t.Errorf("%s: %q, want %q", url, w.Body, want)
		}
	}
}

func TestCertificateForName(t *testing.T) {
	issued := map[string][]string{"*.shop.test": {"*.shop.test", "shop.test"}, "*.blog.test": {"*.blog.test"},
		"own.shop.test": {"own.shop.test"}, "unused.shop.test": {"unused.shop.test"}}
	a := &acmeCerts{Ordered: &Ordered{Thumbprints: map[string]string{"*.shop.test": "x", "own.shop.test": "x"}},
		certs: map[string]func() (tls.Certificate, error){}}
	for host, names := range issued {
		c, err := selfSigned(names...)
		if err == nil {
			c.Leaf, err = x509.ParseCertificate(c.Certificate[0])
		}
		a.certs[host] = func() (tls.Certificate, error) { return c, err }
	}
	for name, want := range map[string]string{
		"www.shop.test": "*.shop.test", "shop.test": "*.shop.test", "own.shop.test": "own.shop.test",
		"unused.shop.test": "*.shop.test", "a.b.shop.test": "", "www.blog.test": "*.blog.test", "blog.test": "", "": "",
	} {
		got := ""
		if c := a.find(name, time.Now()); c != nil {
			got = c.Leaf.DNSNames[0]
		}
		if got != want {
			t.Errorf("%q gets the certificate for %q, want %q", name, got, want)
		}
	}
}
