package apiserver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

// listSnapshotsTimeout is how long a node may take to list the snapshots of a volume.
const listSnapshotsTimeout = 10 * time.Second

// VolumeData gives access to the contents and the snapshots of the volumes on an agent's disk.
type VolumeData interface {
	// Snapshots performs the request's action, and returns the snapshots that it lists or creates.
	Snapshots(ctx context.Context, req *api.VolumeDataRequest) ([]api.VolumeSnapshot, error)
	// Export writes a tar archive, which is complete unless Export returns an error.
	Export(ctx context.Context, req *api.VolumeDataRequest, w io.Writer) error
	// Import replaces the contents of a volume with those of a tar archive. On error it changes nothing.
	Import(ctx context.Context, req *api.VolumeDataRequest, r io.Reader) (*api.VolumeReplaced, error)
}

func volumeDataHandlers() handlers {
	return handlers{
		"volume.snapshot.list":   respond(listVolumeSnapshots),
		"volume.snapshot.create": withBody(createVolumeSnapshot),
		"volume.snapshot.delete": respond(deleteVolumeSnapshot),
		"volume.restore":         withBody(restoreVolume),
		"volume.export":          exportVolume,
		"volume.import":          respond(importVolume),
		"volume.import.plan":     respond(planImport),

		"node-protocol.volume.snapshots": withPeerBody(nodeVolumeSnapshots),
		"node-protocol.volume.export":    nodeExportVolume,
		"node-protocol.volume.import":    respond(nodeImportVolume),
	}
}

// volumeNode is a volume on one node, on which a server acts for a user.
type volumeNode struct {
	node   *state.Node
	client *api.Client
	req    api.VolumeDataRequest
}

// volumeOn returns the volume with a key on a node that must be ready. v is nil for a named volume.
func (c *call) volumeOn(snap *state.Snapshot, key string, v *state.Volume, nodeID string) (*volumeNode, error) {
	on := &volumeNode{node: snap.Node(nodeID), req: api.VolumeDataRequest{Key: key}}
	switch {
	case v == nil:
	case v.Deleted || v.NodeID == "" || v.Pool != nil && !v.Pool.Created:
		return nil, api.NewError(api.CodeConflict, "see "+c.command("volume status", c.id()),
			"volume %s is being created, converted or deleted", c.id())
	case v.Pool != nil:
		on.req.PoolID, on.req.Generation = v.Pool.ID, v.Pool.Generation
		if c.rt.admission == admitSnapshots {
			on.req.ShareMB, on.req.SharedBy = snapshotShare(snap, v.Namespace, nodeID)
		}
	default:
		on.req.Dir = v.Dir
	}
	switch {
	case on.node == nil:
		return nil, api.NewError(api.CodeConflict, "", "node %s of volume %s no longer exists", nodeID, c.id())
	case on.node.Status != state.NodeStatusReady:
		return nil, api.NewError(api.CodeConflict, "see "+c.command("volume status", c.id()),
			"node %s of volume %s is %s", on.node.Name, c.id(), on.node.Status)
	}
	var err error
	on.client, err = c.s.nodes.At("http://" + on.node.PeerAddr)
	return on, err
}

// explain converts an error of a request to the node, so that it is not mistaken for a problem of the leader.
func (on *volumeNode) explain(err error) error {
	if errors.Is(err, api.ErrUnreachable) {
		return api.NewError(api.CodeUnavailable, "see `drover node status`", "node %s did not respond: %s",
			on.node.Name, err)
	}
	return err
}

// do performs an action on the volume's snapshots.
func (on *volumeNode) do(ctx context.Context, action, snapshot string) ([]api.VolumeSnapshot, error) {
	req := on.req
	req.Action, req.Snapshot = action, snapshot
	res, err := on.client.NodeVolumeSnapshots(ctx, &req)
	if err != nil {
		return nil, on.explain(err)
	}
	for i := range res.Snapshots {
		res.Snapshots[i].NodeIDs, res.Snapshots[i].NodeNames = []string{on.node.ID}, []string{on.node.Name}
	}
	return res.Snapshots, nil
}

func listVolumeSnapshots(c *call) (*api.VolumeSnapshots, error) {
	snap := c.s.b.State.Snapshot()
	e, err := c.findVolume(snap)
	if err == nil {
		err = c.requirePool(e, "snapshots")
	}
	if err != nil {
		return nil, err
	}
	return c.snapshotsOf(snap, e.row), nil
}

// snapshotsOf collects the snapshots of a pool volume from its nodes.
func (c *call) snapshotsOf(snap *state.Snapshot, v *state.Volume) *api.VolumeSnapshots {
	ctx, cancel := context.WithTimeout(c.ctx, listSnapshotsTimeout)
	defer cancel()
	nodes := []string{v.NodeID}
	for _, m := range v.Pool.Members {
		if m.NodeID != v.NodeID && (m.HasData() || m.HasUniqueData()) {
			nodes = append(nodes, m.NodeID)
		}
	}
	lists, errs := make([][]api.VolumeSnapshot, len(nodes)), make([]error, len(nodes))
	var wg sync.WaitGroup
	for i, id := range nodes {
		var on *volumeNode
		if on, errs[i] = c.volumeOn(snap, v.Key(), v, id); errs[i] == nil {
			wg.Go(func() { lists[i], errs[i] = on.do(ctx, api.VolumeListSnapshots, "") })
		}
	}
	wg.Wait()
	out := &api.VolumeSnapshots{Snapshots: []api.VolumeSnapshot{}}
	seen := map[[2]string]int{}
	for _, s := range slices.Concat(lists...) {
		if i, found := seen[[2]string{s.ID, s.Name}]; found {
			first := &out.Snapshots[i]
			first.NodeIDs, first.NodeNames = append(first.NodeIDs, s.NodeIDs...), append(first.NodeNames,
				s.NodeNames...)
		} else {
			seen[[2]string{s.ID, s.Name}] = len(out.Snapshots)
			out.Snapshots = append(out.Snapshots, s)
		}
	}
	slices.SortStableFunc(out.Snapshots, func(a, b api.VolumeSnapshot) int { return cmp.Compare(b.Time, a.Time) })
	for _, err := range errs {
		var e *api.Error
		if errors.As(err, &e) {
			out.Warnings = append(out.Warnings, e.Message)
		} else if err != nil {
			out.Warnings = append(out.Warnings, err.Error())
		}
	}
	return out
}

// findSnapshot returns the only snapshot that matches a request. If the request has a node, it is the only one listed.
func (c *call) findSnapshot(snap *state.Snapshot, v *state.Volume,
	req *api.VolumeSnapshotRequest) (*api.VolumeSnapshot, error) {
	next := "list them with " + c.command("volume snapshot list", c.id())
	if req.Name == "" {
		return nil, api.NewError(api.CodeInvalid, next, "the name of a snapshot is required")
	}
	all := c.snapshotsOf(snap, v)
	found := slices.DeleteFunc(all.Snapshots, func(s api.VolumeSnapshot) bool {
		return s.Name != req.Name || req.NodeID != "" && !slices.Contains(s.NodeIDs, req.NodeID)
	})
	switch {
	case len(found) == 0 && len(all.Warnings) > 0:
		return nil, api.NewError(api.CodeConflict, next, "no reachable node has snapshot %.200q: %s", req.Name,
			strings.Join(all.Warnings, "; "))
	case len(found) == 0:
		return nil, api.NewError(api.CodeNotFound, next, "volume %s has no snapshot %.200q", c.id(), req.Name)
	case len(found) > 1:
		return nil, api.NewError(api.CodeConflict, "choose one with --node",
			"nodes %s and %s have different snapshots named %q", found[0].NodeNames[0], found[1].NodeNames[0], req.Name)
	}
	if i := slices.Index(found[0].NodeIDs, req.NodeID); i >= 0 {
		found[0].NodeIDs, found[0].NodeNames = found[0].NodeIDs[i:i+1], found[0].NodeNames[i:i+1]
	}
	return &found[0], nil
}

func createVolumeSnapshot(c *call, req *api.VolumeSnapshotRequest) (*api.VolumeSnapshot, error) {
	snap := c.s.b.State.Snapshot()
	e, err := c.writableVolume(snap)
	if err == nil {
		err = c.requirePool(e, "snapshots")
	}
	if err != nil {
		return nil, err
	}
	if req.NodeID != "" && req.NodeID != e.row.NodeID {
		return nil, api.NewError(api.CodeInvalid, "omit the node", "snapshots are taken on the primary node")
	}
	on, err := c.volumeOn(snap, e.owner.Key, e.row, e.row.NodeID)
	if err != nil {
		return nil, err
	}
	taken, err := on.do(c.ctx, api.VolumeCreateSnapshot, req.Name)
	if err == nil && len(taken) != 1 {
		err = fmt.Errorf("node %s reported %d new snapshots", on.node.Name, len(taken))
	}
	if err != nil {
		return nil, err
	}
	c.auditVolume(e.owner.Key, taken[0].Name, nil)
	return &taken[0], nil
}

func deleteVolumeSnapshot(c *call) (*api.VolumeSnapshot, error) {
	snap := c.s.b.State.Snapshot()
	v, err := c.writablePoolVolume(snap, "snapshots")
	if err != nil {
		return nil, err
	}
	s, err := c.findSnapshot(snap, v, &api.VolumeSnapshotRequest{Name: c.query.Get("snapshot"),
		NodeID: c.query.Get("node")})
	if err != nil {
		return nil, err
	}
	for _, id := range s.NodeIDs { // the primary is first, so that replicas do not fetch the snapshot again
		var on *volumeNode
		if on, err = c.volumeOn(snap, v.Key(), v, id); err == nil {
			_, err = on.do(c.ctx, api.VolumeDeleteSnapshot, s.Name)
		}
		if err != nil {
			break
		}
	}
	c.auditVolume(v.Key(), s.Name, err)
	return s, err
}

// checkReplaceable returns the primary node of a volume that is unused and not moving. alternative extends the advice.
func (c *call) checkReplaceable(snap *state.Snapshot, v *state.Volume, alternative string) (*volumeNode, error) {
	on, err := c.volumeOn(snap, v.Key(), v, v.NodeID)
	if err != nil {
		return nil, err
	}
	if err := snap.CheckNoRestore(v.Key()); err != nil {
		return nil, fmt.Errorf("replace the contents of volume %q: %w", v.Name, err)
	}
	if v.Copy != nil || v.Pool != nil && v.Pool.Move != nil {
		return nil, api.NewError(api.CodeConflict, "try again after the move", "volume %s is being moved", c.id())
	}
	return on, c.checkUnused(snap, v.Key(), v.NodeID, alternative)
}

// replaceContents calls replace for a volume's primary node if checkReplaceable allows it. The node checks that again.
func (c *call) replaceContents(snap *state.Snapshot, v *state.Volume,
	replace func(*volumeNode) (*api.VolumeReplaced, error)) (*api.VolumeReplaced, error) {
	on, err := c.checkReplaceable(snap, v, "")
	if err != nil {
		return nil, err
	}

	var res *api.VolumeReplaced
	err = c.recordImport(v, func(keepAs string) (err error) {
		on.req.KeepAs = keepAs
		res, err = replace(on)
		return err
	})
	now := c.s.b.State.Snapshot().Volume(v.Key())
	if err == nil && (now == nil || now.NodeID != v.NodeID || now.Dir != v.Dir || now.Copy != nil) {
		err = api.NewError(api.CodeConflict, "check its contents, and try again",
			"volume %s was moved, failed over or deleted while its contents were being replaced", c.id())
	}
	c.auditVolume(v.Key(), "", err)
	return res, err
}

func restoreVolume(c *call, req *api.VolumeSnapshotRequest) (*api.VolumeReplaced, error) {
	snap := c.s.b.State.Snapshot()
	v, err := c.writablePoolVolume(snap, "snapshots")
	if err != nil {
		return nil, err
	}
	s, err := c.findSnapshot(snap, v, req)
	if err != nil {
		return nil, err
	}

	res, err := c.restoreByLeader(snap, v, s, req.StopJobs)
	c.auditVolume(v.Key(), s.Name, err)
	return res, err
}

// exportSource returns the node that has what a request exports.
func (c *call) exportSource(snap *state.Snapshot, e *volumeEntry,
	req *api.VolumeExportRequest) (nodeID string, err error) {
	nodes := e.nodes
	switch {
	case req.Snapshot != "":
		if err := c.requirePool(e, "snapshots"); err != nil {
			return "", err
		}
		s, err := c.findSnapshot(snap, e.row, &api.VolumeSnapshotRequest{Name: req.Snapshot, NodeID: req.NodeID})
		if err != nil {
			return "", err
		}
		return s.NodeIDs[0], nil
	case e.kind == api.VolumeTypePool && req.NodeID != "":
		if m := e.row.Pool.Member(req.NodeID); m != nil && m.Verified() {
			return req.NodeID, nil
		}
	case e.row != nil:
		nodes = []string{e.row.NodeID}
	case len(nodes) > 1 && req.NodeID == "":
		return "", api.NewError(api.CodeConflict, "choose one with --node", "volume %s has separate data on %d nodes",
			c.id(), len(nodes))
	}
	if req.NodeID != "" && !slices.Contains(nodes, req.NodeID) {
		return "", api.NewError(api.CodeConflict, "see "+c.command("volume status", c.id()),
			"that node does not have the data of volume %s", c.id())
	}
	nodeID = cmp.Or(req.NodeID, nodes[0])
	if e.kind != api.VolumeTypePool && !req.Force {
		err = c.checkUnused(snap, e.owner.Key, nodeID, ", or use --force, which may give an inconsistent archive")
	}
	return nodeID, err
}

func exportVolume(c *call) error {
	snap, p := c.s.b.State.Snapshot(), parser{values: c.query}
	req := &api.VolumeExportRequest{Snapshot: c.query.Get("snapshot"), NodeID: c.query.Get("node"),
		Force: p.flag("force")}
	e, err := c.findVolume(snap)
	if err := errs.First(p.err, err); err != nil {
		return err
	}
	if err := c.checkDataAccess(e, false); err != nil {
		return err
	}
	if snap.AwaitsData(e.owner.Key) {
		return api.NewError(api.CodeConflict, "see "+c.command("volume status", c.id()),
			"volume %s is waiting for its lost data, so the archive would be empty", c.id())
	}
	nodeID, err := c.exportSource(snap, e, req)
	if err != nil {
		return err
	}
	on, err := c.volumeOn(snap, e.owner.Key, e.row, nodeID)
	if err != nil {
		return err
	}
	on.req.Snapshot, on.req.Force = req.Snapshot, req.Force
	return c.writeTar(func(w io.Writer) error {
		c.auditVolume(e.owner.Key, req.Snapshot, nil)
		archive, err := on.client.NodeExportVolume(c.ctx, &on.req)
		if err != nil {
			return on.explain(err)
		}
		defer archive.Close() // read-only
		_, err = io.Copy(w, archive)
		return err
	})
}

func (c *call) writeTar(send func(io.Writer) error) error {
	if c.r.Method == http.MethodHead {
		send = func(w io.Writer) error {
			_, err := w.Write(nil)
			return err
		}
	}
	return c.writeArchive("application/x-tar", send)
}

func importVolume(c *call) (*api.VolumeReplaced, error) {
	snap := c.s.b.State.Snapshot()
	e, err := c.importTarget(snap)
	if err != nil {
		return nil, err
	}
	res, err := c.replaceContents(snap, e.row, func(on *volumeNode) (*api.VolumeReplaced, error) {
		body := &relayedBody{r: c.in}
		res, err := on.client.NodeImportVolume(c.ctx, &on.req, body)
		if readErr := body.stop(); err != nil && readErr != nil {
			return nil, c.bodyError(readErr)
		} else if err != nil {
			c.drain()
		}
		return res, on.explain(err)
	})
	if refusal, ok := errors.AsType[*api.Error](err); ok && refusal.Cause == cause.NotEmpty && e.row.Unfilled {
		// Imports are atomic, so an earlier one was complete and only its response was lost.
		err = errs.First(c.resumeAfterImport(e.owner.Key), err)
	}
	if err != nil {
		return nil, err
	}
	return res, c.resumeAfterImport(e.owner.Key)
}
