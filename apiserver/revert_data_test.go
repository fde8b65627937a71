package apiserver

import (
	"errors"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// finishRestoreLocked does the leader's part of a restore that has just started. That of "broken" fails.
func (h *testCluster) finishRestoreLocked(snap *state.Snapshot, key string) {
	r := snap.RestoreOf(key)
	cmd := state.AdvanceSnapshotRestore{Term: testTerm, CreateIndex: r.CreateIndex, ModifyIndex: r.ModifyIndex,
		Phase: state.RestoreDone}
	for _, v := range r.Volumes {
		v.RestoredIn = snap.Volume(v.Volume).Pool.Generation
		cmd.Volumes = append(cmd.Volumes, v)
		if v.Name == "broken" {
			cmd.Phase = state.RestoreCanceled
		}
	}
	h.applyLocked(cmd)
}

// updatedJob creates a job, a stack and a pool volume of one name. Version 1 has taken a snapshot, and no restore runs.
func (h *testCluster) updatedJob(name string) string {
	h.poolVolume(name, "c1")
	h.apply(state.CancelSnapshotRestore{Key: name})
	if h.current().Job("default", name) != nil {
		return name
	}

	for _, release := range []string{"old", "new"} {
		j := testJob(name, 1)
		g := &j.TaskGroups[0]
		g.Tasks[0].Env = map[string]string{"RELEASE": release}
		g.Update.MaxParallel, g.Update.Snapshot = 1, &[]string{name}
		g.Update.HealthCheck, g.Update.HealthyDeadline = state.HealthTaskStates, 1<<40
		cmd := applyAll(h.current(), []*state.Job{j}, nil, 0)
		cmd.Namespace, cmd.Stack = "default", name
		if release == "new" {
			cmd.StackModifyIndex = h.current().Stack("default", name).ModifyIndex
		}
		h.must(cmd)

		taken := state.UpdateSnapshot{Volume: name, PoolID: name, Name: "monday", ID: "1", Generation: 1}
		h.must(state.RecordSnapshots{Term: testTerm, Namespace: "default", JobID: name, JobVersion: 1, Volume: name,
			Taken: []state.UpdateSnapshot{taken}})
		j = h.current().Job("default", name)
		h.must(state.ApplyPlan{Term: testTerm, Rollouts: []state.RolloutChange{{
			Namespace: "default", JobID: name, JobModifyIndex: j.JobModifyIndex, ModifyIndex: j.Rollout.ModifyIndex,
			Rollout: &state.Rollout{Status: state.RolloutSuccessful, Groups: map[string]state.GroupRollout{
				"web": {Best: 1},
			}},
		}}})
	}
	return name
}

// RevertData returns the fixtures of the routes for reverts with data.
func (fixtureSets) RevertData() map[string]fixture {
	revert := fixture{
		id: func(m *matrix) string { return m.h.updatedJob("notes") }, unknown: api.CodeNotFound,
		body: func(*matrix) any { return api.DataRevertRequest{Version: new(uint64(0))} },
	}
	restoring := fixture{unknown: api.CodeNotFound, id: func(m *matrix) string {
		volumes := []state.RestoredSnapshot{{Volume: m.h.poolVolume("restoring", "c1"), PoolID: "restoring"}}
		m.h.apply(state.RestoreSnapshots{Restore: &state.SnapshotRestore{Volumes: volumes}})
		return "restoring"
	}}
	return map[string]fixture{
		"job.revert.data": revert, "stack.revert.data": revert,
		"volume.restore.read": restoring, "volume.restore.cancel": restoring,
	}
}

func TestRevertDataPermissions(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		h.updatedJob("notes")
		read := []state.NamespaceRule{{Name: "*", Access: state.AccessRead}}
		own := append(read, writesWithHostAccess("default"))
		h.must(state.PutACLPolicy{Policy: &state.ACLPolicy{Name: "storage", Volume: state.AccessWrite,
			Namespaces: read}})
		h.must(state.PutACLPolicy{Policy: &state.ACLPolicy{Name: "own", Volume: state.AccessWrite, Namespaces: own}})
		for _, name := range []string{"storage", "own", state.PolicyCI} {
			h.token(name)
		}

		check := func(token string, want error) {
			t.Helper()
			c, req, w := h.as("s1", token), api.DataRevertRequest{DryRun: true}, api.WriteOptions{}
			for _, err := range []error{
				errOf(c.RevertJobData(t.Context(), "notes", req, w)),
				errOf(c.RevertStackData(t.Context(), "notes", req, w)),
			} {
				if !errors.Is(err, want) {
					t.Errorf("%s: got %v, want %v", token, err, want)
				}
			}
		}
		check(state.PolicyCI, api.ErrForbidden)
		check("storage", api.ErrForbidden)
		check("own", nil)

		// Another namespace has its data on the volume.
		h.must(state.PutNamespace{Namespace: &state.Namespace{Name: "other"}})
		h.must(state.ShareVolume{Key: "notes", Namespaces: []string{"other"}})
		h.must(state.PutACLPolicy{Policy: &state.ACLPolicy{Name: "team",
			Namespaces: []state.NamespaceRule{writesWithHostAccess("default")}}})
		h.token("team")
		check("team", api.ErrForbidden)
		h.must(state.ShareVolume{Key: "notes", Namespaces: []string{"other"}, Revoke: true})
		check("team", nil)

		// A job of another namespace would have to stop.
		backup := testJob("backup", 1)
		backup.Namespace, backup.Type = "other", state.JobTypeBatch
		backup.ParameterizedJob = &state.ParameterizedJob{Payload: "optional"}
		g := &backup.TaskGroups[0]
		g.Volumes = map[string]state.VolumeRequest{"v": {Name: "v", Type: "host", Source: "notes"}}
		g.Tasks[0].VolumeMounts = []state.VolumeMount{{Volume: "v", Destination: "/v"}}
		h.must(state.RegisterJob{Job: backup})
		h.must(state.ShareVolume{Key: "notes", Namespaces: []string{"other"}})
		check("own", api.ErrForbidden)
		check("management", nil)

		req := api.VolumeSnapshotRequest{Name: "monday", StopJobs: true}
		wantCode(t, errOf(h.as("s1", "storage").RestoreVolume(t.Context(), "notes", req, api.WriteOptions{})),
			api.CodeForbidden)
	})
}

func TestRevertDataIsConfirmedAndHappensOnce(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		h.updatedJob("notes")
		ctx, c, w := t.Context(), h.client("s2"), api.WriteOptions{RequestID: "once"}
		dryRun := func() api.DataRevertRequest {
			plan, err := c.RevertJobData(ctx, "notes", api.DataRevertRequest{DryRun: true}, api.WriteOptions{})
			if err != nil || plan.Applied != nil || h.current().RestoreOf("notes") != nil {
				t.Fatalf("got %+v, %v", plan, err)
			}
			return api.DataRevertRequest{Digest: plan.Digest}
		}

		stale := dryRun()
		h.must(state.StopJob{Namespace: "default", JobID: "notes"})
		wantCode(t, errOf(c.RevertJobData(ctx, "notes", stale, w)), api.CodeConflict)

		req := dryRun()
		for range 2 {
			resp, err := c.RevertJobData(ctx, "notes", req, w)
			if err != nil || resp.Applied.Jobs[0].Version != 2 || resp.Restore.ID != resp.Applied.Index {
				t.Fatalf("got %+v, %v", resp, err)
			}
		}
		wantCode(t, errOf(c.RevertJobData(ctx, "notes", api.DataRevertRequest{}, api.WriteOptions{})), api.CodeConflict)
	})
}
