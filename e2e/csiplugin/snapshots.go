package csiplugin

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	spec "github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"
)

func (s *Snapshot) message() *spec.Snapshot {
	return &spec.Snapshot{
		SnapshotId: s.ID, SourceVolumeId: s.VolumeID, SizeBytes: s.Bytes, CreationTime: timestamppb.New(s.Created),
		ReadyToUse: true,
	}
}

// CreateSnapshot implements spec.ControllerServer.
func (p *plugin) CreateSnapshot(_ context.Context,
	r *spec.CreateSnapshotRequest) (*spec.CreateSnapshotResponse, error) {
	if r.Name == "" {
		return nil, invalid("name")
	}
	var resp spec.CreateSnapshotResponse
	return &resp, p.withVolume(r.SourceVolumeId, func(st *State, v *Volume) error {
		id := idOf("snap", r.Name)
		s := st.Snapshots[id]
		if s == nil {
			s = &Snapshot{
				Volume: Volume{ID: id, Name: r.Name, Bytes: v.Bytes, FSBytes: v.FSBytes, FSType: v.FSType,
					Zone: v.Zone},
				VolumeID: v.ID,
				Created:  time.Now(),
			}
			if err := p.backend.create(&s.Volume, v); err != nil {
				return err
			}
			st.Snapshots[id] = s
		}
		if s.VolumeID != v.ID {
			return status.Errorf(codes.AlreadyExists, "snapshot %q is of another volume", r.Name)
		}
		resp.Snapshot = s.message()
		return nil
	})
}

// DeleteSnapshot implements spec.ControllerServer.
func (p *plugin) DeleteSnapshot(_ context.Context,
	r *spec.DeleteSnapshotRequest) (*spec.DeleteSnapshotResponse, error) {
	if r.SnapshotId == "" {
		return nil, invalid("snapshot_id")
	}
	return &spec.DeleteSnapshotResponse{}, p.storage.update(func(st *State) error {
		s := st.Snapshots[r.SnapshotId]
		if s == nil || !p.finds(&s.Volume) {
			return nil
		}
		delete(st.Snapshots, s.ID)
		return p.backend.remove(&s.Volume)
	})
}

// ListSnapshots implements spec.ControllerServer. A token is the ID of the first snapshot of a page.
func (p *plugin) ListSnapshots(_ context.Context, r *spec.ListSnapshotsRequest) (*spec.ListSnapshotsResponse, error) {
	if r.StartingToken != "" && !strings.HasPrefix(r.StartingToken, "snap-") {
		return nil, status.Error(codes.Aborted, "invalid starting_token")
	}
	var resp spec.ListSnapshotsResponse
	return &resp, p.storage.update(func(st *State) error {
		for _, id := range slices.Sorted(maps.Keys(st.Snapshots)) {
			s := st.Snapshots[id]
			if !p.finds(&s.Volume) || id < r.StartingToken || r.SnapshotId != "" && id != r.SnapshotId ||
				r.SourceVolumeId != "" && s.VolumeID != r.SourceVolumeId {
				continue
			}
			if r.MaxEntries > 0 && len(resp.Entries) == int(r.MaxEntries) {
				resp.NextToken = id
				break
			}
			resp.Entries = append(resp.Entries, &spec.ListSnapshotsResponse_Entry{Snapshot: s.message()})
		}
		return nil
	})
}
