package state

import (
	"slices"
	"strings"
	"testing"
)

// TestAPIHostBelongsToNoNamespace checks that no route receives requests for the API's host, regardless of assignments
// and claims.
func TestAPIHostBelongsToNoNamespace(t *testing.T) {
	const host = "drover.example.com"
	h := newTestStore(t).raise()
	h.job(withHosts("shop", "squatter", host))
	h.mustFail(AddAPICertificate{Host: host}, ErrConflict)
	h.must(StopJob{Namespace: "shop", JobID: "squatter"})
	h.job(withHosts("shop", "wildcard", "*.example.com"))
	h.list("bank", &NamespaceIngress{Hosts: []string{host}})
	h.must(WantCertificates{Term: testTerm, Wishes: []CertificateWish{{Host: host, Namespace: "shop", Service: "s"}}})
	h.must(NoteOrder{Term: testTerm, Host: host, Issued: &IssuedCertificate{Serial: "known to workers"}})

	h.must(AddAPICertificate{Host: host})
	for _, namespace := range []string{NamespaceDefault, "shop", "bank"} {
		h.wantDenied(withHosts(namespace, "site", "Drover.example.com"), "is reserved for the cluster's API")
		h.wantDenied(withRule(namespace, "site", "Host(`"+host+"`)"), "is reserved for the cluster's API")
		if h.snap().HostOwners().Of(host).Admits(namespace, &Route{}) {
			t.Errorf("routes of namespace %s get its requests", namespace)
		}
	}
	h.wantDenied(withStatic("shop", "proxy", 80), "could intercept ACME challenges")
	h.wantOwners("www.example.com", "shop")

	// The leader may have proposed these before the name was added.
	h.must(WantCertificates{Term: testTerm, Forget: []string{host},
		Wishes: []CertificateWish{{Host: host, Namespace: "shop", Service: "s"}}})
	if c := h.snap().Certificate(host); c == nil || !c.API || c.Namespace != "" || c.Issued != nil || !c.Renew {
		t.Errorf("the certificate is %+v", c)
	}

	h.must(RemoveAPICertificate{Host: host})
	h.mustFail(RemoveAPICertificate{Host: host}, ErrNotFound)
	h.wantOwners(host, "bank")
	if c := h.snap().Certificate(host); c != nil {
		t.Errorf("the old key was not discarded: %+v", c)
	}
}

func TestAPIHostIsADNSName(t *testing.T) {
	for _, host := range []string{"", "10.0.0.1", "*.example.com", "a_b.com", "a..b", "-a.b", "port 80", "A.b"} {
		if (AddAPICertificate{Host: host}).validate() == nil {
			t.Errorf("%q is accepted", host)
		}
	}
}

func TestCertificateDomains(t *testing.T) {
	const router = "traefik.http.routers.a."
	tags := []string{router + "rule=Host(`a.example.com`)", router + "tls.domains[0].main=Example.com",
		router + "tls.domains[0].sans=*.example.com, example.com", router + "tls.domains[1].main=*.com",
		router + "tls.domains[1].sans[0]=b.example.org", router + "tls.domains[1].sans[1]=a b"}
	without, _ := TaggedRoutes("web", tags)
	with, ignored := TaggedRoutes("web", append(tags, router+"tls.certresolver=le"))
	if want := []string{"example.com", "*.example.com", "b.example.org"}; !slices.Equal(with[0].Domains, want) ||
		without[0].Domains != nil {
		t.Errorf("got %q, and without a resolver %q", with[0].Domains, without[0].Domains)
	}
	if len(ignored) != 2 || !strings.Contains(ignored[0], `"*.com" in tls.domains gets no certificate`) {
		t.Errorf("warnings: %q", ignored)
	}
	changed := slices.Clone(with)
	changed[0].Domains = nil
	a, b := &NetService{Routes: with}, &NetService{Routes: changed}
	if a.Digest() != b.Digest() || a.Equal(b) {
		t.Error("the domains must be compared, but not be part of the digest that nodes check")
	}
}
