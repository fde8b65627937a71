package state

import (
	"bytes"
	"errors"
	"strings"
	"testing"
	"time"
)

// TestBackupKeyEncryption checks that a backup's keys require its recovery code, and that its ACLs are restored only
// into a new cluster.
func TestBackupKeyEncryption(t *testing.T) {
	h := storeWithInvitation(t, Invitation{Uses: -1, TTL: time.Hour})
	key := bytes.Repeat([]byte("7"), 32)
	h.must(TurnDataKey{ID: "old", Key: key})
	h.must(PutACLPolicy{Policy: AllowAll(PolicyAnonymous)})
	h.must(PutACLToken{Token: &ACLToken{AccessorID: "t", SecretHash: "hash", Type: TokenManagement}})
	data := backedUp(t, h.snap())
	code := h.snap().RecoveryCode()
	if !bytes.Equal(data, backedUp(t, h.snap())) {
		t.Error("two backups of one state differ")
	}
	backup := readBackup(t, data)
	if backup.RecoveryCode() != "" || backup.DataKey("old") != nil || backup.ACLToken("hash") != nil {
		t.Fatal("the backup's keys are not encrypted")
	}
	h.must(TurnRecoveryCode{Secret: key[:RecoverySecretSize]})
	for problem, want := range map[string]error{h.snap().RecoveryCode(): ErrRecoveryCode, code[:20]: ErrInvalid} {
		if _, err := backup.Unsealed(problem); !errors.Is(err, want) {
			t.Errorf("%q: %v", problem, err)
		}
	}
	open, err := backup.Unsealed(" " + strings.ToUpper(code) + "\r\n")
	if err != nil {
		t.Fatal(err)
	}
	restore := func(h *testStore) *Snapshot {
		next, err := h.snap().Adopt(open, 9)
		if err != nil {
			t.Fatal(err)
		}
		next.Inherit(open)
		return next
	}
	h.must(DeleteACLToken{AccessorID: "t"})
	if restore(h).ACLToken("hash") != nil {
		t.Error("a revoked token is back")
	}
	other := newTestStore(t).raise()
	other.must(SecureCluster{Keyring: Keyring{Certificate: []byte("c2"), Key: []byte("k2")}})
	other.must(TurnDataKey{ID: "own", Key: key})
	got := restore(other)
	if got.DataKey("old") == nil || got.ACLToken("hash") == nil {
		t.Error("another cluster lacks the keys of the variables, or the tokens")
	}
	if got.NewestDataKey().ID != "own" || string(got.Keyring().Key) != "k2" || got.TrustedNode("a") != nil ||
		got.ACLPolicy(PolicyAnonymous) != nil || got.RecoveryCode() != other.snap().RecoveryCode() {
		t.Error("the other cluster lost its own identity")
	}
	if !restore(newTestStore(t).raise()).Secured() {
		t.Error("servers that lost only their logs did not recover their members")
	}
}
