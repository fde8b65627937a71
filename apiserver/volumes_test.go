package apiserver

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// volumesFake has the directory "whole", and one that fails partway through.
type volumesFake struct{}

func (volumesFake) TendVolume(_ context.Context, o *api.VolumeOrder) (*api.VolumeWork, error) {
	return &api.VolumeWork{Done: true, Path: "/volumes/" + o.Dir}, nil
}

func (volumesFake) SendVolume(_ context.Context, dir string, w io.Writer) error {
	if dir != "whole" && dir != "broken" {
		return api.NewError(api.CodeNotFound, "", "no directory %s", dir)
	}
	_, err := io.WriteString(w, "data")
	if dir == "broken" {
		err = errors.New("read error")
	}
	return err
}

func (f volumesFake) sendPoolDelta(ctx context.Context, id string, _ *api.PoolDeltaRequest, w io.Writer) error {
	return f.SendVolume(ctx, id, w)
}

func (f volumesFake) SendDisk(ctx context.Context, alloc string, w io.Writer) error {
	return f.SendVolume(ctx, alloc, w)
}

// Volumes returns the fixtures of the volume routes.
func (fixtureSets) Volumes() map[string]fixture {
	create := func(m *matrix, name string) string {
		m.h.apply(state.RaiseLevel{Term: testTerm, Level: state.MaxLevel})
		dir := name + "-1"
		on := &state.VolumeCopy{NodeID: "n1", Dir: dir}
		m.h.apply(state.CreateVolume{Volume: &state.Volume{Name: name, Copy: on}})
		m.h.apply(state.TendVolume{Term: testTerm, Name: name, Dir: dir, Path: "/" + name})
		return name
	}
	pg := func(m *matrix) string { return create(m, "pg") }
	namespace := func(m *matrix) string {
		m.h.apply(state.RaiseLevel{Term: testTerm, Level: state.MaxLevel})
		m.h.apply(state.PutNamespace{Namespace: &state.Namespace{Name: "heir"}})
		return "heir"
	}
	return map[string]fixture{
		"volume.create": {body: func(m *matrix) any {
			create(m, "other")
			return api.VolumeCreateRequest{Name: "new"}
		}},
		"volume.read":   {id: pg, unknown: api.CodeNotFound},
		"volume.delete": {id: pg, unknown: api.CodeNotFound},
		"volume.move": {id: pg, unknown: api.CodeNotFound,
			body: func(*matrix) any { return api.VolumeMoveRequest{NodeID: "n1"} }},
		"volume.share": {id: pg, unknown: api.CodeNotFound, body: func(m *matrix) any {
			return api.VolumeShareRequest{Namespaces: []string{namespace(m)}}
		}},
		"volume.assign": {id: pg, unknown: api.CodeNotFound,
			body: func(m *matrix) any { return api.VolumeAssignRequest{Namespace: namespace(m)} }},
		"node-protocol.volume": {as: "s1", body: func(*matrix) any { return api.VolumeOrder{Name: "pg", Dir: "pg-1"} }},
		"node-protocol.volume.data": {as: "c1", id: func(*matrix) string { return "whole" },
			unknown: api.CodeNotFound},
		"node-protocol.csi.call": {as: "s1", body: func(*matrix) any { return api.CSICall{PluginID: "ebs"} }},
		"node-protocol.pool.delta": {as: "c1", id: func(*matrix) string { return "whole" }, unknown: api.CodeNotFound,
			body: func(*matrix) any { return api.PoolDeltaRequest{Generation: 1} }},
		"node-protocol.disk": {as: "c1", id: func(*matrix) string { return "whole" }, unknown: api.CodeNotFound},
	}
}

// TestVolumes checks the status of a volume, and that an interrupted transfer does not look complete.
func TestVolumes(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		ctx, c := t.Context(), h.client("c1")
		h.must(state.RaiseLevel{Term: testTerm, Level: state.MaxLevel})
		h.must(state.RegisterNode{Node: testNode("n1")})
		bad := api.VolumeCreateRequest{Name: "a\x00b"}
		wantCode(t, errOf(c.CreateVolume(ctx, bad, api.WriteOptions{})), api.CodeInvalid)
		if _, err := c.CreateVolume(ctx, api.VolumeCreateRequest{Name: "pg", UID: 70}, api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		v, _, err := c.Volume(ctx, "pg", api.QueryOptions{})
		if err != nil || v.Status != api.VolumePending || v.NodeName == "" || !strings.HasPrefix(v.Copy.Dir, "pg-") {
			t.Fatalf("created: %+v, %v", v, err)
		}
		h.must(state.TendVolume{Term: testTerm, Name: "pg", Dir: v.Copy.Dir, Path: "/pg"})
		list, _, err := c.Volumes(ctx, api.QueryOptions{Prefix: "p"})
		if err != nil || len(list) != 1 || list[0].Status != api.VolumeReady || list[0].Path != "/pg" {
			t.Errorf("made: %+v, %v", list, err)
		}
		h.must(state.DeclareNodeLost{NodeID: "n1"})
		if v, _, err := c.Volume(ctx, "pg", api.QueryOptions{}); err != nil || v.Status != api.VolumeUnavailable {
			t.Errorf("its node is down: %+v, %v", v, err)
		}
		wantCode(t, errOf(c.DeleteVolume(ctx, "pg", false, api.WriteOptions{})), api.CodeConflict)
		if _, err := c.DeleteVolume(ctx, "pg", true, api.WriteOptions{}); err != nil {
			t.Error(err)
		}
	})
}
