package csileader

import (
	"context"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/csi"
)

// CreateSnapshot takes the snapshot that s describes, or returns the existing one of that name.
func (d Dialer) CreateSnapshot(ctx context.Context, t *state.CSIPluginTask, s *api.CSISnapshot) (api.CSISnapshot,
	error) {
	taken, err := d(t).CreateSnapshot(ctx,
		csi.Volume{ID: s.ExternalSourceVolumeID, Secrets: s.Secrets, Parameters: s.Parameters}, s.Name)
	return snapshotOf(t, taken), apiError(t, err)
}

// DeleteSnapshot deletes a snapshot. It succeeds if the snapshot does not exist.
func (d Dialer) DeleteSnapshot(ctx context.Context, t *state.CSIPluginTask, s *api.CSISnapshot) error {
	return apiError(t, d(t).DeleteSnapshot(ctx, s.ID, s.Secrets))
}

// ListSnapshots returns a page of the snapshots of the source volume of s, or of all volumes if it has none.
func (d Dialer) ListSnapshots(ctx context.Context, t *state.CSIPluginTask, s *api.CSISnapshot, token string,
	limit int) (*api.CSISnapshotList, error) {
	found, next, err := d(t).ListSnapshots(ctx, csi.Volume{ID: s.ExternalSourceVolumeID, Secrets: s.Secrets}, token,
		limit)
	list := &api.CSISnapshotList{Snapshots: []api.CSISnapshot{}, NextToken: next}
	for _, s := range found {
		list.Snapshots = append(list.Snapshots, snapshotOf(t, s))
	}
	return list, apiError(t, err)
}

func snapshotOf(t *state.CSIPluginTask, s csi.Snapshot) api.CSISnapshot {
	out := api.CSISnapshot{ID: s.ID, ExternalSourceVolumeID: s.VolumeID, SizeBytes: s.Bytes, IsReady: s.Ready,
		PluginID: t.ID}
	if !s.CreatedAt.IsZero() {
		out.CreateTime = s.CreatedAt.Unix()
	}
	return out
}

func apiError(t *state.CSIPluginTask, err error) error {
	switch {
	case err == nil:
		return nil
	case csi.Uncertain(err):
		return api.NewError(api.CodeUnavailable, "the call may have taken effect, and is safe to repeat",
			"plugin %s: %s", t.ID, err)
	}
	return api.NewError(api.CodeConflict, "", "plugin %s: %s", t.ID, err)
}
