package state

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/state/feature"
)

// PutCSIVolume adds a CSI volume, or updates the one with the same key. Fields that the cluster sets are ignored.
type PutCSIVolume struct {
	RequestID string
	Volume    *Volume // for an update, CSI.ID must be that of the stored volume
	Time      int64
}

func (c PutCSIVolume) info() commandInfo {
	s := commandInfo{kind: "PutCSIVolume", level: feature.CSI, at: c.Time, request: c.RequestID}
	if c.Volume != nil {
		s.object = "volume " + c.Volume.Name
	}
	return s
}

func (c PutCSIVolume) validate() error {
	if c.Volume == nil || c.Volume.CSI == nil {
		return fmt.Errorf("write volume: volume is missing: %w", ErrInvalid)
	}
	if err := c.Volume.ValidateCSI(); err != nil {
		return fmt.Errorf("write volume %q: %w: %w", truncate(c.Volume.Name, maxNameBytes), err, ErrInvalid)
	}
	return nil
}

func (c PutCSIVolume) apply(t *tx) (any, error) {
	if c.Volume == nil || c.Volume.CSI == nil || checkKey(c.Volume.Name) != nil || c.Volume.CSI.ID == "" {
		return nil, fmt.Errorf("write volume: name or plugin is missing: %w", ErrInvalid)
	}
	in, spec := c.Volume, c.Volume.CSI
	v := &Volume{
		Name: in.Name, Namespace: in.Namespace, AccessModes: in.AccessModes, CapacityMinMB: in.CapacityMinMB,
		CapacityMaxMB: in.CapacityMaxMB,
		CSI: &CSIVolume{
			PluginID: spec.PluginID, ID: spec.ID, Name: cmp.Or(spec.Name, in.Name), ExternalID: spec.ExternalID,
			Registered: spec.Registered, FSType: spec.FSType, Parameters: spec.Parameters, Context: spec.Context,
			SnapshotID: spec.SnapshotID, CloneID: spec.CloneID, Required: spec.Required, Preferred: spec.Preferred,
			Sealed: spec.Sealed, DataKey: spec.DataKey, HasMountFlags: spec.HasMountFlags,
		},
	}
	if t.next.Level() >= feature.CSIRecovery {
		v.GID = in.GID
	}
	t.forgetUnusedLoss(v.Namespace, v.Name)
	err := t.scopeVolume(v)
	switch old := t.next.Volume(v.Key()); {
	case err != nil:
	case old == nil:
		err = t.addCSIVolume(v)
	case old.Namespace != v.Namespace:
		err = fmt.Errorf("the volume belongs to namespace %q: %w", old.Namespace, ErrConflict)
	case old.CSI == nil:
		err = fmt.Errorf("a volume of type %s has this name; choose another name, or delete it with `drover volume "+
			"delete`: %w", old.Type(), ErrConflict)
	case old.CSI.ID != spec.ID:
		err = ErrOvertaken
	case old.CSI.Deleting:
		err = fmt.Errorf("the volume is being deleted; wait for that to finish: %w", ErrConflict)
	case old.CSI.Step == CSIStepFailed:
		tableOf[Volume](t.next).remove(t, old.Key())
		err = t.addCSIVolume(v)
	default:
		err = t.updateCSIVolume(old, v)
	}
	if err != nil {
		return nil, fmt.Errorf("volume %q: %w", in.Name, err)
	}
	return Done{Index: t.index}, nil
}

func (t *tx) addCSIVolume(v *Volume) error {
	c := v.CSI
	plugin := t.next.CSIPlugins()[c.PluginID]
	if plugin == nil {
		return fmt.Errorf("no job declares the plugin %q; run its jobs first, and see `drover plugin status`: %w",
			c.PluginID, ErrConflict)
	}
	if err := t.checkRemoteKey(v.Key()); err != nil {
		return err
	}
	if err := t.next.checkNoImage(v.Key()); err != nil && !c.Registered {
		return err
	}
	c.PluginNamespace = plugin.Namespace
	if c.Registered {
		c.Step, c.Topologies, v.Capacity = CSIStepValidate, c.Required, v.CapacityMinMB<<20
	} else {
		c.Step, c.StorageName = CSIStepCreate, CSIStorageName(v.Namespace, c.Name)
		c.ExternalID, c.Context = "", nil
	}
	if t.next.Level() >= feature.CSIRecovery {
		c.SourceTopologies, c.CreatedOn = t.next.sourceLocation(c)
	}
	if err := errs.First(t.next.checkSoleOwner(v), t.next.checkVolumeQuota(v)); err != nil {
		return err
	}
	t.ensureNamespace(v.Namespace)
	t.claimVolume(v.Key(), v.Namespace)
	t.putVolume(v)
	return nil
}

// checkSoleOwner returns an error if another row refers to the same storage as v. The claims of each row would ignore
// those of the other.
func (s *Snapshot) checkSoleOwner(v *Volume) error {
	for other := range s.Volumes() {
		a, b := v.CSI, other.CSI
		if b == nil || b.PluginID != a.PluginID || b.Step == CSIStepFailed || other.Key() == v.Key() {
			continue
		}
		name := fmt.Sprintf("volume %q", other.Name)
		if other.Namespace != v.Namespace {
			name = "a volume of another namespace"
		}
		switch {
		case a.ExternalID != "" && a.ExternalID == b.ExternalID:
			return fmt.Errorf("%s already has the external ID %q; use that volume, which `drover volume share` "+
				"makes available to other namespaces: %w", name, a.ExternalID, ErrConflict)
		case a.StorageName != "" && a.StorageName == b.StorageName:
			return fmt.Errorf("%s already has the name %q in the storage system; change name in the volume's "+
				"file: %w", name, a.StorageName, ErrConflict)
		}
	}
	return nil
}

// immutableChange returns the first setting in which an update differs from the stored volume and must not, or "".
func (v *CSIVolume) immutableChange(to *CSIVolume) string {
	switch {
	case to.PluginID != v.PluginID:
		return "plugin_id"
	case to.Registered && to.ExternalID != v.ExternalID:
		return "external_id"
	case to.Registered: // a file for a volume that was created need not repeat the rest
		return ""
	case !maps.Equal(to.Parameters, v.Parameters):
		return "parameters"
	case to.SnapshotID != v.SnapshotID || to.CloneID != v.CloneID:
		return "snapshot_id or clone_id"
	case !sameJSON(to.Required, v.Required):
		return "topology_request"
	}
	return ""
}

func (t *tx) updateCSIVolume(old, in *Volume) error {
	v, spec := old.cloneCSI(), in.CSI
	c := v.CSI
	if field := c.immutableChange(spec); field != "" {
		return fmt.Errorf("the volume already exists, and its %s cannot be changed; choose another ID, or delete or "+
			"deregister it first: %w", field, ErrConflict)
	}
	for _, claim := range c.Claims {
		if !slices.Contains(in.AccessModes, claim.AccessMode) || spec.FSType != c.FSType {
			return fmt.Errorf("the volume is attached to node %s as %s; stop its jobs before you remove that "+
				"capability or change fs_type: %w", claim.NodeName, claim.AccessMode, ErrConflict)
		}
	}
	v.AccessModes, v.GID = in.AccessModes, in.GID
	c.Name, c.FSType = spec.Name, spec.FSType
	c.HasMountFlags = spec.HasMountFlags
	c.Sealed, c.DataKey = spec.Sealed, spec.DataKey
	if spec.Registered && c.Registered {
		c.Context, c.Parameters = spec.Context, spec.Parameters
		c.Required, c.Topologies = spec.Required, spec.Required
	}
	if err := t.resizeCSIVolume(v, in); err != nil {
		return err
	}
	if c.Step == "" || !sameJSON(v, old) { // otherwise the same call is still failing
		v.Problem = ""
	}
	if !sameJSON(v, old) {
		t.putVolume(v)
	}
	return nil
}

// resizeCSIVolume applies the capacity requests of in to v, which is a copy of the stored row.
func (t *tx) resizeCSIVolume(v, in *Volume) error {
	switch {
	case in.RequestedMB() == 0 || in.CapacityMinMB == v.CapacityMinMB && in.CapacityMaxMB == v.CapacityMaxMB:
		return nil
	case !v.CSI.Usable():
		return fmt.Errorf("the capacity cannot be changed before the volume is ready: %w", ErrConflict)
	case in.CapacityMaxMB != 0 && in.CapacityMaxMB<<20 < v.Capacity:
		return fmt.Errorf("capacity_max is less than the volume's %d MiB, and a volume cannot shrink: %w",
			v.Capacity>>20, ErrConflict)
	}
	charged := v.QuotaMB()
	v.CapacityMinMB, v.CapacityMaxMB = max(in.CapacityMinMB, min(v.CapacityMinMB, v.Capacity>>20)), in.CapacityMaxMB
	v.CSI.Step = ""
	if v.CapacityMinMB<<20 > v.Capacity {
		v.CSI.Step = CSIStepExpand
	}
	if growth := v.QuotaMB() - charged; growth > 0 {
		return t.next.checkVolumeQuota(&Volume{Namespace: v.Namespace, CapacityMinMB: int64(growth)})
	}
	return nil
}

// cloneCSI returns a copy of a CSI volume whose claims may be modified.
func (v *Volume) cloneCSI() *Volume {
	out, c := *v, *v.CSI
	c.Claims, c.Abandoned = slices.Clone(c.Claims), slices.Clone(c.Abandoned)
	out.CSI = &c
	return &out
}

// csiVolume returns a mutable copy of a CSI volume, or nil.
func (t *tx) csiVolume(key string) *Volume {
	if v := t.next.Volume(key); v != nil && v.CSI != nil {
		return v.cloneCSI()
	}
	return nil
}

func (t *tx) removeCSIVolume(v *Volume) {
	v.Deleted = true
	t.putVolume(v)
}

// DeleteCSIVolume deletes an unused CSI volume and its data, or only deregisters it.
type DeleteCSIVolume struct {
	RequestID  string
	Key        string
	ID         string // CSIVolume.ID
	Deregister bool   `json:",omitempty"` // keep the volume in the storage system
	Force      bool   `json:",omitempty"` // deregister it although it has not been detached from all nodes
	Sealed     []byte `json:",omitempty"` // replaces the volume's secrets
	DataKey    string `json:",omitempty"`
	Time       int64
}

func (c DeleteCSIVolume) info() commandInfo {
	return commandInfo{kind: "DeleteCSIVolume", level: feature.CSI, at: c.Time, request: c.RequestID,
		object: "volume " + c.Key}
}

func (c DeleteCSIVolume) apply(t *tx) (any, error) {
	fail := func(err error) error {
		return fmt.Errorf("remove volume %q: %w", truncate(volumeName(c.Key), maxNameBytes), err)
	}
	v := t.csiVolume(c.Key)
	if v == nil || v.CSI.ID != c.ID {
		return nil, fail(ErrNotFound)
	}
	if users := t.next.VolumeUsers(v); len(users) > 0 {
		a := users[0]
		if n := t.next.Node(a.NodeID); n.Status != NodeStatusReady {
			return nil, fail(fmt.Errorf("%w may still be running on node %s, which is %s; %s: %w",
				mentionAlloc(a, "", ""), n.Name, n.Status, v.csiReleaseAdvice(n), ErrConflict))
		}
		return nil, fail(t.checkIdle([]*Alloc{a}))
	}
	attached := slices.IndexFunc(v.CSI.Claims, func(c CSIClaim) bool { return c.State != CSIClaimFenced })
	switch {
	case c.Deregister && !c.Force && attached >= 0:
		return nil, fail(fmt.Errorf("the volume is still being detached from node %s; try again, or use --force to "+
			"leave it attached: %w", v.CSI.Claims[attached].NodeName, ErrConflict))
	case c.Deregister || v.CSI.Step == CSIStepFailed:
		t.removeCSIVolume(v)
		return Done{Index: t.index}, nil
	case v.CSI.Step == CSIStepExpand:
		v.CSI.Step = ""
	}
	if len(c.Sealed) > 0 {
		v.CSI.Sealed, v.CSI.DataKey = c.Sealed, c.DataKey
	}
	v.CSI.Deleting, v.Problem = true, ""
	t.putVolume(v)
	return Done{Index: t.index}, nil
}

// Results of FinishCSIStep that are not steps of a volume.
const (
	CSIStepDelete = "delete" // see CSIVolume.Deleting
	CSIStepAttach = "attach" // a controller has appeared that must attach the volume, see CSIVolume.Attaches
)

// FinishCSIStep records the outcome of a controller call for a volume. It is ignored if the call is no longer due.
type FinishCSIStep struct {
	Term uint64
	Key  string
	ID   string // CSIVolume.ID
	Step string // a CSIStep constant

	Problem string `json:",omitempty"` // the call failed
	Final   bool   `json:",omitempty"` // and is not repeated

	ExternalID    string            `json:",omitempty"`
	Capacity      int64             `json:",omitempty"` // bytes
	Context       map[string]string `json:",omitempty"`
	Topologies    []CSITopology     `json:",omitempty"`
	Attaches      bool              `json:",omitempty"`
	NodeExpansion bool              `json:",omitempty"`
	Time          int64

	CreatedOn string `json:",omitempty"` // from level 5 on
}

func (c FinishCSIStep) info() commandInfo {
	s := commandInfo{kind: "FinishCSIStep", level: feature.CSI, at: c.Time, leader: true, term: c.Term}
	if c.CreatedOn != "" {
		s.level = feature.CSIRecovery
	}
	return s
}

func (c FinishCSIStep) apply(t *tx) (any, error) {
	v := t.csiVolume(c.Key)
	if v == nil || v.CSI.ID != c.ID {
		return Done{Index: t.index}, nil
	}
	due := v.CSI.Step
	if due == "" && v.CSI.Deleting {
		due = CSIStepDelete
	}
	switch {
	case c.Step == CSIStepAttach:
		v.CSI.startAttaching()
		t.putVolume(v)
	case c.Step != due:
	case c.Problem != "":
		t.failCSIStep(v, c.Problem, c.Final)
	case c.Step == CSIStepDelete:
		t.removeCSIVolume(v)
	default:
		c.complete(t, v)
	}
	return Done{Index: t.index}, nil
}

// startAttaching records that the controller must attach the volume, also to the nodes that have already claimed it.
func (v *CSIVolume) startAttaching() {
	for i := range v.Claims {
		if c := &v.Claims[i]; c.State == CSIClaimAttached && !v.Attaches {
			c.State = CSIClaimAttaching
		}
	}
	v.Attaches = true
}

func (c FinishCSIStep) complete(t *tx, v *Volume) {
	csi := v.CSI
	switch c.Step {
	case CSIStepCreate:
		csi.ExternalID = c.ExternalID
		if err := t.next.checkSoleOwner(v); err != nil {
			csi.ExternalID = ""
			t.failCSIStep(v, "the plugin returned a volume that is already registered; change name in the volume's "+
				"file", true)
			return
		}
		csi.Context, csi.Topologies, csi.Attaches = c.Context, c.Topologies, c.Attaches
		csi.CreatedOn = c.CreatedOn
		v.Capacity = cmp.Or(c.Capacity, v.CapacityMinMB<<20)
	case CSIStepValidate:
		csi.Attaches = c.Attaches
	case CSIStepExpand:
		v.Capacity, csi.NodeExpansion = max(v.Capacity, c.Capacity), csi.NodeExpansion || c.NodeExpansion
	}
	if c.Step != CSIStepExpand || v.Capacity >= v.CapacityMinMB<<20 { // otherwise more was requested meanwhile
		csi.Step = ""
	}
	v.Problem = ""
	t.putVolume(v)
}

func (t *tx) failCSIStep(v *Volume, problem string, final bool) {
	v.Problem = truncate(problem, maxTextBytes)
	switch c := v.CSI; {
	case !final:
	case c.Step == "":
		c.Deleting = false
	case c.Step == CSIStepExpand:
		c.Step = ""
		v.CapacityMinMB, v.CapacityMaxMB = v.Capacity>>20, 0
	case c.Deleting:
		t.removeCSIVolume(v)
		return
	default:
		c.Step = CSIStepFailed
	}
	t.putVolume(v)
}

// NoteCSISnapshot records that a snapshot of a volume was taken or deleted.
type NoteCSISnapshot struct {
	Key        string
	ID         string // CSIVolume.ID
	SnapshotID string
	Deleted    bool `json:",omitempty"`
	Time       int64
}

func (c NoteCSISnapshot) info() commandInfo {
	return commandInfo{kind: "NoteCSISnapshot", level: feature.CSI, at: c.Time}
}

func (c NoteCSISnapshot) apply(t *tx) (any, error) {
	if v := t.csiVolume(c.Key); v != nil && v.CSI.ID == c.ID && len(c.SnapshotID) <= maxCSIIDBytes {
		v.CSI.Snapshots = without(v.CSI.Snapshots, c.SnapshotID)
		if !c.Deleted {
			v.CSI.Snapshots = lastOf(append(v.CSI.Snapshots, c.SnapshotID), maxCSISnapshots)
		}
		t.putVolume(v)
	}
	return Done{Index: t.index}, nil
}
