package state

import (
	"strings"
	"testing"

	"github.com/drover-io/drover/internal/feature"
)

func TestUntrustedNamespaces(t *testing.T) {
	h := newTestStore(t)
	after := func(cmd Command, want string) {
		t.Helper()
		h.must(cmd)
		if got := strings.Join(h.snap().NetIsolation().Untrusted, " "); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	put := func(n Namespace) Command { return PutNamespace{Namespace: &n} }
	runIn := func(namespace string) Command {
		j := testJob("web", 1)
		j.Namespace = namespace
		return RegisterJob{Job: j}
	}
	restricted := RestrictedCapabilities()

	h.must(RaiseLevel{Term: testTerm, Level: feature.ShortNames - 1})
	after(runIn("prod"), "")
	after(runIn("Prod"), "")
	after(put(Namespace{Name: "shop", Capabilities: restricted}), "")
	h.mustFail(put(Namespace{Name: "shop", ShortNames: new(true)}), ErrLevel)
	h.mustFail(TrustNamespace{Name: "prod"}, ErrLevel)
	if got := h.snap().Namespace("shop").Origin; got != "" {
		t.Errorf("level 5 stores the origin %q", got)
	}
	after(RaiseLevel{Term: testTerm, Level: feature.ShortNames}, "default shop")

	h.mustFail(runIn("PROD"), ErrConflict)
	h.mustFail(runIn("prod.shop"), ErrConflict)
	after(put(Namespace{Name: "dev"}), "default shop")
	after(runIn("com"), "default shop com")
	after(put(Namespace{Name: "com", Origin: originOperator}), "default shop com")
	h.mustFail(TrustNamespace{Name: "com", CreateIndex: 1}, ErrNotFound)
	after(TrustNamespace{Name: "com", CreateIndex: h.snap().Namespace("com").CreateIndex}, "default shop")
	if n := h.snap().Namespace("com"); n.CreateIndex != n.ModifyIndex {
		t.Errorf("a new namespace looks modified: %+v", n)
	}

	after(put(Namespace{Name: "shop", Capabilities: restricted, ShortNames: new(true)}), "default")
	after(put(Namespace{Name: "shop", Capabilities: restricted}), "default")
	after(put(Namespace{Name: "prod", ShortNames: new(false)}), "default prod")

	h.must(DeleteNamespace{Name: "dev"})
	h.must(DeleteNamespace{Name: "shop"})
	h.reportVolumes("n1", "shop/data") // recreates the namespace from its tombstone
	after(runIn("dev"), "default prod shop dev")
}

func TestAmbiguousNamespaces(t *testing.T) {
	h := newTestStore(t)
	h.must(RaiseLevel{Term: testTerm, Level: feature.ShortNames})
	for _, name := range []string{"STAGING", "BANK", "staging.shop"} {
		j := testJob("web", 1)
		j.Namespace = name
		h.must(RegisterJob{Job: j})
	}

	for _, c := range []struct {
		put  Namespace
		want string
	}{
		{Namespace{Name: "staging"}, "STAGING"},
		{Namespace{Name: "bank", Capabilities: RestrictedCapabilities()}, "STAGING BANK"},
		{Namespace{Name: "shop"}, "STAGING BANK staging.shop"},
		{Namespace{Name: "STAGING", ShortNames: new(true)}, "BANK staging.shop"},
	} {
		before := h.snap().NetIsolation().Digest
		h.must(PutNamespace{Namespace: &c.put})
		if got := h.snap().NetIsolation(); strings.Join(got.Ambiguous, " ") != c.want || got.Digest == before {
			t.Errorf("after %s: got %+v, want %s and a new digest", c.put.Name, got, c.want)
		}
	}
}
