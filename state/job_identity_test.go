package state

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestValidateIdentity(t *testing.T) {
	for want, w := range map[string]WorkloadIdentity{
		"":                       {Name: "aws-sts_1", Audience: []string{"sts"}, TTL: time.Hour, Filepath: "local/t"},
		"identity.name":          {Name: "a/../b"},
		"identity.aud":           {Name: "a", Audience: []string{""}},
		"identity.ttl":           {Name: "a", TTL: time.Second},
		"identity.filepath":      {Name: "a", Filepath: "../../etc/x"},
		"identity.change_mode":   {Name: "a", ChangeMode: ChangeScript},
		"identity.change_signal": {Name: "a", ChangeMode: ChangeSignal},
	} {
		if err := w.Validate(); (err == nil) != (want == "") || err != nil && !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%+v: got %v, want %q", w, err, want)
		}
	}
}

func TestIdentitiesNeedLevel4(t *testing.T) {
	h := newTestStore(t)
	h.must(RaiseLevel{Term: testTerm, Level: 3})
	j := testJob("web", 1)
	j.TaskGroups[0].Tasks[0].Identities = []WorkloadIdentity{{Name: DefaultIdentity, Env: true}}
	h.mustFail(RegisterJob{Job: j}, ErrLevel)
	h.mustFail(TurnDataKey{ID: "k", Key: make([]byte, 32), SigningKey: []byte("s")}, ErrLevel)
	h.mustFail(PutACLPolicy{Policy: &ACLPolicy{Name: "p", JobACL: &JobACL{Namespace: "default"}}}, ErrLevel)
	h.must(RegisterJob{Job: j.WithoutIdentities()})
	if !j.TaskGroups[0].HasIdentities() {
		t.Error("WithoutIdentities changed its receiver")
	}
}

// TestSigningKeyLifecycle checks that a key is published before it signs, and kept while a token from it can be valid.
func TestSigningKeyLifecycle(t *testing.T) {
	const rotated, replaced = int64(time.Hour), int64(time.Hour + SigningKeyDelay)
	for _, ttl := range []time.Duration{0, time.Hour} {
		h := newTestStore(t).raise()
		h.node("n1")
		j := testJob("web", 1)
		j.TaskGroups[0].Tasks[0].Identities = []WorkloadIdentity{{Name: "a", File: true, TTL: ttl}}
		a := h.place(h.job(j), 0, "n1")
		h.must(TurnDataKey{ID: "old", Key: make([]byte, 32), SigningKey: []byte("1")})
		h.must(TurnDataKey{After: "old", ID: "new", Key: make([]byte, 32), SigningKey: []byte("2"), Time: rotated})
		snap := h.snap()
		if snap.ActiveSigningKey(replaced-1).ID != "old" || snap.ActiveSigningKey(replaced).ID != "new" {
			t.Error("the new key does not sign from the end of the delay on")
		}
		h.mustFail(RetireSigningKeys{Term: testTerm, IDs: []string{"old"}}, ErrConflict)
		if ids := snap.UnusedSigningKeys(replaced + int64(time.Hour) - 1); len(ids) > 0 {
			t.Errorf("TTL %s: %v is unused while a token can be valid", ttl, ids)
		}
		if ids := snap.UnusedSigningKeys(replaced + int64(time.Hour)); (len(ids) == 1) != (ttl > 0) {
			t.Errorf("TTL %s: %v is unused after an hour", ttl, ids)
		}
		h.report(a, 1, ClientComplete)
		if ids := h.snap().UnusedSigningKeys(replaced); !slices.Equal(ids, []string{"old"}) {
			t.Errorf("TTL %s: %v is unused without allocations", ttl, ids)
		}
		h.must(RetireSigningKeys{Term: testTerm, IDs: []string{"old"}, Time: replaced})
		if len(h.snap().SigningKeys()) != 1 || len(h.snap().DataKey("old").Key) != 32 {
			t.Error("the signing key was not removed, or its data key was")
		}
	}
}

// TestSigningKeysInBackups checks that a backup hides the signing keys, and that another cluster never takes them over.
func TestSigningKeysInBackups(t *testing.T) {
	h := newTestStore(t).raise()
	h.must(TurnDataKey{ID: "k", Key: bytes.Repeat([]byte{1}, 32), SigningKey: []byte("private")})
	backup := readBackup(t, backedUp(t, h.snap()))
	if len(backup.SigningKeys()) > 0 {
		t.Fatal("the backup has the key in the clear")
	}
	open, err := backup.Unsealed(h.snap().RecoveryCode())
	if err != nil {
		t.Fatal(err)
	}
	if len(open.Refounded(TrustedNode{NodeID: "s"}, "e", 9, 0).SigningKeys()) != 1 {
		t.Error("a cluster that is rebuilt from the backup has lost the key")
	}
	other, err := newTestStore(t).raise().snap().Adopt(open, 9)
	if err != nil {
		t.Fatal(err)
	}
	other.Inherit(open)
	if other.DataKey("k") == nil || len(other.SigningKeys()) > 0 {
		t.Error("another cluster must get the data key without the signing key")
	}
}
