package apiserver

import (
	"fmt"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/imagevolume"
)

// checkVolumeWrite returns an error unless the caller may change volumes in all of the namespaces.
func (c *call) checkVolumeWrite(namespaces ...string) error {
	for _, namespace := range namespaces {
		if !c.grant.Allows(api.CapVolumeWrite, namespace) {
			return c.denyVolumeWrite(fmt.Sprintf("namespace %q", namespace))
		}
	}
	return nil
}

// checkSharedWrite is like checkVolumeWrite for the namespaces that a volume is shared with. It does not name them,
// because the caller may not know of them.
func (c *call) checkSharedWrite(o *state.VolumeOwner) error {
	for _, namespace := range o.SharedWith {
		if !c.grant.Allows(api.CapVolumeWrite, namespace) {
			return c.denyVolumeWrite("every namespace that the volume is shared with")
		}
	}
	return nil
}

func (c *call) denyVolumeWrite(where string) error {
	err := api.NewError(api.CodeForbidden, "you are authenticated as "+c.grant.name(),
		"permission denied: %s %s requires %s in %s", c.rt.Method, c.rt.Path, api.CapVolumeWrite, where)
	c.audit(c.r.URL.Path, err)
	return err
}

// writableVolume returns the volume in the path, if the caller may change it.
func (c *call) writableVolume(snap *state.Snapshot) (*volumeEntry, error) {
	e, err := c.findVolume(snap)
	if err != nil {
		return nil, err
	}
	owner := e.owner.Namespaces()[0]
	if !e.owner.Bare() && !c.query.Has("namespace") && owner != api.DefaultNamespace &&
		// the caller may have meant a deleted volume in the default namespace
		c.grant.Allows(api.CapVolumeWrite, api.DefaultNamespace) {
		return nil, api.NewError(api.CodeNotFound, "for the volume in namespace "+owner+", add --namespace "+owner,
			"volume %s not found in namespace %s", c.id(), api.DefaultNamespace)
	}
	if e.owner.Namespace == "" && e.kind != api.VolumeTypeCreated && !c.grant.ManagesVolumes() {
		return nil, api.NewError(api.CodeForbidden, "ask an operator to run `drover volume assign`",
			"volume %s has no owner yet", c.id())
	}
	if err := c.checkVolumeWrite(owner); err != nil {
		return e, err
	}
	return e, c.checkVolumeUsers(e.owner.Name, e.owner.Namespaces()...)
}

// shareVolume requires write access to both namespaces, because sharing changes which volume the name refers to in the
// other namespace.
func shareVolume(c *call, req *api.VolumeShareRequest) (*api.WriteResponse, error) {
	snap := c.s.b.State.Snapshot()
	e, err := c.writableVolume(snap)
	if err == nil {
		err = c.checkVolumeWrite(req.Namespaces...)
	}
	if err == nil {
		err = c.checkVolumeUsers(e.owner.Name, req.Namespaces...)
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
		err = c.checkVolumeWrite(req.Namespace)
	}
	if err == nil {
		err = c.checkVolumeUsers(e.owner.Name, req.Namespace)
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

	job = imagevolume.Without(job) // the cluster names those, and only this job has them
	restricts, needsGrant := c.grant.MountChecks(job.Namespace)
	if err := c.checkSnapshotUses(job, needsGrant && c.rt.Capability == api.CapSubmitJob); err != nil {
		return err
	}
	if needsGrant {
		if err := c.checkHostVolumeRules(job); err != nil || !restricts {
			return err
		}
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

// checkSnapshotUses returns an error if a job's update.snapshot lists a volume that the caller may not mount.
func (c *call) checkSnapshotUses(job *state.Job, needsGrant bool) error {
	for _, use := range job.SnapshotUses() {
		if allowed, granted := c.grant.Mount(use); !allowed || (needsGrant && !granted) {
			err := api.NewError(api.CodeForbidden, "you are authenticated as "+c.grant.name(),
				"permission denied: job %s lists volume %q in update.snapshot, which requires the right to mount it",
				job.ID, use.Name)
			c.audit(c.r.URL.Path, err)
			return err
		}
	}
	return nil
}

// claimVolumes assigns the unowned volumes that a job uses to the job's namespace, if the caller may claim them. The
// returned notes describe what happened to each volume.
func (c *call) claimVolumes(job *state.Job) (notes []string, err error) {
	names, notes := c.claimableVolumes(c.s.b.State.Snapshot(), job)
	if len(names) > 0 {
		_, err = propose[any](c, state.ClaimVolumes{Namespace: job.Namespace, Names: names, Time: c.s.b.Now()})
	}
	return notes, err
}

// withClaims returns a private snapshot in which a job has the volumes that submitting it would claim.
func (c *call) withClaims(snap *state.Snapshot, job *state.Job) *state.Snapshot {
	if names, _ := c.claimableVolumes(snap, job); len(names) > 0 {
		snap, _ = snap.With(snap.Index()+1, snap.LeadTerm(), // a rejected claim changes nothing
			state.ClaimVolumes{Namespace: job.Namespace, Names: names, Time: c.s.b.Now()})
	}
	return snap
}

// claimableVolumes returns the names of the volumes that claimVolumes would claim, and its notes.
func (c *call) claimableVolumes(snap *state.Snapshot, job *state.Job) (names, notes []string) {
	for _, use := range job.VolumeUses() {
		key := state.BareVolumeKey(use.Name)
		exists := func() bool { return snap.VolumeExists(key) }
		switch {
		case use.Dynamic || slices.Contains(names, use.Name) || !snap.Unowned(job.Namespace, use.Name):
		case use.Named && len(snap.VolumeOwner(key).Nodes) == 0 && snap.Volume(key) == nil:
		case c.canClaim(snap, job.Namespace, use):
			names = append(names, use.Name)
			if exists() {
				notes = append(notes, fmt.Sprintf("volume %q had no owner and now belongs to namespace %q", use.Name,
					job.Namespace))
			}
		case exists():
			notes = append(notes, fmt.Sprintf("the job cannot use the existing volume %q, which has no owner; an "+
				"operator can run: %s --to %s", use.Name,
				wording.Command("volume assign", "", use.Name), job.Namespace))
		}
	}
	return names, slices.Compact(notes)
}

// canClaim reports whether the caller may assign an unowned volume to a namespace by submitting a job. Data that
// predates volume ownership can be claimed only if a single namespace could have written it. Otherwise an operator must
// assign it.
func (c *call) canClaim(snap *state.Snapshot, namespace string, use state.VolumeUse) bool {
	key := state.BareVolumeKey(use.Name)
	if o := snap.VolumeOwner(key); len(o.Nodes) > 0 {
		return c.grant.ManagesVolumes() && onlyNamespaceBefore(snap, namespace, o.CreateIndex)
	}
	if v := snap.Volume(key); v != nil { // it last changed when the feature level was raised, or later
		return c.grant.ManagesVolumes() && onlyNamespaceBefore(snap, namespace, v.ModifyIndex)
	}
	_, granted := c.grant.Mount(use)
	return c.grant.ManagesVolumes() || granted && snap.OffersHostVolume(key)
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

// checkDataAccess returns an error unless the caller may read a volume's files, or write them. That takes the same
// capability as for the files of a task that mounts it.
func (c *call) checkDataAccess(e *volumeEntry, write bool) error {
	need := api.CapReadFS
	if write {
		need = api.CapAllocExec
	}
	var err *api.Error
	mounts, granted := c.grant.Mount(state.VolumeUse{Name: e.owner.Name, ReadOnly: !write})
	if _, needsGrant := c.grant.MountChecks(e.owner.Namespace); needsGrant {
		mounts = granted
	}
	has := func(namespace string) bool {
		return c.grant.Allows(need, namespace) && c.grant.Allows(c.rt.Capability, namespace)
	}
	switch {
	case e.kind == api.VolumeTypeHost, e.row != nil && e.row.Remote():
		return api.NewError(api.CodeConflict, "use the tools of the system that stores it, or mount it in a batch job",
			"volume %s has the type %s, which cannot be exported or imported", c.id(), e.kind)
	case e.owner.Namespace == "" && !c.grant.ManagesVolumes():
		err = api.NewError(api.CodeForbidden, "ask an operator to run `drover volume assign`",
			"volume %s has no owner yet", c.id())
	case !slices.ContainsFunc(e.owner.Namespaces(), has):
		err = c.permissionDenied(need, e.owner.Namespaces()[0])
	case !mounts:
		err = api.NewError(api.CodeForbidden, "you are authenticated as "+c.grant.name(),
			"a host_volume rule of your policies forbids this access to volume %s", c.id())
	default:
		return c.checkVolumeUsers(e.owner.Name, e.owner.Namespaces()...)
	}
	c.audit(c.r.URL.Path, err)
	return err
}

// checkUnused returns an error that names an allocation which uses the volume.
func (c *call) checkUnused(snap *state.Snapshot, key, nodeID, alternative string) error {
	if users := snap.VolumeUsersOn(key, nodeID); len(users) > 0 {
		a := users[0]
		stop := "drover job stop "
		if a.Namespace != api.DefaultNamespace {
			stop += "--namespace " + a.Namespace + " "
		}
		switch {
		case !c.canSeeAlloc(a):
			return api.NewError(api.CodeConflict, "stop its job first"+alternative, "an allocation is using volume %s",
				c.id())
		case a.TerminalDesired():
			return api.NewError(api.CodeConflict, "try again when it has stopped",
				"allocation %s (%.8s) is still stopping and uses volume %s", a.Name, a.ID, c.id())
		}
		return api.NewError(api.CodeConflict, "stop it first with `"+stop+wording.ShellQuote(a.JobID)+"`"+alternative,
			"allocation %s (%.8s) is using volume %s", a.Name, a.ID, c.id())
	}
	return nil
}

// auditVolume records an operation on a volume's data, which is not in the Raft log.
func (c *call) auditVolume(key, snapshot string, err error) {
	object := c.s.b.State.Snapshot().AuditName("volume " + key)
	if snapshot != "" {
		object += fmt.Sprintf(" snapshot %.200s", snapshot)
	}
	c.audit(object, err)
}
