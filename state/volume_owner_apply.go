package state

import (
	"cmp"
	"fmt"
	"slices"
)

// ClaimVolumes gives a namespace the volumes with these bare names, as far as they are still unowned.
type ClaimVolumes struct {
	Namespace string
	Names     []string
	Time      int64
}

func (c ClaimVolumes) info() commandInfo {
	return commandInfo{kind: "ClaimVolumes", level: ownersLevel, at: c.Time, object: "volumes of namespace " +
		c.Namespace}
}

func (c ClaimVolumes) apply(t *tx) (any, error) {
	invalid := func(name string) bool { return checkWideName(name, notInTask) != nil }
	if checkName(c.Namespace) != nil || slices.ContainsFunc(c.Names, invalid) {
		return nil, fmt.Errorf("claim volumes: a name is not valid: %w", ErrInvalid)
	}
	if err := t.next.checkNotDeleted(c.Namespace); err != nil {
		return nil, err
	}
	t.wantNamespace(c.Namespace)
	for _, name := range c.Names {
		if t.next.Unowned(c.Namespace, name) {
			t.transfer(*t.next.VolumeOwner(name), c.Namespace)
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
	return commandInfo{kind: "ShareVolume", level: ownersLevel, at: c.Time, request: c.RequestID,
		object: "volume " + c.Key}
}

func (c ShareVolume) apply(t *tx) (any, error) {
	fail := func(err error) error {
		return fmt.Errorf("change who shares volume %q: %w", truncate(volumeName(c.Key), maxNameBytes), err)
	}
	if !t.next.VolumeExists(c.Key) {
		return nil, fail(ErrNotFound)
	}
	o := *t.next.VolumeOwner(c.Key)
	o.Namespace = cmp.Or(o.Namespace, NamespaceDefault)
	check := t.mayJoin
	if c.Revoke {
		check = t.mayLeave
	}
	for _, namespace := range c.Namespaces {
		if namespace == o.Namespace {
			return nil, fail(fmt.Errorf("namespace %q owns it: %w", namespace, ErrInvalid))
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
	t.announce(o.Key)
	return Done{Index: t.index}, nil
}

// AssignVolume gives a volume with a bare key to another namespace.
type AssignVolume struct {
	RequestID string
	Key       string
	Namespace string
	Time      int64
}

func (c AssignVolume) info() commandInfo {
	return commandInfo{kind: "AssignVolume", level: ownersLevel, at: c.Time, request: c.RequestID,
		object: "volume " + c.Key}
}

func (c AssignVolume) apply(t *tx) (any, error) {
	o := *t.next.VolumeOwner(c.Key)
	var err error
	switch before := o.Namespaces()[0]; {
	case !t.next.VolumeExists(c.Key):
		err = ErrNotFound
	case before == c.Namespace:
	case o.Key != o.Name:
		err = fmt.Errorf("it was created in namespace %q and stays there; use `drover volume share`: %w", before,
			ErrConflict)
	default:
		err = cmp.Or(t.mayJoin(&o, c.Namespace), t.mayLeave(&o, before), t.mayAfford(o.Key, c.Namespace))
	}
	if err != nil {
		return nil, fmt.Errorf("assign volume %q: %w", truncate(o.Name, maxNameBytes), err)
	}
	t.transfer(o, c.Namespace)
	return Done{Index: t.index}, nil
}

// mayJoin refuses to give a volume to a namespace in which its name already means other data.
func (t *tx) mayJoin(o *VolumeOwner, namespace string) error {
	if t.next.Namespace(namespace) == nil {
		return fmt.Errorf("there is no namespace %q: %w", truncate(namespace, maxNameBytes), ErrNotFound)
	}
	key := t.next.VolumeKey(namespace, o.Name, true)
	if key != o.Key && (t.next.VolumeExists(key) || t.next.userIn(namespace, key) != nil) {
		return fmt.Errorf("namespace %q has another volume of this name; stop its jobs and delete it first: %w",
			namespace, ErrConflict)
	}
	return nil
}

// mayAfford refuses to give a created volume to a namespace whose quota has no capacity left for it.
func (t *tx) mayAfford(key, namespace string) error {
	old := t.next.Volume(key)
	if old == nil {
		return nil
	}
	v := *old
	v.Namespace = namespace
	return t.next.checkVolumeQuota(&v)
}

// mayLeave refuses to take a volume away from running allocations.
func (t *tx) mayLeave(o *VolumeOwner, namespace string) error {
	if a := t.next.userIn(namespace, o.Key); a != nil {
		return fmt.Errorf("%w of namespace %q uses it; stop it first: %w",
			&jobMention{[]string{namespace}, "allocation " + a.Name, "an allocation"}, namespace, ErrConflict)
	}
	return nil
}

func (t *tx) transfer(o VolumeOwner, namespace string) {
	t.dropEmptyClaim(namespace, &o)
	o.Namespace = namespace
	o.SharedWith = without(o.SharedWith, namespace)
	t.putOwner(&o)
	if old := t.next.Volume(o.Key); old != nil && old.Namespace != namespace {
		v := *old
		v.Namespace = namespace
		t.putVolume(&v)
	}
	t.announce(o.Key)
}

// dropEmptyClaim removes a namespace from the other row of a name, so that the name means one volume to it.
func (t *tx) dropEmptyClaim(namespace string, kept *VolumeOwner) {
	if key := t.next.VolumeKey(namespace, kept.Name, true); key != kept.Key {
		t.withdraw(t.next.VolumeOwner(key), namespace)
	}
}

// withdraw removes a namespace from a row. The next one that shares the volume becomes its owner.
func (t *tx) withdraw(old *VolumeOwner, namespace string) {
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

// announce marks the nodes that have a volume as changed, so that the jobs that wait for it are evaluated again.
func (t *tx) announce(key string) {
	named := t.next.VolumeOwner(key).Nodes
	for _, old := range slices.Collect(t.next.Nodes()) {
		if _, offers := old.HostVolumes[key]; offers || slices.Contains(named, old.ID) {
			n := *old
			t.putNode(&n)
		}
	}
}

// own records that a namespace owns a key that has no owner yet.
func (t *tx) own(key, namespace string) {
	if o := *t.next.VolumeOwner(key); o.CreateIndex == 0 || o.Namespace == "" {
		o.Namespace = namespace
		t.putOwner(&o)
	}
}

// ownDefaultVolumes records the bare keys that a job of the default namespace uses, so that no other can claim them.
func (t *tx) ownDefaultVolumes(j *Job) {
	if t.next.meta.Level < ownersLevel || j.Namespace != NamespaceDefault {
		return
	}
	for _, use := range j.VolumeUses() {
		if !use.Dynamic && checkWideName(use.Name, notInTask) == nil &&
			t.next.VolumeKey(j.Namespace, use.Name, use.Named) == use.Name {
			t.own(use.Name, j.Namespace)
		}
	}
}

// releaseKey forgets the ownership of a volume that is gone, unless a job still refers to it.
func (t *tx) releaseKey(key string) {
	o := t.next.VolumeOwner(key)
	if t.next.meta.Level < ownersLevel || t.next.VolumeExists(key) {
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

// noteNamedVolumes records which volumes containers have created on a node.
func (t *tx) noteNamedVolumes(n *Node, keys []string) {
	if t.next.meta.Level < ownersLevel || n.Level < ownersLevel {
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
			t.wantNamespace(o.Namespace) // a node that was removed has returned with the data of a deleted namespace
		}
		o.Nodes = sortedSet(append(slices.Clone(o.Nodes), n.ID))
		t.putOwner(&o)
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
	return checkWideName(name, notInTask) == nil && (key == name || checkName(namespace) == nil)
}

// patternOwners are the namespaces whose interpolated volume names from before level 4 match a name.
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

// releaseVolumes takes a namespace that is being deleted out of all ownerships, so that a new one of the same name
// inherits nothing. It refuses while the namespace owns data.
func (t *tx) releaseVolumes(namespace string) error {
	rows := slices.Collect(tableOf[VolumeOwner](t.next).all())
	for _, o := range rows {
		if o.Namespace == namespace && o.Key != "" && t.next.VolumeExists(o.Key) {
			return fmt.Errorf("volume %q belongs to it; delete the volume first: %w",
				o.Name, ErrConflict)
		}
	}
	for _, o := range rows {
		t.withdraw(o, namespace)
	}
	return nil
}

// without is a copy of a list without some of its elements; nil if none is left.
func without(list []string, gone ...string) (out []string) {
	for _, s := range list {
		if !slices.Contains(gone, s) {
			out = append(out, s)
		}
	}
	return out
}
