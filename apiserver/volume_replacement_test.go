package apiserver

import (
	"errors"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// poolUnit creates the replicated pool volumes data and wal, and a job that writes to both.
func (h *testCluster) poolUnit() {
	j := testJob("db", 0)
	g := &j.TaskGroups[0]
	g.Volumes = map[string]state.VolumeRequest{}
	for _, name := range []string{"data", "wal"} {
		g.Volumes[name] = state.VolumeRequest{Name: name, Type: "host", Source: h.poolVolume(name, "c1", "s2")}
		g.Tasks[0].VolumeMounts = append(g.Tasks[0].VolumeMounts,
			state.VolumeMount{Volume: name, Destination: "/" + name})
	}
	h.must(state.RegisterJob{Job: j})
}

func TestSnapshotRestoreHoldsTheRestOfItsUnit(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		h.poolUnit()
		for _, step := range []struct{ volume, snapshot, waits string }{
			{"data", "broken", ""}, {"data", "monday", "wal"}, {"wal", "broken", "wal"}, {"wal", "monday", ""},
		} {
			req := api.VolumeSnapshotRequest{Name: step.snapshot}
			_, err := h.client("s1").RestoreVolume(t.Context(), step.volume, req, api.WriteOptions{})
			if (err != nil) != (step.snapshot == "broken") {
				t.Fatalf("%+v: got %v", step, err)
			}

			for _, name := range []string{"data", "wal"} {
				if got := h.current().AwaitsDataOn(name, "c1"); got != (name == step.waits) {
					t.Errorf("%+v: %s waits: %t", step, name, got)
				}
			}
			if got := h.current().Volume(step.volume).Pool.Member("s2").Verified(); got != (err != nil) {
				t.Errorf("%+v: the replica can take over: %t", step, got)
			}
		}
	})
}

func TestBackupRestoreIncludesItsUnit(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		h.poolUnit()
		b := &state.Backup{ID: "1"}
		for _, name := range []string{"data", "wal"} {
			b.Volumes = append(b.Volumes,
				state.BackupVolume{Key: name, Namespace: "default", Name: name, Snapshot: name})
		}
		h.must(state.ChangeBackups{Term: testTerm, Add: b})
		h.must(state.PutACLPolicy{Policy: &state.ACLPolicy{Name: "team",
			Namespaces: []state.NamespaceRule{writesWithHostAccess("default")}}})
		h.token("team")
		restore := func(name string) error {
			_, err := h.as("s1", "team").RestoreBackup(t.Context(), name, &api.BackupRestoreRequest{},
				api.WriteOptions{})
			return err
		}

		h.must(state.PutNamespace{Namespace: &state.Namespace{Name: "private"}})
		h.must(state.ShareVolume{Key: "wal", Namespaces: []string{"private"}})
		if err := restore("data"); !errors.Is(err, api.ErrForbidden) {
			t.Errorf("with a volume that another team uses: got %v", err)
		}

		h.must(state.ShareVolume{Key: "wal", Namespaces: []string{"private"}, Revoke: true})
		for _, name := range []string{"data", "wal"} {
			if err := restore(name); err != nil || len(h.current().VolumeRestores()) != 2 {
				t.Errorf("%s: got %v and the restores %+v", name, err, h.current().VolumeRestores())
			}
		}
	})
}
