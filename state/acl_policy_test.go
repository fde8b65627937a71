package state

import (
	"slices"
	"testing"
	"time"
)

// TestTokens checks that an updated token keeps its secret and creation time, and that expired tokens are deleted.
func TestTokens(t *testing.T) {
	h := newTestStore(t).raise()
	put := func(id string, ttl time.Duration, at int64) {
		t.Helper()
		h.must(PutACLToken{Time: at, Token: &ACLToken{AccessorID: id, SecretHash: "hash of " + id, TTL: ttl,
			Type: TokenClient, Policies: []string{"p"}}})
	}
	put("a", 0, 100)
	put("b", time.Second, 100)
	h.must(PutACLToken{Token: &ACLToken{AccessorID: "b", SecretHash: "another", Type: TokenManagement}, Time: 200})
	b := h.snap().ACLToken("hash of b")
	if b == nil || b.Type != TokenManagement || b.TTL != time.Second || !b.Expired(b.Time+int64(time.Second)) ||
		b.Expired(b.Time) {
		t.Errorf("changed: %+v", b)
	}
	h.mustFail(PutACLToken{Token: &ACLToken{AccessorID: "c", Type: TokenManagement}}, ErrNotFound)
	put("c", 0, 200+int64(time.Minute))
	if h.snap().ACLTokenOf("b") != nil || h.snap().ACLTokenOf("a") == nil {
		t.Error("want only the expired tokens to be deleted")
	}
	before := h.snap().ACLIndex()
	h.must(DeleteACLToken{AccessorID: "a"})
	if h.snap().ACLIndex() <= before {
		t.Error("revoking a token did not notify watchers")
	}
	h.mustFail(DeleteACLToken{AccessorID: "a"}, ErrNotFound)
}

// TestRevokedStaysRevoked checks that restoring a backup does not bring back revoked permissions.
func TestRevokedStaysRevoked(t *testing.T) {
	h := newTestStore(t).raise()
	h.must(PutACLPolicy{Policy: &ACLPolicy{Name: "p", Node: AccessWrite}})
	h.must(PutACLToken{Token: &ACLToken{AccessorID: "a", SecretHash: "h", Type: TokenClient, Policies: []string{"p"}}})
	data := backedUp(t, h.snap())
	h.must(DeleteACLToken{AccessorID: "a"})
	h.must(PutACLPolicy{Policy: &ACLPolicy{Name: "p", Node: AccessRead}})
	s := adopted(t, h.store, readBackup(t, data), 5)
	if s.ACLTokenOf("a") != nil || s.ACLPolicy("p").Node != AccessRead {
		t.Error("the restore brought back revoked permissions")
	}
}

// TestNamespaces checks that a job creates its namespace, and that a namespace with jobs cannot be deleted.
func TestNamespaces(t *testing.T) {
	h := newTestStore(t).raise()
	j := testJob("web", 1)
	j.Namespace = "shop"
	h.must(RegisterJob{Job: j})
	var names []string
	for n := range h.snap().Namespaces() {
		names = append(names, n.Name)
	}
	if !slices.Equal(names, []string{"default", "shop"}) {
		t.Errorf("namespaces %q", names)
	}
	h.mustFail(DeleteNamespace{Name: "shop"}, ErrConflict)
	h.mustFail(DeleteNamespace{Name: "default"}, ErrConflict)
	h.must(StopJob{Namespace: "shop", JobID: "web", Purge: true})
	h.must(DeleteNamespace{Name: "shop"})
	h.mustFail(DeleteNamespace{Name: "shop"}, ErrNotFound)
}
