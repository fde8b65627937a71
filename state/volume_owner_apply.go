package state

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/drover-io/drover/state/feature"
)

// ClaimVolumes assigns the volumes with the given bare names to a namespace, if they are still unowned.
type ClaimVolumes struct {
	Namespace string
	Names     []string
	Time      int64
}

func (c ClaimVolumes) info() commandInfo {
	return commandInfo{kind: "ClaimVolumes", level: feature.VolumeOwners, at: c.Time, object: "volumes of namespace " +
		c.Namespace}
}

func (c ClaimVolumes) apply(t *tx) (any, error) {
	invalid := func(name string) bool { return checkWideName(name, forbiddenInVolume) != nil }
	if checkName(c.Namespace) != nil || slices.ContainsFunc(c.Names, invalid) {
		return nil, fmt.Errorf("claim volumes: invalid namespace or volume name: %w", ErrInvalid)
	}
	if err := t.next.checkNotDeleted(c.Namespace); err != nil {
		return nil, err
	}
	t.ensureNamespace(c.Namespace)
	for _, name := range c.Names {
		if t.next.Unowned(c.Namespace, name) {
			t.transferVolume(*t.next.VolumeOwner(BareVolumeKey(name)), c.Namespace)
		}
	}
	return Done{Index: t.index}, nil
}

// ShareVolume lets the jobs of other namespaces use a volume by its name, or revokes that.
type ShareVolume struct {
	RequestID  string
	Key        string
	Namespaces []string
	Revoke     bool `json:",omitempty"`
	Time       int64
}

func (c ShareVolume) info() commandInfo {
	return commandInfo{kind: "ShareVolume", level: feature.VolumeOwners, at: c.Time, request: c.RequestID,
		object: "volume " + c.Key}
}

func (c ShareVolume) apply(t *tx) (any, error) {
	fail := func(err error) error {
		return fmt.Errorf("update the sharing of volume %q: %w", truncate(volumeName(c.Key), maxNameBytes), err)
	}
	if !t.next.VolumeExists(c.Key) {
		return nil, fail(ErrNotFound)
	}
	o := *t.next.VolumeOwner(c.Key)
	o.Namespace = cmp.Or(o.Namespace, NamespaceDefault)
	check := t.checkGrant
	if c.Revoke {
		check = t.checkRevoke
	}
	for _, namespace := range c.Namespaces {
		if namespace == o.Namespace {
			return nil, fail(fmt.Errorf("namespace %q owns the volume: %w", namespace, ErrInvalid))
		}
		if err := check(&o, namespace); err != nil {
			return nil, fail(err)
		}
	}
	o.SharedWith = without(o.SharedWith, c.Namespaces...)
	if !c.Revoke {
		o.SharedWith = sortedSet(append(o.SharedWith, c.Namespaces...))
		for _, namespace := range c.Namespaces {
			t.dropEmptyClaim(namespace, &o)
		}
	}
	t.putOwner(&o)
	t.touchVolumeNodes(o.Key)
	return Done{Index: t.index}, nil
}

// AssignVolume transfers a volume with a bare key to another namespace.
type AssignVolume struct {
	RequestID string
	Key       string
	Namespace string
	Time      int64
}

func (c AssignVolume) info() commandInfo {
	return commandInfo{kind: "AssignVolume", level: feature.VolumeOwners, at: c.Time, request: c.RequestID,
		object: "volume " + c.Key}
}

func (c AssignVolume) apply(t *tx) (any, error) {
	o := *t.next.VolumeOwner(c.Key)
	var err error
	switch before := o.Namespaces()[0]; {
	case !t.next.VolumeExists(c.Key):
		err = ErrNotFound
	case before == c.Namespace:
	case !o.Bare():
		err = fmt.Errorf("the volume was created in namespace %q and cannot be reassigned; use `drover volume "+
			"share`: %w", before,
			ErrConflict)
	default:
		err = cmp.Or(t.checkGrant(&o, c.Namespace), t.checkRevoke(&o, before), t.checkTransferQuota(o.Key, c.Namespace))
	}
	if err != nil {
		return nil, fmt.Errorf("assign volume %q: %w", truncate(o.Name, maxNameBytes), err)
	}
	t.transferVolume(o, c.Namespace)
	return Done{Index: t.index}, nil
}

// checkGrant returns an error if the namespace does not exist, or if the volume's name already resolves to other data
// in it.
func (t *tx) checkGrant(o *VolumeOwner, namespace string) error {
	if t.next.Namespace(namespace) == nil {
		return fmt.Errorf("namespace %q: %w", truncate(namespace, maxNameBytes), ErrNotFound)
	}
	key := t.next.VolumeKey(namespace, o.Name, true)
	if key != o.Key && (t.next.VolumeExists(key) || t.next.volumeUserIn(namespace, key) != nil) {
		return fmt.Errorf("namespace %q has another volume of this name; stop its jobs and delete it first: %w",
			namespace, ErrConflict)
	}
	return nil
}

// checkTransferQuota returns an error if a created volume would exceed the quota of its new namespace.
func (t *tx) checkTransferQuota(key, namespace string) error {
	old := t.next.Volume(key)
	if old == nil {
		return nil
	}
	v := *old
	v.Namespace = namespace
	return t.next.checkQuotaFits(&v)
}

// checkRevoke returns an error if allocations of the namespace are using the volume.
func (t *tx) checkRevoke(o *VolumeOwner, namespace string) error {
	if a := t.next.volumeUserIn(namespace, o.Key); a != nil {
		return fmt.Errorf("%w in namespace %q is using the volume; stop it first: %w",
			&jobMention{[]string{namespace}, "allocation " + a.Name, "an allocation"}, namespace, ErrConflict)
	}
	return nil
}

func (t *tx) transferVolume(o VolumeOwner, namespace string) {
	t.dropEmptyClaim(namespace, &o)
	o.Namespace = namespace
	o.SharedWith = without(o.SharedWith, namespace)
	t.putOwner(&o)
	if old := t.next.Volume(o.Key); old != nil && old.Namespace != namespace {
		v := *old
		v.Namespace = namespace
		t.putVolume(&v)
	}
	t.touchVolumeNodes(o.Key)
}

// dropEmptyClaim removes a namespace from the other row with the same name, so that the name resolves to one volume in
// that namespace.
func (t *tx) dropEmptyClaim(namespace string, target *VolumeOwner) {
	if key := t.next.VolumeKey(namespace, target.Name, true); key != target.Key {
		t.removeFromOwners(t.next.VolumeOwner(key), namespace)
	}
}

// removeFromOwners removes a namespace from a row. If it was the owner, the next namespace that shares the volume takes
// over.
func (t *tx) removeFromOwners(old *VolumeOwner, namespace string) {
	if !old.grants(namespace) {
		return
	}
	rest := without(old.Namespaces(), namespace)
	if len(rest) == 0 {
		t.removeOwner(old)
		return
	}
	o := *old
	o.Namespace, o.SharedWith = rest[0], without(rest[1:])
	t.putOwner(&o)
}

func (t *tx) putOwner(o *VolumeOwner) { tableOf[VolumeOwner](t.next).put(t, o) }

func (t *tx) removeOwner(o *VolumeOwner) {
	if table := tableOf[VolumeOwner](t.next); table.get(o.rowKey()) != nil {
		table.remove(t, o.rowKey())
	}
}

// touchVolumeNodes marks the nodes that have a volume as changed, so that the jobs that wait for it are evaluated
// again.
func (t *tx) touchVolumeNodes(key string) {
	named := t.next.VolumeOwner(key).Nodes
	for _, old := range slices.Collect(t.next.Nodes()) {
		if _, offers := old.HostVolumes[key]; offers || slices.Contains(named, old.ID) {
			n := *old
			t.putNode(&n)
		}
	}
}

// claimVolume records that a namespace owns a key that has no owner yet.
func (t *tx) claimVolume(key, namespace string) {
	if o := *t.next.VolumeOwner(key); o.CreateIndex == 0 || o.Namespace == "" {
		o.Namespace = namespace
		t.putOwner(&o)
	}
}

// claimDefaultVolumes records the bare keys that a job in the default namespace uses, so that no other namespace can
// claim them.
func (t *tx) claimDefaultVolumes(j *Job) {
	if t.next.meta.Level < feature.VolumeOwners || j.Namespace != NamespaceDefault {
		return
	}
	for _, use := range j.VolumeUses() {
		bare := BareVolumeKey(use.Name)
		if !use.Dynamic && checkWideName(use.Name, forbiddenInVolume) == nil &&
			t.next.VolumeKey(j.Namespace, use.Name, use.Named) == bare {
			t.claimVolume(bare, j.Namespace)
		}
	}
}

// releaseKey deletes the ownership of a deleted volume, unless a job still refers to it.
func (t *tx) releaseKey(key string) {
	o := t.next.VolumeOwner(key)
	awaited := o.DataLost || o.FoundImage != "" || t.next.AwaitsRestore(key)
	if t.next.meta.Level < feature.VolumeOwners || t.next.VolumeExists(key) || awaited {
		return
	}
	for _, namespace := range o.Namespaces() {
		for j := range t.next.JobsByPrefix(namespace, "") {
			if slices.ContainsFunc(j.VolumeUses(), func(u VolumeUse) bool { return u.Name == o.Name }) {
				return
			}
		}
	}
	t.removeOwner(o)
}

// recordNamedVolumes records which Docker volumes exist on a node.
func (t *tx) recordNamedVolumes(n *Node, keys []string) {
	if t.next.meta.Level < feature.VolumeOwners || n.Level < feature.VolumeOwners {
		return
	}
	keys = sortedSet(keys)
	for _, o := range slices.Collect(t.next.VolumeOwners()) {
		if _, reported := slices.BinarySearch(keys, o.Key); !reported {
			t.dropNamedVolume(o.Key, n.ID)
		}
	}
	for _, key := range keys {
		o := *t.next.VolumeOwner(key)
		if !validVolumeKey(key) || slices.Contains(o.Nodes, n.ID) {
			continue
		}
		if o.Namespace == "" {
			o.Namespace, o.SharedWith = t.next.patternOwners(key)
		} else {
			t.ensureNamespace(o.Namespace) // a removed node may rejoin with the data of a deleted namespace
		}
		o.Nodes = sortedSet(append(slices.Clone(o.Nodes), n.ID))
		t.putOwner(&o)
		t.noteSurvivor(key, n.ID)
	}
}

func (t *tx) dropNamedVolume(key, nodeID string) {
	if o := *t.next.VolumeOwner(key); slices.Contains(o.Nodes, nodeID) {
		o.Nodes = without(o.Nodes, nodeID)
		t.putOwner(&o)
		t.releaseKey(key)
	}
}

func validVolumeKey(key string) bool {
	namespace, name := SplitVolumeKey(key)
	return checkWideName(name, forbiddenInDirName) == nil && (key == name || checkName(namespace) == nil)
}

// patternOwners returns the namespaces whose interpolated volume names from before level 4 match a name.
func (s *Snapshot) patternOwners(name string) (owner string, others []string) {
	var all []string
	for o := range s.volumePatterns() {
		if matchesPattern(o.Name, name) {
			all = append(all, o.Namespaces()...)
		}
	}
	return firstOwner(all)
}

// firstOwner chooses the owner among namespaces with equal rights: the default one, or else the first by name.
func firstOwner(namespaces []string) (owner string, others []string) {
	if namespaces = sortedSet(namespaces); len(namespaces) == 0 {
		return "", nil
	}
	owner = namespaces[0]
	if slices.Contains(namespaces, NamespaceDefault) {
		owner = NamespaceDefault
	}
	return owner, without(namespaces, owner)
}

// releaseVolumes removes a namespace that is being deleted from all ownerships, so that a new one of the same name
// inherits nothing. It fails while the namespace owns data.
func (t *tx) releaseVolumes(namespace string) error {
	rows := slices.Collect(tableOf[VolumeOwner](t.next).all())
	for _, o := range rows {
		if o.Namespace == namespace && o.Key != "" && (t.next.VolumeExists(o.Key) || t.next.AwaitsRestore(o.Key)) {
			return fmt.Errorf("the namespace owns volume %q; delete the volume first: %w",
				o.Name, ErrConflict)
		}
	}
	for _, o := range rows {
		t.removeFromOwners(o, namespace)
	}
	return nil
}
