package apiserver

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// volumeDataFake has the snapshots "monday", "friday" and "broken", whose export fails partway through.
type volumeDataFake struct{}

func (volumeDataFake) Snapshots(_ context.Context, req *api.VolumeDataRequest) ([]api.VolumeSnapshot, error) {
	if req.Action == api.VolumeListSnapshots {
		return []api.VolumeSnapshot{
			{ID: "1", Name: "monday"}, {ID: "2", Name: "broken"}, {ID: "4", Name: "friday"},
		}, nil
	}
	if req.Action == api.VolumeRestoreSnapshot && req.Snapshot == "broken" {
		return nil, api.NewError(api.CodeConflict, "", "too many snapshots")
	}
	if req.Action == api.VolumeRestoreSnapshot {
		<-time.After(time.Millisecond) // lets concurrent requests overlap
		return []api.VolumeSnapshot{{ID: "3", Name: req.KeepAs}}, nil
	}
	return []api.VolumeSnapshot{{ID: "3", Name: "new"}}, nil
}

func (volumeDataFake) Export(_ context.Context, req *api.VolumeDataRequest, w io.Writer) error {
	_, err := io.WriteString(w, strings.Repeat("data", 1<<16))
	if req.Snapshot == "broken" {
		err = errors.New("read error")
	}
	return err
}

func (volumeDataFake) Import(_ context.Context, _ *api.VolumeDataRequest, r io.Reader) (*api.VolumeReplaced, error) {
	n, err := io.Copy(io.Discard, r)
	return &api.VolumeReplaced{Bytes: n}, err
}

// poolVolume creates a pool volume with data on the given nodes, of which the first is the primary.
func (h *testCluster) poolVolume(name string, nodes ...string) string {
	if h.current().Volume(name) != nil {
		return name
	}
	h.apply(state.RaiseLevel{Term: testTerm, Level: state.MaxLevel})
	for i, id := range nodes {
		n := testNode(id)
		n.Resources.PoolMB = 1 << 20
		h.must(state.RegisterNode{Node: n})
		if i == 0 {
			h.must(state.CreateVolume{Volume: &state.Volume{Name: name, Copy: &state.VolumeCopy{NodeID: id, Dir: name},
				Pool: &state.PoolVolume{ID: name, CapacityMB: 64}}})
		} else {
			h.must(state.ChangePoolVolumes{Term: testTerm, Op: state.PoolAddReplica, NodeID: id,
				Volumes: []state.VolumeRef{{Key: name, ModifyIndex: h.current().Volume(name).ModifyIndex}}})
		}
		status := state.PoolStatus{Epoch: h.current().Volume(name).Pool.Member(id).Epoch, Generation: 1, Ready: true}
		h.must(state.ReportPoolVolumes{Term: testTerm, NodeID: id,
			Reports: []state.PoolReport{{Key: name, ID: name, Status: status, AsOf: 1}}})
	}
	return name
}

// VolumeData returns the fixtures of the routes for pool volumes and archives.
func (fixtureSets) VolumeData() map[string]fixture {
	pooled := func(query string, body any) fixture {
		f := fixture{id: func(m *matrix) string {
			return m.h.poolVolume("pooled", "c1")
		}, unknown: api.CodeNotFound, query: query}
		if body != nil {
			f.body = func(*matrix) any { return body }
		}
		return f
	}
	const request = "volume=%7B%7D"
	return map[string]fixture{
		"volume.update":          pooled("", api.VolumeUpdateRequest{CapacityMB: 128}),
		"volume.snapshot.list":   pooled("", nil),
		"volume.snapshot.create": pooled("", api.VolumeSnapshotRequest{}),
		"volume.snapshot.delete": pooled("snapshot=monday", nil),
		"volume.restore":         pooled("", api.VolumeSnapshotRequest{Name: "monday"}),
		"volume.export":          pooled("", nil),
		"volume.import.plan":     pooled("", nil),
		"volume.import":          pooled("", []byte("an archive")),
		"volume.convert": {unknown: api.CodeNotFound, body: func(*matrix) any {
			return api.VolumeUpdateRequest{CapacityMB: 64}
		},
			id: func(m *matrix) string {
				m.h.poolVolume("pooled", "c1")
				m.h.apply(state.CreateVolume{Volume: &state.Volume{Name: "dir", Copy: &state.VolumeCopy{NodeID: "c1",
					Dir: "dir-1"}}})
				m.h.apply(state.TendVolume{Term: testTerm, Name: "dir", Dir: "dir-1", Path: "/dir"})
				return "dir"
			}},
		"volume.failover": {unknown: api.CodeNotFound, body: func(*matrix) any { return api.VolumeFailoverRequest{} },
			id: func(m *matrix) string {
				m.h.poolVolume("failing", "n7", "c1")
				m.h.apply(state.DeclareNodeLost{NodeID: "n7"})
				return "failing"
			}},
		"node-protocol.volume.snapshots": {as: "s1", body: func(*matrix) any { return api.VolumeDataRequest{} }},
		"node-protocol.volume.export":    {as: "s1", query: request},
		"node-protocol.volume.import": {as: "s1", query: request, body: func(*matrix) any {
			return []byte("an archive")
		}},
	}
}

func TestInterruptedExportIsAnError(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		h.poolVolume("pg", "c1")
		for _, via := range []string{"s1", "s2", "c1"} {
			archive, err := h.client(via).ExportVolume(t.Context(), "pg", api.VolumeExportRequest{Snapshot: "broken"},
				api.QueryOptions{})
			if err != nil {
				t.Fatal(err)
			}
			if _, err := io.ReadAll(archive); !errors.Is(err, io.ErrUnexpectedEOF) {
				t.Errorf("reading through %s: %v", via, err)
			}
			_ = archive.Close()
		}
	})
}

// TestVolumeDataNeedsFileAccess checks that neither listing nor managing volumes gives access to their files, and that
// the audit log has the transfers.
func TestVolumeDataNeedsFileAccess(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		h.poolVolume("pg", "c1")
		write := []state.NamespaceRule{{Name: "default", Access: state.AccessWrite}}
		for _, p := range []*state.ACLPolicy{
			{Name: "storage", Volume: state.AccessWrite,
				Namespaces: []state.NamespaceRule{{Name: "*", Access: state.AccessRead}}},
			{Name: "owner", Namespaces: write},
			{Name: "reader", Namespaces: write,
				HostVolumes: []state.HostVolumeRule{{Name: "pg", Access: state.AccessRead}}},
			{Name: "barred", Namespaces: write,
				HostVolumes: []state.HostVolumeRule{{Name: "p*", Access: state.AccessDeny}}},
		} {
			h.must(state.PutACLPolicy{Policy: p})
			h.token(p.Name)
		}
		for token, want := range map[string][2]error{
			"viewer": {api.ErrForbidden, api.ErrForbidden}, "storage": {api.ErrForbidden, api.ErrForbidden},
			"elsewhere": {api.ErrNotFound, api.ErrNotFound}, "barred": {api.ErrForbidden, api.ErrForbidden},
			"reader": {nil, api.ErrForbidden}, "owner": {nil, nil},
		} {
			c := h.as("s2", token)
			archive, err := c.ExportVolume(t.Context(), "pg", api.VolumeExportRequest{}, api.QueryOptions{})
			if err == nil {
				_ = archive.Close()
			}
			_, importErr := c.ImportVolume(t.Context(), "pg", strings.NewReader("an archive"), api.WriteOptions{})
			if !errors.Is(err, want[0]) || !errors.Is(importErr, want[1]) {
				t.Errorf("%s: export: %v; import: %v; want %v", token, err, importErr, want)
			}
		}
		log, err := h.agents["s1"].server.b.Audit.ReadAudit(t.Context(), api.AuditRequest{}, false)
		if err != nil {
			t.Fatal(err)
		}
		for _, action := range []string{"volume.export", "volume.import"} {
			if !slices.ContainsFunc(log.Lines, func(l api.AuditLine) bool {
				return l.Action == action && l.Object == "volume default/pg" && l.Error == ""
			}) {
				t.Errorf("the audit log lacks %s: %+v", action, log.Lines)
			}
		}
	})
}

// TestFailoverOfAnOutdatedView checks that a confirmation does not apply to a later primary.
func TestFailoverOfAnOutdatedView(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		h.poolVolume("pg", "n7", "n8", "c1")
		ctx, c, req := t.Context(), h.client("s1"), api.VolumeFailoverRequest{NodeID: "n8", Generation: 1}
		h.must(state.DeclareNodeLost{NodeID: "n7"})
		for range 2 { // the second is a retry
			if _, err := c.FailoverVolume(ctx, "pg", req, api.WriteOptions{RequestID: "once"}); err != nil {
				t.Fatal(err)
			}
		}
		h.must(state.DeclareNodeLost{NodeID: "n8"})
		req.NodeID = "c1"
		wantCode(t, errOf(c.FailoverVolume(ctx, "pg", req, api.WriteOptions{})), api.CodeConflict)
	})
}
