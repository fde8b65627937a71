package agent

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/drover-io/drover/state"
)

func TestRestoreOfFileKeepsScheduledRevocations(t *testing.T) {
	created := time.Date(2020, 1, 2, 12, 0, 0, 0, time.UTC).UnixNano()
	build := func(clusterID string, more ...state.Command) *state.Snapshot {
		store := state.NewStore()
		for i, cmd := range append([]state.Command{
			state.InitCluster{ClusterID: clusterID}, state.Lead{NodeID: "a"},
			state.RaiseLevel{Term: 1, Level: state.MaxLevel},
			state.FoundTrust{Term: 1, Keyring: state.Keyring{Certificate: []byte("c"), Key: []byte("k")},
				Founder: state.TrustedNode{NodeID: "a", Key: "ka", Server: true}},
			state.PutACLToken{Time: created,
				Token: &state.ACLToken{AccessorID: "t", SecretHash: "t", Type: state.TokenManagement}},
		}, more...) {
			if err, failed := store.ApplyCommand(uint64(i+1), 1, cmd).(error); failed {
				t.Fatal(err)
			}
		}
		return store.Snapshot()
	}
	saved, revoke := build("c"), state.DeleteACLToken{AccessorID: "t"}

	for name, c := range map[string]struct {
		taken   string
		snap    *state.Snapshot
		revoked bool
	}{
		"later":           {"20200102T130000Z", build("c", revoke), true},
		"not revoked":     {"20200102T130000Z", saved, false},
		"earlier":         {"20200102T110000Z", build("c", revoke), false},
		"misdated":        {"22000102T130000Z", build("c", revoke), false},
		"another cluster": {"20200102T130000Z", build("d", revoke), false},
	} {
		var file bytes.Buffer
		dir := t.TempDir()
		if err := errors.Join(c.snap.Backup(&file),
			os.WriteFile(filepath.Join(dir, "drover-"+c.taken+"-9.snap"), file.Bytes(), 0o600),
			os.WriteFile(filepath.Join(dir, "drover-20200102T140000Z-9.snap"), []byte("damaged"), 0o600),
		); err != nil {
			t.Fatal(err)
		}

		got, _ := withScheduledRevocations(saved, []string{"/missing", dir}, []string{"", c.snap.RecoveryCode()})
		if revoked := got.ACLToken("t") == nil; revoked != c.revoked {
			t.Errorf("%s: revoked is %t, want %t", name, revoked, c.revoked)
		}
	}
}
