package apiserver

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// placeShareUser places an allocation that mounts a volume on c1.
func (h *testCluster) placeShareUser(volume string) *state.Alloc {
	n := testNode("c1")
	n.Level = state.MaxLevel
	return h.placeOn(jobWithVolume("default", volume, false), n)
}

func shareMountRequest(m *matrix) any {
	if m.h.current().Volume("media") == nil {
		m.h.must(state.CreateVolume{Volume: &state.Volume{Name: "media",
			Network: &state.NetworkVolume{Type: state.VolumeTypeNFS, Source: "nas:/media"}}})
		m.h.placeShareUser("media")
	}
	snap := m.h.current()
	return api.ShareMountRequest{NodeID: "c1", AllocID: snap.VolumeUsers(snap.Volume("media"))[0].ID, Key: "media"}
}

func TestCreatingAShareNeedsRightsToNodesAndCredentials(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		ctx, root := t.Context(), h.as("s1", "management")
		h.token("operator")
		other, none := api.WriteOptions{Namespace: "other"}, api.WriteOptions{}
		nfs := api.VolumeCreateRequest{Name: "media", Type: "nfs", Source: "nas:/media"}
		smb := api.VolumeCreateRequest{Name: "docs", Type: "smb", Source: "//nas/docs", Credentials: "nas"}
		wantCode(t, errOf(h.as("s1", "elsewhere").CreateVolume(ctx, nfs, other)), api.CodeForbidden)
		wantCode(t, errOf(h.as("s1", "operator").CreateVolume(ctx, smb, none)), api.CodeForbidden)
		wantCode(t, errOf(root.CreateVolume(ctx, smb, none)), api.CodeInvalid) // the variable does not exist
		if _, err := h.as("s1", "operator").CreateVolume(ctx, nfs, none); err != nil {
			t.Fatal(err)
		}
		wantCode(t, errOf(root.CreateVolume(ctx, nfs, none)), api.CodeConflict)
		wantVolumes(t, root, "default/media nfs")
	})
}

func TestOnlyTheNodeOfAUserGetsTheCredentials(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		ctx, c := t.Context(), h.client("s1")
		h.must(state.RaiseLevel{Term: testTerm, Level: state.MaxLevel})
		login := map[string]string{"username": "ann", "password": "hunter2"}
		if _, err := c.PutVariable(ctx, "nas", login, nil, api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		smb := api.VolumeCreateRequest{Name: "docs", Type: "smb", Source: "//nas/docs", Credentials: "nas"}
		if _, err := c.CreateVolume(ctx, smb, api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		bystander, user := h.place("web", "c1"), h.placeShareUser("docs")
		view, _, err := c.Volume(ctx, "docs", api.QueryOptions{})
		if text, _ := json.Marshal(view); err != nil || strings.Contains(string(text), "hunter2") ||
			view.Status != api.VolumeReady || len(view.Allocations) != 1 {
			t.Errorf("the volume is %s, %v", text, err)
		}
		request := func(nodeID, allocID string) (*api.ShareMount, error) {
			return protoShareMount(&call{s: h.agents["s1"].server},
				&api.ShareMountRequest{NodeID: nodeID, AllocID: allocID, Key: "docs"})
		}
		if got, err := request("c1", user.ID); err != nil || got.Username != "ann" || got.Password != "hunter2" {
			t.Errorf("got %+v, %v", got, err)
		}
		wantCode(t, errOf(request("c1", bystander.ID)), api.CodeForbidden)
		wantCode(t, errOf(request("n2", user.ID)), api.CodeForbidden)
	})
}
