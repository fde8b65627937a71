package apiserver

import (
	"context"
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

type csiSnapshotsFake struct{}

func (csiSnapshotsFake) CreateSnapshot(context.Context, *state.CSIPluginTask, *api.CSISnapshot) (api.CSISnapshot,
	error) {
	return api.CSISnapshot{ID: "snap-1"}, nil
}

func (csiSnapshotsFake) DeleteSnapshot(context.Context, *state.CSIPluginTask, *api.CSISnapshot) error {
	return nil
}

func (csiSnapshotsFake) ListSnapshots(context.Context, *state.CSIPluginTask, *api.CSISnapshot, string,
	int) (*api.CSISnapshotList, error) {
	return &api.CSISnapshotList{Snapshots: []api.CSISnapshot{{ID: "snap-1", ExternalSourceVolumeID: "vol-disk"}}}, nil
}

func pluginJob() *state.Job {
	j := testJob("ebs", 1)
	j.TaskGroups[0].Tasks[0].Driver = "fake"
	j.TaskGroups[0].Tasks[0].CSIPlugin = &state.CSIPluginConfig{ID: "ebs", Type: state.CSIPluginMonolith,
		MountDir: "/csi", StagePublishBaseDir: "/local/csi", HealthTimeout: 1}
	return j
}

// csiPlugin makes the plugin "ebs" healthy on n1, unless it already is.
func (h *testCluster) csiPlugin() string {
	if h.agents["s1"].store.Snapshot().Job("default", "ebs") != nil {
		return "ebs"
	}
	a := h.placeJob(pluginJob(), "n1")
	n := *h.agents["s1"].store.Snapshot().Node("n1")
	n.CSIPlugins = []state.CSIPluginInfo{{ID: "ebs", Type: state.CSIPluginMonolith, Namespace: "default",
		AllocID: a.ID, Healthy: true, Capabilities: []string{state.CSICapController}}}
	h.must(state.RegisterNode{Node: &n})
	return "ebs"
}

// csiVolume adds a volume that its plugin has created, unless it exists.
func (h *testCluster) csiVolume(name string) string {
	if h.agents["s1"].store.Snapshot().Volume(name) == nil {
		h.must(state.PutCSIVolume{Volume: &state.Volume{Name: name, AccessModes: []string{"single-node-writer"},
			CSI: &state.CSIVolume{ID: name, PluginID: h.csiPlugin()}}})
		h.must(state.FinishCSIStep{Term: testTerm, Key: name, ID: name, Step: state.CSIStepCreate,
			ExternalID: "vol-" + name})
	}
	return name
}

func csiSpec(id, externalID string) api.CSIVolumes {
	return api.CSIVolumes{Volumes: []api.CSIVolume{{ID: id, PluginID: "ebs", ExternalID: externalID,
		RequestedCapabilities: []api.CSICapability{{AccessMode: "single-node-writer"}}}}}
}

// CSI returns the fixtures of the routes for CSI volumes and plugins.
func (fixtureSets) CSI() map[string]fixture {
	disk := func(m *matrix) string { return m.h.csiVolume("disk") }
	put := func(externalID string) fixture {
		return fixture{query: "detach", unknown: api.CodeInvalid,
			id:   func(m *matrix) string { m.h.csiPlugin(); return "fresh" },
			body: func(*matrix) any { return csiSpec("fresh", externalID) }}
	}
	withDisk := func(m *matrix) { disk(m) }
	return map[string]fixture{
		"csi.volume.read":       {id: disk, unknown: api.CodeNotFound},
		"csi.volume.create":     put(""),
		"csi.volume.register":   put("vol-fresh"),
		"csi.volume.deregister": {id: disk, unknown: api.CodeNotFound},
		"csi.volume.delete":     {id: disk, unknown: api.CodeNotFound, query: "detach"},
		"csi.volume.detach":     {id: disk, unknown: api.CodeNotFound, query: "node=n1"},
		"csi.plugin.read":       {id: func(m *matrix) string { return m.h.csiPlugin() }, unknown: api.CodeNotFound},
		"csi.snapshot.list":     {prepare: withDisk, query: "plugin_id=ebs"},
		"csi.snapshot.delete":   {prepare: withDisk, query: "plugin_id=ebs&snapshot_id=snap-1"},
		"csi.snapshot.create": {body: func(m *matrix) any {
			return api.CSISnapshotList{Snapshots: []api.CSISnapshot{{SourceVolumeID: disk(m)}}}
		}},
		"node-protocol.csi.mount": {as: "c1", body: func(m *matrix) any {
			return api.CSIMountRequest{NodeID: "c1", AllocID: m.alloc, Key: disk(m)}
		}},
	}
}

// TestVolumeNamedCSI checks that Nomad's paths do not hide the routes of a volume that is named csi.
func TestVolumeNamedCSI(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		newMatrix(h)
		h.must(state.CreateVolume{Volume: &state.Volume{Name: "csi", Copy: &state.VolumeCopy{NodeID: "n1", Dir: "d"}}})
		h.must(state.TendVolume{Term: testTerm, Name: "csi", Dir: "d", Path: "/d"})
		res, data := h.raw("s1:4646", http.MethodPut, "/v1/volume/csi/move", http.Header{}, []byte(`{"NodeID":"n1"}`))
		if res.StatusCode != http.StatusOK || strings.Contains(string(data), "Volumes") {
			t.Errorf("%s: %s", res.Status, data)
		}
	})
}

// TestListCSIVolumesOfNamespace checks that Nomad's list defaults to one namespace. Its CLI resolves names with it.
func TestListCSIVolumesOfNamespace(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		newMatrix(h)
		h.csiVolume("shared-name")
		h.must(state.PutNamespace{Namespace: &state.Namespace{Name: "other"}})
		h.must(state.PutCSIVolume{Volume: &state.Volume{Name: "shared-name", Namespace: "other",
			AccessModes: []string{"single-node-writer"}, CSI: &state.CSIVolume{ID: "second", PluginID: "ebs"}}})
		for query, want := range map[string]string{
			"": "default", "&namespace=other": "other", "&namespace=*": "default other",
		} {
			res, data := h.raw("s1:4646", http.MethodGet, "/v1/volumes?type=csi&prefix=shared-name"+query,
				http.Header{}, nil)
			var list []api.CSIVolume
			if err := json.Unmarshal(data, &list); err != nil {
				t.Fatalf("%q: %s: %s", query, res.Status, data)
			}
			var got []string
			for _, v := range list {
				got = append(got, v.Namespace)
			}
			if strings.Join(got, " ") != want {
				t.Errorf("%q lists volumes of %q, want %s", query, got, want)
			}
		}
	})
}
