package backup

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func TestJobIsRestoredFromOneBackup(t *testing.T) {
	saved := func(namespace, name string) state.BackupVolume {
		return state.BackupVolume{Namespace: namespace, Name: name, Snapshot: "s"}
	}
	failed := saved("default", "media")
	failed.Error = "node m2 is down"
	all := []state.BackupVolume{saved("default", "data"), saved("default", "media"), saved("default", "fonts"),
		saved("default", "other"), saved("team", "data")}

	for name, c := range map[string]struct {
		stopped bool
		newest  []state.BackupVolume
		want    string
	}{
		"complete":   {true, all, "data@2 media@2 "},
		"other jobs": {true, all[3:], "data@1 media@1 "},
		"partial":    {true, []state.BackupVolume{all[0], failed}, ""},
		"running":    {false, all, ""},
	} {
		job := &state.Job{Namespace: "default", ID: "shop", Stop: c.stopped, TaskGroups: []state.TaskGroup{{
			Tasks: []state.Task{{VolumeMounts: []state.VolumeMount{{Volume: "a"}, {Volume: "b"}, {Volume: "c"}}}},
			Name:  "db", Count: 1, Volumes: map[string]state.VolumeRequest{
				"a": {Source: "data"}, "b": {Source: "media"}, "c": {Source: "fonts", ReadOnly: true},
			},
		}}}

		var got string
		_, err := run(t, "restore --job shop", func(w http.ResponseWriter, r *http.Request) {
			var req api.BackupRestoreRequest
			switch {
			case r.URL.Path == "/v1/job/shop":
				respond(http.StatusOK, job)(w, r)
			case r.URL.Path == "/v1/backups":
				respond(http.StatusOK, []api.Backup{{Time: 1, Volumes: all}, {Time: 2, Volumes: c.newest}})(w, r)
			case json.NewDecoder(r.Body).Decode(&req) == nil:
				volume := map[bool]string{true: "data", false: "media"}[strings.Contains(r.URL.Path, "data")]
				got += fmt.Sprintf("%s@%d ", volume, req.At)
				respond(http.StatusOK, api.BackupRestore{Name: volume, Status: api.RestoreComplete})(w, r)
			}
		})
		if got != c.want || (err == nil) != (c.want != "") {
			t.Errorf("%s: restored %q, want %q: %v", name, got, c.want, err)
		}
	}
}
