package csi

import (
	"context"
	"math"
	"time"

	spec "github.com/container-storage-interface/spec/lib/go/csi"

	"github.com/drover-io/drover/internal/errs"
)

// Snapshot describes a snapshot in the storage system.
type Snapshot struct {
	ID        string
	VolumeID  string // the plugin's ID of the source volume
	Bytes     int64  // 0 if unknown
	CreatedAt time.Time
	Ready     bool // false while the plugin is still processing it
}

func snapshotOf(s *spec.Snapshot) Snapshot {
	out := Snapshot{
		ID: s.GetSnapshotId(), VolumeID: s.GetSourceVolumeId(), Bytes: max(0, s.GetSizeBytes()),
		Ready: s.GetReadyToUse(),
	}
	if s.GetCreationTime().IsValid() {
		out.CreatedAt = s.CreationTime.AsTime()
	}
	return out
}

// CreateSnapshot takes a snapshot of v, or returns the current state of the existing one of that name. v.Parameters
// are those of the snapshot.
func (c Controller) CreateSnapshot(ctx context.Context, v Volume, name string) (Snapshot, error) {
	const method = "CreateSnapshot"
	_, err := c.require(ctx, method, CapSnapshot)
	if err = errs.First(checkName(method, name), v.checkSize(method), err); err != nil {
		return Snapshot{}, err
	}
	var resp spec.CreateSnapshotResponse
	err = c.Transport.call(ctx, CallTimeout, spec.Controller_CreateSnapshot_FullMethodName,
		&spec.CreateSnapshotRequest{SourceVolumeId: v.ID, Name: name, Secrets: v.Secrets, Parameters: v.Parameters},
		&resp, v.sensitive()...)
	if err = errs.First(err, checkID(method, resp.Snapshot.GetSnapshotId())); err != nil {
		return Snapshot{}, err
	}
	return snapshotOf(resp.Snapshot), nil
}

// DeleteSnapshot deletes a snapshot. It succeeds if the snapshot does not exist.
func (c Controller) DeleteSnapshot(ctx context.Context, id string, secrets map[string]string) error {
	if _, err := c.require(ctx, "DeleteSnapshot", CapSnapshot); err != nil {
		return err
	}
	v := Volume{Secrets: secrets}
	err := c.Transport.call(ctx, CallTimeout, spec.Controller_DeleteSnapshot_FullMethodName,
		&spec.DeleteSnapshotRequest{SnapshotId: id, Secrets: secrets}, &spec.DeleteSnapshotResponse{}, v.sensitive()...)
	if NotFound(err) {
		return nil
	}
	return err
}

// ListSnapshots returns a page of the snapshots of v, or of all volumes if v.ID is "", and the token of the next page.
// A limit of 0 leaves the page size to the plugin. After codes.Aborted, the caller must start again without a token.
func (c Controller) ListSnapshots(ctx context.Context, v Volume, token string, limit int) ([]Snapshot, string, error) {
	if _, err := c.require(ctx, "ListSnapshots", CapListSnapshots); err != nil {
		return nil, "", err
	}
	req := &spec.ListSnapshotsRequest{
		SourceVolumeId: v.ID, StartingToken: token, MaxEntries: int32(min(max(limit, 0), math.MaxInt32)),
		Secrets: v.Secrets,
	}
	var resp spec.ListSnapshotsResponse
	err := c.Transport.call(ctx, CallTimeout, spec.Controller_ListSnapshots_FullMethodName, req, &resp,
		v.sensitive()...)
	if err != nil {
		return nil, "", err
	}
	var list []Snapshot
	for _, e := range resp.Entries {
		if s := snapshotOf(e.Snapshot); s.ID != "" && (v.ID == "" || s.VolumeID == v.ID) { // some ignore the filter
			list = append(list, s)
		}
	}
	return list, resp.NextToken, nil
}
