package apiserver

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/pause"
)

// Backup takes ten minutes for each volume, and lacks the volume "gone".
func (volumeDataFake) Backup(ctx context.Context, req *api.NodeBackupRequest,
	progress func(api.NodeBackupProgress)) ([]api.SavedVolume, error) {
	saved := []api.SavedVolume{}
	for _, v := range req.Volumes {
		progress(api.NodeBackupProgress{Key: v.Volume.Key})
		if err := pause.For(ctx, 10*time.Minute); err != nil {
			return nil, err
		}
		if v.Volume.Key == "gone" {
			return nil, api.NewError(api.CodeNotFound, "", "no such volume")
		}
		saved = append(saved, api.SavedVolume{Key: v.Volume.Key})
	}
	return saved, nil
}

func (volumeDataFake) Restore(context.Context, *api.NodeRestoreRequest,
	func(api.NodeBackupProgress)) (api.RestoredVolume, error) {
	return api.RestoredVolume{}, nil
}

// echoGateway describes the requests that it gets.
func echoGateway(nodeID, grant string) http.Handler {
	if grant == "expired" {
		return nil
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		w.Header().Set("Content-Type", "application/octet-stream")
		fmt.Fprintln(w, nodeID, grant, r.Method, r.URL.Path, r.Header.Get("Range"), string(body))
	})
}

// PeerBackup returns the fixtures of the routes that back up and restore the volumes of a node.
func (fixtureSets) PeerBackup() map[string]fixture {
	object := func(*matrix) any { return []byte("{}") }
	return map[string]fixture{
		"node-protocol.backup.save":           {as: "s1", body: object},
		"node-protocol.backup.restore":        {as: "s1", body: object},
		"node-protocol.backup.gateway.get":    {as: "n1"},
		"node-protocol.backup.gateway.put":    {as: "n1", body: object},
		"node-protocol.backup.gateway.delete": {as: "n1"},
	}
}

func TestLongNodeBackup(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		for key, want := range map[string]error{"pg": nil, "gone": api.ErrNotFound} {
			var last api.NodeBackupProgress
			req := &api.NodeBackupRequest{Volumes: []api.NodeBackupVolume{{Volume: api.VolumeDataRequest{Key: key}}}}
			_, err := h.peerClient("c1", "s1").NodeBackup(t.Context(), req, func(p api.NodeBackupProgress) { last = p })
			if !errors.Is(err, want) || last.Key != key {
				t.Errorf("%s: got %v after %+v, want %v", key, err, last, want)
			}
		}
	})
}

func TestBackupGateway(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		for method, body := range map[string]string{"GET": "", "POST": "pack", "DELETE": ""} {
			r := httptest.NewRequestWithContext(t.Context(), method, "/data/ab", strings.NewReader(body))
			r.Header.Set("Range", "bytes=1-2")
			res, err := h.peerClient("s1", "c1").BackupGateway("secret", r)
			if err != nil {
				t.Fatal(err)
			}
			got, _ := io.ReadAll(res.Body)
			res.Body.Close()
			if want := "c1 secret " + method + " /data/ab bytes=1-2 " + body + "\n"; string(got) != want {
				t.Errorf("got %q, want %q", got, want)
			}
		}

		_, err := h.peerClient("s1", "c1").BackupGateway("expired", httptest.NewRequest("GET", "/config", nil))
		if !errors.Is(err, api.ErrForbidden) {
			t.Errorf("without a grant: %v", err)
		}
	})
}
