package apiserver

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/csi/csiapi"
)

const (
	// csiMountWait is how long a node's request waits for a volume to be attached.
	csiMountWait = 10 * time.Second
	// csiPluginWait is how long a user's request waits for a plugin. It is below the timeout of the routes.
	csiPluginWait = 4 * time.Minute
	// maxCSIItems limits the volumes or snapshots in one request.
	maxCSIItems = 100
	// maxMergedSnapshots limits a list that is read from several tasks of a plugin.
	maxMergedSnapshots = 100_000
)

func csiHandlers() handlers {
	return handlers{
		"csi.volume.read":       read(readCSIVolume, watchVolumes),
		"csi.volume.register":   respond(func(c *call) (*api.CSIVolumes, error) { return c.putCSIVolumes(true) }),
		"csi.volume.create":     respond(func(c *call) (*api.CSIVolumes, error) { return c.putCSIVolumes(false) }),
		"csi.volume.deregister": respond(deregisterCSIVolume),
		"csi.volume.delete":     respond(deleteCSIVolume),
		"csi.volume.detach":     respond(detachCSIVolume),
		"csi.snapshot.list":     respond(listCSISnapshots),
		"csi.snapshot.create":   respond(createCSISnapshots),
		"csi.snapshot.delete":   respond(deleteCSISnapshot),
		"csi.plugin.list":       read(listCSIPlugins, watchPlugins),
		"csi.plugin.read":       read(readCSIPlugin, watchPlugins),

		"node-protocol.csi.mount": withPeerBody(mountCSIVolume),
	}
}

// csiVolumePaths is the path prefix of Nomad's routes for CSI volumes. They need a separate mux, because one mux cannot
// distinguish the CSI volume "move" from the move of a volume named "csi".
const csiVolumePaths = "/v1/volume/csi/"

// isCSIVolumePath reports whether a request is for those routes. The routes in main take precedence.
func isCSIVolumePath(main *http.ServeMux, r *http.Request) bool {
	if !strings.HasPrefix(r.URL.Path, csiVolumePaths) {
		return false
	}
	_, pattern := main.Handler(r)
	return pattern == "/"
}

func describeCSIVolume(c *call, snap *state.Snapshot, view *api.VolumeView) {
	csiapi.Describe(view, c.csiPlugins(snap)[view.CSI.PluginID])
	view.Volume = c.grant.visibleVolume(view.Volume)
	view.Usage = c.s.csiUsages.Of(view.CSI.ID)
}

func (c *call) nomadVolume(snap *state.Snapshot, v *state.Volume) api.CSIVolume {
	return csiapi.Volume(snap, v, c.csiPlugins(snap)[v.CSI.PluginID], c.canSeeAlloc)
}

// csiRow returns the row of a CSI volume, and an error for a volume of another type.
func csiRow(e *volumeEntry, err error) (*state.Volume, error) {
	if err == nil && (e.row == nil || e.row.CSI == nil) {
		err = api.NewError(api.CodeConflict,
			"see "+wording.InlineCommand("volume status", e.owner.Namespace, e.owner.Name),
			"volume %s is of type %s, not csi", e.owner.Name, e.kind)
	}
	if err != nil {
		return nil, err
	}
	return e.row, nil
}

func readCSIVolume(c *call, snap *state.Snapshot) (api.CSIVolume, error) {
	v, err := csiRow(c.findVolume(snap))
	if err != nil {
		return api.CSIVolume{}, err
	}
	return c.nomadVolume(snap, v), nil
}

// listVolumesByType serves the list of volumes in Nomad's format if the request has Nomad's parameter type.
func listVolumesByType(all handler) handler {
	csi := read(listCSIVolumes, watchVolumes)
	return func(c *call) error {
		if c.query.Has("type") {
			return csi(c)
		}
		return all(c)
	}
}

func listCSIVolumes(c *call, snap *state.Snapshot) ([]api.CSIVolume, error) {
	p := parser{values: c.query}
	kind := p.oneOf("type", state.VolumeTypeCSI)
	if p.err != nil {
		return nil, p.err
	}
	plugin, node := c.query.Get("plugin_id"), c.query.Get("node_id")
	namespace := cmp.Or(c.query.Get("namespace"), state.NamespaceDefault) // as in Nomad, unlike the list of all types
	entries := slices.DeleteFunc(c.visibleVolumes(snap, c.opts.prefix), func(e *volumeEntry) bool {
		inNamespace := namespace == api.AllNamespaces || slices.Contains(e.owner.Namespaces(), namespace)
		return !inNamespace || e.kind != kind || plugin != "" && e.row.CSI.PluginID != plugin ||
			node != "" && e.row.CSI.Claim(node) == nil
	})
	return page(c, slices.Values(entries), (*volumeEntry).pageKey, func(e *volumeEntry) api.CSIVolume {
		v := c.nomadVolume(snap, e.row)
		v.Allocations = nil
		return v
	})
}

// createCSIVolume serves volume.create for the type csi.
func createCSIVolume(c *call, _ *state.Snapshot, req *api.VolumeCreateRequest,
	v *state.Volume) (*api.WriteResponse, error) {
	if req.NodeID != "" || req.NodePool != "" || len(req.Constraints) > 0 || req.Mode != "" || req.UID != 0 {
		return nil, api.NewError(api.CodeInvalid, "use the parameters and topology_request of the plugin instead",
			"volume %q: a CSI volume has no node, constraints, mode or owner", req.Name)
	}
	spec := *cmp.Or(req.CSI, &api.CSIVolume{})
	spec.ID, spec.Namespace, spec.GID = req.Name, v.Namespace, cmp.Or(req.GID, spec.GID)
	if req.CapacityMinMB != 0 || req.CapacityMaxMB != 0 {
		const limit = 1 << 42 // beyond what is valid, and safe to shift
		spec.RequestedCapacityMin = min(max(req.CapacityMinMB, -1), limit) << 20
		spec.RequestedCapacityMax = min(max(req.CapacityMaxMB, -1), limit) << 20
	}
	for _, mode := range req.AccessModes {
		spec.RequestedCapabilities = append(spec.RequestedCapabilities, api.CSICapability{AccessMode: mode})
	}
	if _, err := c.putCSIVolume(&spec, spec.ExternalID != ""); err != nil {
		return nil, err
	}
	return &api.WriteResponse{Index: c.index, RequestID: c.requestID}, nil
}

// putCSIVolumes serves Nomad's routes that create and register volumes. Nomad's clients send every field of their own
// type, so unknown fields are ignored.
func (c *call) putCSIVolumes(register bool) (*api.CSIVolumes, error) {
	p := parser{values: c.query}
	detach := p.flag("detach")
	var req, out api.CSIVolumes
	if err := errs.First(p.err, decodeLenient(c.body, &req)); err != nil {
		return nil, err
	}
	if len(req.Volumes) == 0 || len(req.Volumes) > maxCSIItems || req.Volumes[0].ID != c.id() {
		return nil, api.NewError(api.CodeInvalid, `send {"Volumes": [{"ID": "data", …}]}`,
			"Volumes must have 1 to %d volumes, and start with the one in the path", maxCSIItems)
	}
	for i := range req.Volumes {
		key, err := c.putCSIVolume(&req.Volumes[i], register)
		if err != nil {
			return nil, err
		}
		snap, err := c.awaitPlugin(key, detach)
		if err == nil && snap.Volume(key) == nil {
			err = api.NewError(api.CodeConflict, "", "volume %s was removed meanwhile", req.Volumes[i].ID)
		}
		if err != nil {
			return nil, err
		}
		out.Volumes = append(out.Volumes, c.nomadVolume(snap, snap.Volume(key)))
	}
	return &out, nil
}

// putCSIVolume commits a volume and returns its key.
func (c *call) putCSIVolume(spec *api.CSIVolume, register bool) (key string, err error) {
	snap := c.s.b.State.Snapshot()
	namespace := cmp.Or(spec.Namespace, c.opts.namespace)
	if err := c.checkVolumeWrite(namespace); err != nil {
		return "", err
	}
	v, secrets, err := csiapi.Row(spec, namespace, register)
	if err != nil {
		return "", api.NewError(api.CodeInvalid, "", "volume %.200q: %s", spec.ID, err)
	}
	if err := c.checkVolumeUsers(v.Name, namespace); err != nil { // it may be a clone of the caller's own
		return "", err
	}
	if err := c.checkMountGroup(snap, v); err != nil {
		return "", err
	}
	key, v.CSI.ID = snap.VolumeKey(namespace, v.Name, true), rand.Text()
	old := snap.Volume(key)
	if old != nil && old.CSI != nil {
		v.CSI.ID = old.CSI.ID
	}
	if err := errs.First(c.checkCSISources(snap, v, old), c.sealCSISecrets(v.CSI, secrets, old)); err != nil {
		return "", err
	}
	_, err = c.commit(state.PutCSIVolume{RequestID: c.requestID, Volume: v, Time: c.s.b.Now()})
	return key, err
}

// expandCSIVolume serves volume.update for a CSI volume.
func (c *call) expandCSIVolume(old *state.Volume, capacityMB int64) (*api.WriteResponse, error) {
	if capacityMB < old.Capacity>>20 {
		return nil, api.NewError(api.CodeConflict, "", "volume %s has %d MiB, and cannot shrink", old.Name,
			old.Capacity>>20)
	}
	v := *old
	v.CapacityMinMB = capacityMB
	if v.CapacityMaxMB < capacityMB {
		v.CapacityMaxMB = 0
	}
	if err := v.ValidateCSI(); err != nil {
		return nil, api.NewError(api.CodeInvalid, "", "volume %q: %s", v.Name, err)
	}
	return c.commit(state.PutCSIVolume{RequestID: c.requestID, Volume: &v, Time: c.s.b.Now()})
}

// checkCSISources returns an error unless the caller may use the data that a volume refers to, and resolves the name of
// a volume to clone. Data that belongs to no volume of the cluster counts as that of the plugin's namespace, as do the
// parameters of a volume whose own namespace has no access to the hosts.
func (c *call) checkCSISources(snap *state.Snapshot, v, old *state.Volume) error {
	spec := v.CSI
	plugin, err := c.csiPlugin(snap, spec.PluginID)
	if err != nil {
		return err
	}
	source := snap.Volume(snap.VolumeKey(v.Namespace, spec.CloneID, false))
	if source != nil && source.CSI != nil && source.CSI.PluginID == spec.PluginID {
		if spec.CloneID = source.CSI.ExternalID; spec.CloneID == "" {
			return api.NewError(api.CodeConflict, "wait for it", "volume %s has not been created yet", source.Name)
		}
	}
	owner := func(of *state.Volume) string { return cmp.Or(of, &state.Volume{Namespace: plugin.Namespace}).Namespace }
	var namespaces []string
	switch n := snap.Namespace(v.Namespace); {
	case spec.Registered, n != nil && n.Capabilities != nil && n.Capabilities.DisableHostAccess:
		namespaces = append(namespaces, plugin.Namespace)
	case old != nil && old.CSI != nil && old.CSI.Step != state.CSIStepFailed: // its source cannot change
		return nil
	}
	if spec.CloneID != "" {
		namespaces = append(namespaces, owner(csiapi.ByExternalID(snap, plugin.ID, spec.CloneID)))
	}
	if spec.SnapshotID != "" {
		namespaces = append(namespaces, owner(csiapi.BySnapshot(snap, plugin.ID, spec.SnapshotID)))
	}
	return c.checkVolumeWrite(namespaces...)
}

// sealCSISecrets encrypts secrets into v. If they equal those of old, it keeps that ciphertext, so that an unchanged
// volume is not modified.
func (c *call) sealCSISecrets(v *state.CSIVolume, secrets state.CSISecrets, old *state.Volume) error {
	v.HasMountFlags = len(secrets.MountFlags) > 0
	if len(secrets.Secrets) == 0 && !v.HasMountFlags {
		return nil
	}
	key, err := c.dataKey()
	if err != nil {
		return err
	}
	if old != nil && old.CSI != nil && old.CSI.DataKey == key.ID {
		stored, err := c.s.b.State.Snapshot().CSISecrets(old.CSI, c.s.b.Unseal)
		if err == nil && maps.Equal(stored.Secrets, secrets.Secrets) &&
			slices.Equal(stored.MountFlags, secrets.MountFlags) {
			v.Sealed, v.DataKey = old.CSI.Sealed, key.ID
			return nil
		}
	}
	text, err := json.Marshal(secrets)
	if err != nil {
		return err
	}
	v.DataKey = key.ID
	v.Sealed, err = c.s.b.Seal(key.Key, v.SealedName(), text)
	return err
}

// awaitVolumes calls done with each new state until it returns true. It returns the last state if the wait ends first.
func (c *call) awaitVolumes(limit time.Duration, done func(*state.Snapshot) bool) (*state.Snapshot, error) {
	deadline := time.After(limit)
	for {
		w := c.s.b.State.Watch(state.KeyVolumes(), state.KeyNodes(), state.KeyMeta())
		snap := c.s.b.State.Snapshot()
		waiting, err := !done(snap), error(nil)
		if waiting {
			select {
			case <-w.C():
			case <-deadline:
				waiting = false
			case <-c.ctx.Done():
				err = context.Cause(c.ctx)
			case <-c.s.shutdownCtx.Done():
				err = errStopping()
			}
		}
		w.Stop()
		if !waiting || err != nil {
			return snap, err
		}
	}
}

// awaitPlugin waits until no controller call is due for a volume, and returns an error if one fails first.
func (c *call) awaitPlugin(key string, detach bool) (*state.Snapshot, error) {
	if detach {
		return c.s.b.State.Snapshot(), nil
	}
	var due bool
	var problem string
	snap, err := c.awaitVolumes(csiPluginWait, func(snap *state.Snapshot) bool {
		due, problem = false, ""
		if v := snap.Volume(key); v != nil && v.CSI != nil {
			due, problem = v.CSI.CallDue(), v.CSIProblem(c.csiPlugins(snap)[v.CSI.PluginID])
		}
		return !due || problem != ""
	})
	_, name := state.SplitVolumeKey(key)
	switch {
	case err != nil:
	case due:
		err = api.NewError(api.CodeConflict, "the cluster keeps trying; see "+c.command("volume status", name),
			"volume %s: %s", name, cmp.Or(problem, "the plugin has not finished yet"))
	case problem != "":
		err = api.NewError(api.CodeConflict, "", "volume %s: %s", name, problem)
	}
	return snap, err
}

// removableCSIVolume returns the volume in the path, if the caller may remove it from all namespaces that use it.
func (c *call) removableCSIVolume(snap *state.Snapshot) (*state.Volume, error) {
	v, err := csiRow(c.writableVolume(snap))
	if err != nil {
		return nil, err
	}
	return v, c.checkVolumeWrite(snap.VolumeOwner(v.Key()).SharedWith...)
}

func deregisterCSIVolume(c *call) (*api.WriteResponse, error) {
	p := parser{values: c.query}
	force := p.flag("force")
	snap := c.s.b.State.Snapshot()
	v, err := c.removableCSIVolume(snap)
	if index, done := snap.Answered(c.requestID); err != nil && done { // a retry of a request that has succeeded
		return &api.WriteResponse{Index: index, RequestID: c.requestID}, nil
	}
	if err = errs.First(p.err, err); err != nil {
		return nil, err
	}
	return c.commit(state.DeleteCSIVolume{RequestID: c.requestID, Key: v.Key(), ID: v.CSI.ID, Deregister: true,
		Force: force, Time: c.s.b.Now()})
}

func deleteCSIVolume(c *call) (*api.WriteResponse, error) {
	p := parser{values: c.query}
	detach := p.flag("detach")
	snap := c.s.b.State.Snapshot()
	v, err := c.removableCSIVolume(snap)
	if err = errs.First(p.err, err); err != nil {
		return nil, err
	}
	cmd := state.DeleteCSIVolume{Key: v.Key(), ID: v.CSI.ID, Time: c.s.b.Now()}
	if extra := csiapi.ParseSecrets(c.r.Header.Get(api.HeaderCSISecrets)); len(extra) > 0 {
		secrets, _ := snap.CSISecrets(v.CSI, c.s.b.Unseal) // those of the request replace unreadable ones
		secrets.Secrets = merged(secrets.Secrets, extra)
		sealed := state.CSIVolume{ID: v.CSI.ID}
		if err := c.sealCSISecrets(&sealed, secrets, v); err != nil {
			return nil, err
		}
		cmd.Sealed, cmd.DataKey = sealed.Sealed, sealed.DataKey
	}
	done, err := c.commit(cmd)
	if err == nil {
		done.Unconfirmed = csiapi.UnconfirmedVolume(snap, v)
		_, err = c.awaitPlugin(v.Key(), detach)
	}
	return done, err
}

func merged(base, extra map[string]string) map[string]string {
	out := map[string]string{}
	maps.Copy(out, base)
	maps.Copy(out, extra)
	return out
}

func detachCSIVolume(c *call) (*api.WriteResponse, error) {
	p := parser{values: c.query}
	force, node := p.flag("force"), c.query.Get("node")
	snap := c.s.b.State.Snapshot()
	v, err := csiRow(c.writableVolume(snap))
	if err = errs.First(p.err, err); err != nil {
		return nil, err
	}
	// A claim outlives the row of its node.
	claims := slices.Concat(v.CSI.Claims, v.CSI.Abandoned)
	i := slices.IndexFunc(claims, func(k state.CSIClaim) bool { return k.NodeID == node || k.NodeName == node })
	if i >= 0 {
		node = claims[i].NodeID
	} else if snap.Node(node) == nil {
		return nil, api.NewError(api.CodeNotFound, "see "+c.command("volume status", v.Name),
			"node %.200q not found, and volume %s is not attached to it", node, v.Name)
	}
	return c.commit(state.DetachCSIVolume{RequestID: c.requestID, Key: v.Key(), NodeID: node, Force: force,
		Time: c.s.b.Now()})
}

// mountCSIVolume claims a volume for an allocation, and returns what mounting it needs once it is attached.
func mountCSIVolume(c *call, req *api.CSIMountRequest) (resp *api.CSIMountResponse, err error) {
	_, waitErr := c.awaitVolumes(csiMountWait, func(snap *state.Snapshot) bool {
		if resp, err = csiapi.Mount(snap, req, c.s.b.Unseal); resp == nil && err == nil {
			resp = &api.CSIMountResponse{Waiting: "it is being claimed"}
			_, err = c.commit(state.ClaimCSIVolume{Key: req.Key, AllocID: req.AllocID, Time: c.s.b.Now()})
		}
		if errors.Is(err, state.ErrConflict) { // the state has changed, which ends the wait
			err = nil
		}
		if err == nil && resp.Mount != nil && req.Usage != nil {
			c.s.csiUsages.Put(resp.Mount.UID, req.Usage)
		}
		return err != nil || resp.Waiting == ""
	})
	return resp, cmp.Or(err, waitErr)
}

// checkCSI returns an error unless the caller has the capabilities for a job's use of CSI.
func (c *call) checkCSI(job *state.Job) error {
	if job == nil {
		return nil
	}
	snap := c.s.b.State.Snapshot()
	for _, use := range []struct {
		used bool
		need api.Capability
		what string
	}{
		{len(job.CSIPlugins()) > 0, api.CapCSIRegisterPlugin, "csi_plugin"},
		{snap.MountsCSIVolume(job), api.CapCSIMountVolume, "a CSI volume"},
	} {
		if !use.used {
			continue
		}
		if !c.grant.Allows(use.need, job.Namespace) {
			err := api.NewError(api.CodeForbidden, "you are authenticated as "+c.grant.name(),
				"permission denied: job %s uses %s, which requires %s in namespace %q", job.ID, use.what, use.need,
				job.Namespace)
			c.audit(c.r.URL.Path, err)
			return err
		}
	}
	return snap.CheckCSIPlugins(job)
}
