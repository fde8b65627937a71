package state

import (
	"strings"
	"testing"

	"github.com/drover-io/drover/state/feature"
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
	after := func(cmd Command, want string) {
		t.Helper()
		old := h.snap().NetIsolation()
		h.must(cmd)
		got := h.snap().NetIsolation()
		unnoticed := got.Digest == old.Digest && len(got.Ambiguous) != len(old.Ambiguous)
		if strings.Join(got.Ambiguous, " ") != want || unnoticed {
			t.Errorf("got %+v after %+v, want %q", got, old, want)
		}
	}
	put := func(n Namespace) Command { return PutNamespace{Namespace: &n} }

	h.must(RaiseLevel{Term: testTerm, Level: feature.ShortNames - 1})
	after(runIn("Bank"), "")
	after(runIn("bank.default"), "")
	after(put(Namespace{Name: "bank", Capabilities: RestrictedCapabilities()}), "")
	after(RaiseLevel{Term: testTerm, Level: feature.ShortNames}, "Bank")
	after(put(Namespace{Name: "Bank", ShortNames: new(true)}), "")

	after(runIn("qa"), "")
	after(put(Namespace{Name: "QA"}), "qa")

	after(runIn("staging.bank"), "qa")
	h.mustFail(runIn("staging"), ErrConflict)
	after(put(Namespace{Name: "staging"}), "qa staging.bank")
	after(put(Namespace{Name: "bank.staging"}), "qa staging.bank")
}

func runIn(namespace string) Command {
	j := testJob("web", 1)
	j.Namespace = namespace
	return RegisterJob{Job: j}
}
