package state

import (
	"slices"
	"testing"
	"time"
)

// TestDeletedNamespaceKeepsItsLimits checks that a user who still has access cannot recreate a deleted namespace
// without its limits.
func TestDeletedNamespaceKeepsItsLimits(t *testing.T) {
	h := newTestStore(t).raise()
	h.reportVolumes("n1")
	h.must(TurnDataKey{ID: "k", Key: make([]byte, 32)})
	limited := &Namespace{Name: "shop", Capabilities: &NamespaceCapabilities{DisableHostAccess: true}}
	h.must(PutNamespace{Namespace: limited})
	variable := PutVariable{Variable: &Variable{Namespace: "shop", Path: "s", Version: 1, Sealed: []byte("x"),
		DataKey: "k"}}
	h.must(variable)
	h.mustFail(DeleteNamespace{Name: "shop"}, ErrConflict)
	h.must(DeleteVariable{Namespace: "shop", Path: "s"})
	h.must(DeleteNamespace{Name: "shop"})

	j := testJob("web", 1)
	j.Namespace = "shop"
	creators := []Command{RegisterJob{Job: j}, variable, ClaimVolumes{Namespace: "shop", Names: []string{"v"}},
		CreateVolume{Volume: &Volume{Name: "pg", Namespace: "shop", Copy: &VolumeCopy{NodeID: "n1", Dir: "d"}}}}
	for _, c := range creators {
		h.mustFail(c, ErrConflict)
	}
	if n := h.snap().Namespace("shop"); n != nil {
		t.Fatalf("the namespace was recreated: %+v", n)
	}
	h.reportVolumes("n2", "shop/data") // a node returns with its data
	if n := h.snap().Namespace("shop"); n == nil || n.Capabilities == nil || !n.Capabilities.DisableHostAccess {
		t.Fatalf("the namespace was recreated without its limits: %+v", n)
	}

	limited = &Namespace{Name: "lab", Quota: "lab"}
	h.must(PutNamespace{Namespace: limited})
	h.must(DeleteNamespace{Name: "lab"})
	h.must(PutNamespace{Namespace: &Namespace{Name: "lab"}})
	h.must(DeleteNamespace{Name: "lab"})
	j.Namespace = "lab"
	h.must(RegisterJob{Job: j}) // it had no limits when it was last deleted
}

// TestDeletedNamespaceRevokesAccess checks that a deleted namespace's users get no access to a later namespace of the
// same name.
func TestDeletedNamespaceRevokesAccess(t *testing.T) {
	h := storeWithInvitation(t, Invitation{Role: RoleUser, User: "carol", Uses: 1, TTL: time.Hour,
		Policies: []string{"developer@shop"}})
	h.must(PutNamespace{Namespace: &Namespace{Name: "shop"}})
	for id, policies := range map[string][]string{
		"alice": {"developer@shop"}, "bob": {"viewer@shop", "viewer@workshop"},
	} {
		h.must(PutACLToken{Token: &ACLToken{AccessorID: id, SecretHash: id, Type: TokenClient, Policies: policies}})
	}
	h.must(PutACLRole{Role: &ACLRole{Name: "team", Policies: []string{"deployer@shop"}}})
	h.must(DeleteNamespace{Name: "shop"})
	s := h.snap()
	if s.ACLToken("alice") != nil || s.ACLRole("team") != nil || len(slices.Collect(s.Invitations())) > 0 {
		t.Error("a token, a role or an invitation for the namespace is left")
	}
	if got := s.ACLToken("bob"); got == nil || !slices.Equal(got.Policies, []string{"viewer@workshop"}) {
		t.Errorf("a token with another policy: %+v", got)
	}
	h.must(PutNamespace{Namespace: &Namespace{Name: "workshop"}})
	if h.snap().ACLIndex() <= s.ACLIndex() {
		t.Error("cached permissions were not invalidated when a scoped namespace changed")
	}
}
