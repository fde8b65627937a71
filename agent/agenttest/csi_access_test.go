package agenttest

import (
	"bytes"
	"encoding/json"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// TestCSICapabilities checks what a team may do with a plugin that runs in another namespace. The requests are those of
// Nomad's clients, which wait for the plugin.
func TestCSICapabilities(t *testing.T) {
	withWorkers(t, func(t *testing.T, c *workerCluster) {
		ctx, w := t.Context(), api.WriteOptions{}
		c.Eventually(time.Minute, func() error {
			_, err := c.root.RegisterJob(ctx, &api.JobRegisterRequest{
				Job: storagePlugin("nodes", state.CSIPluginMonolith, nil)}, w)
			return err
		})
		if _, err := c.root.PutNamespace(ctx, &state.Namespace{Name: "shop"}, w); err != nil {
			t.Fatal(err)
		}
		token := func(name string, rule state.NamespaceRule) string {
			return c.tokenFor(&state.ACLPolicy{Name: name, Namespaces: []state.NamespaceRule{rule}})
		}
		owner := token("owner", state.NamespaceRule{Name: "default", Access: state.AccessWrite,
			Capabilities: []string{"host-access"}})
		submitter := token("submitter", state.NamespaceRule{Name: "shop",
			Capabilities: []string{"submit-job", "host-access"}}) // for the fake driver
		team := token("team", state.NamespaceRule{Name: "shop",
			Capabilities: []string{"submit-job", "host-access", "csi-write-volume", "csi-mount-volume"}})
		send := func(token, method, path string, body any, status int, text string) string {
			t.Helper()
			data, _ := json.Marshal(body)
			if body == nil {
				data = nil
			}
			got, answer := c.requestAs(token, c.follower, method, path, bytes.NewReader(data))
			if got != status || !strings.Contains(answer, text) {
				t.Fatalf("%s %s: %d %s, want %d with %q", method, path, got, answer, status, text)
			}
			return answer
		}
		put := func(token string, v api.CSIVolume, verb string, status int, text string) string {
			t.Helper()
			return send(token, http.MethodPut, "/v1/volume/csi/"+v.ID+verb, api.CSIVolumes{Volumes: []api.CSIVolume{v}},
				status, text)
		}
		snapshot := func(token, namespace string) string {
			var out api.CSISnapshotList
			_ = json.Unmarshal([]byte(send(token, http.MethodPut, "/v1/volumes/snapshot?namespace="+namespace,
				api.CSISnapshotList{Snapshots: []api.CSISnapshot{{SourceVolumeID: "pg", Name: "daily"}}}, 200, "")),
				&out)
			return out.Snapshots[0].ID
		}
		c.Eventually(time.Minute, func() error {
			_, err := c.root.CSISnapshots(ctx, api.CSISnapshot{PluginID: "disk"}, api.QueryOptions{})
			return err
		})

		var created api.CSIVolumes
		_ = json.Unmarshal([]byte(put(owner, volumeSpec("pg", oneWriter), "/create", 200, `"ready"`)), &created)
		own := volumeSpec("pg", oneWriter)
		own.Namespace = "shop"
		put(submitter, own, "/create", 403, "volume:write")
		put(team, own, "/create", 200, `"ready"`)
		for _, path := range []string{"/v1/plugins", "/v1/plugin/csi/disk", "/v1/volume/pg?namespace=shop"} {
			if got := send(team, http.MethodGet, path, nil, 200, "disk"); strings.Contains(got, `Namespace":"default`) {
				t.Errorf("%s names the plugin's namespace: %s", path, got)
			}
		}
		theirs, ours := snapshot(owner, "default"), snapshot(team, "shop")
		if list := send(team, http.MethodGet, "/v1/volumes/snapshot?plugin_id=disk", nil, 200, ours); theirs == ours ||
			strings.Contains(list, `"`+theirs+`"`) {
			t.Errorf("the team sees %s", list)
		}
		send(team, http.MethodDelete, "/v1/volumes/snapshot?plugin_id=disk&snapshot_id="+theirs, nil, 403, "default")
		own.ID, own.ExternalID = "second", "vol-of-someone"
		put(team, own, "", 403, "default")
		own.CloneID = created.Volumes[0].ExternalID
		put(team, own, "/create", 403, "default")
		own.CloneID, own.SnapshotID = "", theirs
		put(team, own, "/create", 403, "default")
		own.SnapshotID = ours
		put(team, own, "/create", 200, `"ready"`)
		send(team, http.MethodDelete, "/v1/volume/csi/second/delete?namespace=shop", nil, 200, "")
		send(team, http.MethodGet, "/v1/volume/csi/second?namespace=shop", nil, 404, "")

		user := volumeUser("db", "pg", 1)
		user.Namespace = "shop"
		send(submitter, http.MethodPut, "/v1/jobs", api.JobRegisterRequest{Job: user}, 403, "csi-mount-volume")
		send(team, http.MethodPut, "/v1/jobs", api.JobRegisterRequest{Job: user}, 200, "")
		send(owner, http.MethodPut, "/v1/jobs", api.JobRegisterRequest{
			Job: storagePlugin("more", state.CSIPluginNode, nil)}, 403, "csi-register-plugin")
	})
}
