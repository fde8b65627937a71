package server

import (
	"fmt"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// ownersLevel is the feature level from which volumes belong to namespaces.
const ownersLevel = 4

// checkVolumeWrite returns an error unless the caller may change volumes in all of the namespaces.
func (c *call) checkVolumeWrite(snap *state.Snapshot, namespaces ...string) error {
	if snap.Level() < ownersLevel { // volumes belong to the whole cluster
		return c.checkNamespace("")
	}
	for _, namespace := range namespaces {
		if !c.grant.Allows(api.CapVolumeWrite, namespace) {
			err := api.NewError(api.CodeForbidden, "you are authenticated as "+c.grant.name(),
				"permission denied: %s %s requires %s in namespace %q",
				c.rt.Method, c.rt.Path, api.CapVolumeWrite, namespace)
			c.audit(c.r.URL.Path, err)
			return err
		}
	}
	return nil
}

// writableVolume returns the volume in the path, if the caller may change it.
func (c *call) writableVolume(snap *state.Snapshot) (*volumeEntry, error) {
	e, err := c.findVolume(snap)
	if err != nil {
		return nil, err
	}
	owner := e.owner.Namespaces()[0]
	if e.owner.Key != e.owner.Name && !c.query.Has("namespace") && owner != api.DefaultNamespace &&
		// the caller may have meant a deleted volume in the default namespace
		c.grant.Allows(api.CapVolumeWrite, api.DefaultNamespace) {
		return nil, api.NewError(api.CodeNotFound, "for the volume in namespace "+owner+", add --namespace "+owner,
			"volume %s not found in namespace %s", c.id(), api.DefaultNamespace)
	}
	if e.owner.Namespace == "" && e.kind != api.VolumeTypeCreated && !c.grant.ManagesVolumes() {
		return nil, api.NewError(api.CodeForbidden, "ask an operator to run `drover volume assign`",
			"volume %s has no owner yet", c.id())
	}
	return e, c.checkVolumeWrite(snap, owner)
}

// shareVolume requires write access to both namespaces, because sharing changes which volume the name refers to in the
// other namespace.
func shareVolume(c *call, req *api.VolumeShareRequest) (*api.WriteResponse, error) {
	snap := c.s.b.State.Snapshot()
	e, err := c.writableVolume(snap)
	if err == nil {
		err = c.checkVolumeWrite(snap, req.Namespaces...)
	}
	if err != nil {
		return nil, err
	}
	if len(req.Namespaces) == 0 {
		return nil, api.NewError(api.CodeInvalid, `send {"Namespaces": ["shop"]}`, "Namespaces is required")
	}
	return c.commit(state.ShareVolume{RequestID: c.requestID, Key: e.owner.Key, Namespaces: req.Namespaces,
		Revoke: req.Revoke, Time: c.s.b.Now()})
}

func assignVolume(c *call, req *api.VolumeAssignRequest) (*api.WriteResponse, error) {
	snap := c.s.b.State.Snapshot()
	e, err := c.writableVolume(snap)
	if err == nil && req.Namespace != "" {
		err = c.checkVolumeWrite(snap, req.Namespace)
	}
	if err != nil {
		return nil, err
	}
	if req.Namespace == "" {
		return nil, api.NewError(api.CodeInvalid, `send {"Namespace": "shop"}`, "Namespace is required")
	}
	return c.commit(state.AssignVolume{RequestID: c.requestID, Key: e.owner.Key, Namespace: req.Namespace,
		Time: c.s.b.Now()})
}

// checkMounts returns an error if the caller's host_volume rules forbid one of the job's mounts.
func (c *call) checkMounts(job *state.Job) error {
	if job == nil || c.grant.All() {
		return nil
	}
	for _, use := range job.VolumeUses() {
		if allowed, _ := c.grant.Mount(use); !allowed {
			mode := "read-write"
			if use.ReadOnly {
				mode = "read-only"
			}
			err := api.NewError(api.CodeForbidden, "you are authenticated as "+c.grant.name(),
				"job %s mounts volume %q %s, which a host_volume rule of your policies forbids", job.ID, use.Name, mode)
			c.audit(c.r.URL.Path, err)
			return err
		}
	}
	return nil
}

// claimVolumes assigns the unowned volumes that a job uses to the job's namespace, if the caller may claim them. The
// returned notes describe what happened to each volume.
func (c *call) claimVolumes(job *state.Job) (notes []string, err error) {
	snap := c.s.b.State.Snapshot()
	if snap.Level() < ownersLevel {
		return nil, nil
	}
	var names []string
	for _, use := range job.VolumeUses() {
		exists := func() bool { return snap.VolumeExists(use.Name) }
		switch {
		case use.Dynamic || slices.Contains(names, use.Name) || !snap.Unowned(job.Namespace, use.Name):
		case use.Named && len(snap.VolumeOwner(use.Name).Nodes) == 0 && snap.Volume(use.Name) == nil:
		case c.canClaim(snap, job.Namespace, use):
			names = append(names, use.Name)
			if exists() {
				notes = append(notes, fmt.Sprintf("volume %q had no owner and now belongs to namespace %q", use.Name,
					job.Namespace))
			}
		case exists():
			notes = append(notes, fmt.Sprintf("the job cannot use the existing volume %q, which has no owner; an "+
				"operator can run: drover volume assign %[1]s --to %s", use.Name, job.Namespace))
		}
	}
	if len(names) > 0 {
		_, err = propose[any](c, state.ClaimVolumes{Namespace: job.Namespace, Names: names, Time: c.s.b.Now()})
	}
	return slices.Compact(notes), err
}

// canClaim reports whether the caller may assign an unowned volume to a namespace by submitting a job. Data that
// predates volume ownership can be claimed only if a single namespace could have written it. Otherwise an operator must
// assign it.
func (c *call) canClaim(snap *state.Snapshot, namespace string, use state.VolumeUse) bool {
	if o := snap.VolumeOwner(use.Name); len(o.Nodes) > 0 {
		return c.grant.ManagesVolumes() && onlyNamespaceBefore(snap, namespace, o.CreateIndex)
	}
	if v := snap.Volume(use.Name); v != nil { // it last changed when the feature level was raised, or later
		return c.grant.ManagesVolumes() && onlyNamespaceBefore(snap, namespace, v.ModifyIndex)
	}
	_, granted := c.grant.Mount(use)
	return c.grant.ManagesVolumes() || granted && snap.OffersHostVolume(use.Name)
}

// onlyNamespaceBefore reports whether a namespace is the only one, apart from the default one and restricted ones,
// that was created before a Raft index.
func onlyNamespaceBefore(snap *state.Snapshot, namespace string, index uint64) bool {
	var found []string
	for n := range snap.Namespaces() {
		if n.Name != api.DefaultNamespace && n.CreateIndex < index && n.Capabilities == nil {
			found = append(found, n.Name)
		}
	}
	return slices.Equal(found, []string{namespace})
}
