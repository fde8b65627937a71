package state

import (
	"cmp"
	"iter"
	"path"
	"slices"
	"strings"

	"github.com/drover-io/drover/state/feature"
)

// VolumeOwner records which namespaces may use a volume of any kind: a created one, a host_volume of agents, or one
// that containers create by name. From level 4 on.
//
// Jobs refer to a volume by name; the cluster and the nodes identify it by a key. The key is "namespace/name", or the
// bare name for a host_volume, a volume from before level 4, and a volume of the default namespace. A bare key that has
// no owner is available to the default namespace only. A slash in a name is a backslash in its key.
type VolumeOwner struct {
	Name       string
	Key        string   `json:",omitempty"` // "" if Name is a pattern: an interpolated name from before level 4
	Namespace  string   `json:",omitempty"` // "" for data that a node has reported and no job is known to have written
	SharedWith []string `json:",omitempty"` // other namespaces, whose jobs use it by the same name
	Nodes      []string `json:",omitempty"` // IDs of the nodes on which containers have created it

	CreateIndex uint64
	ModifyIndex uint64

	// DataLost is set from the deletion of an unavailable volume until its data is restored; from level 5 on.
	DataLost bool `json:",omitempty"`
	// FoundImage is the ID of another cluster's image of this name, until a user adopts or declines it. ImageDeclined
	// is set in the latter case. From level 5 on.
	FoundImage    string `json:",omitempty"`
	ImageDeclined bool   `json:",omitempty"`
	// NoBackup is Volume.NoBackup for a named volume; from level 5 on.
	NoBackup bool `json:",omitempty"`
	// Unlisted are the directories that nodes have of a directory volume that a restored state lacks, for example
	// because it was still a named volume. From level 5 on.
	Unlisted []DirectoryCopy `json:",omitempty"`
	// Pending is set while the volume may not match the restored volumes of its allocation. From level 6 on.
	Pending PendingRestore `json:",omitzero"`
}

func volumeOwnerTable() tableSpec[VolumeOwner] {
	return tableSpec[VolumeOwner]{
		name: "volume-owners", key: (*VolumeOwner).rowKey,
		backup:   backupPlain,
		indexes:  func(o *VolumeOwner) (*uint64, *uint64) { return &o.CreateIndex, &o.ModifyIndex },
		commands: []commandKind{command[ClaimVolumes](), command[ShareVolume](), command[AssignVolume]()},
	}
}

// rowKey groups the rows by name, and all patterns under the empty name.
func (o *VolumeOwner) rowKey() string {
	if o.Key == "" {
		return rowKey("", o.Name)
	}
	return rowKey(o.Name, o.Key)
}

// Namespaces returns the owner, followed by the namespaces that the volume is shared with.
func (o *VolumeOwner) Namespaces() []string {
	return append([]string{cmp.Or(o.Namespace, NamespaceDefault)}, o.SharedWith...)
}

// grants reports whether the row explicitly gives the volume to a namespace.
func (o *VolumeOwner) grants(namespace string) bool {
	return o.Namespace == namespace || slices.Contains(o.SharedWith, namespace)
}

// keySlash stands for a slash of the name in a key. Without it, the volume "shop/uploads" would have the key of the
// volume "uploads" of the namespace "shop". No valid name contains it.
const keySlash = `\`

// BareVolumeKey returns the key without a namespace for a volume name.
func BareVolumeKey(name string) string { return strings.ReplaceAll(name, "/", keySlash) }

func scopedVolumeKey(namespace, name string) string { return namespace + "/" + BareVolumeKey(name) }

// SplitVolumeKey returns the namespace and the volume name of a key. namespace is "" for a bare key.
func SplitVolumeKey(key string) (namespace, name string) {
	namespace, name, both := strings.Cut(key, "/")
	if !both {
		namespace, name = "", key
	}
	return namespace, strings.ReplaceAll(name, keySlash, "/")
}

// Bare reports whether the volume's key has no namespace.
func (o *VolumeOwner) Bare() bool { return o.Key == BareVolumeKey(o.Name) }

// HostVolumesByKey converts the host volumes of an agent's configuration to the form of Node.HostVolumes.
func HostVolumesByKey(byName map[string]HostVolume) (byKey map[string]HostVolume) {
	for name, v := range byName {
		if byKey == nil {
			byKey = map[string]HostVolume{}
		}
		byKey[BareVolumeKey(name)] = v
	}
	return byKey
}

func volumeName(key string) string {
	_, name := SplitVolumeKey(key)
	return name
}

// VolumeOwner returns the ownership of the volume with the given key. Without a stored row, it is derived from the key.
func (s *Snapshot) VolumeOwner(key string) *VolumeOwner {
	namespace, name := SplitVolumeKey(key)
	if o := tableOf[VolumeOwner](s).get(rowKey(name, key)); o != nil {
		return o
	}
	return &VolumeOwner{Name: name, Key: key, Namespace: namespace}
}

// VolumeOwners yields the recorded ownerships in order of the volumes' names.
func (s *Snapshot) VolumeOwners() iter.Seq[*VolumeOwner] {
	return func(yield func(*VolumeOwner) bool) {
		for o := range tableOf[VolumeOwner](s).all() {
			if o.Key != "" && !yield(o) {
				return
			}
		}
	}
}

func (s *Snapshot) volumePatterns() iter.Seq[*VolumeOwner] {
	return tableOf[VolumeOwner](s).prefixed(rowKey("", ""))
}

func matchesPattern(pattern, name string) bool {
	ok, _ := path.Match(pattern, name) // a malformed pattern matches nothing
	return ok
}

// VolumeScope is what a node needs to map the volume names of one namespace to keys.
type VolumeScope struct {
	Keys map[string]string `json:",omitempty"` // by name
	// Patterns of Docker volume names from before level 4: those that the namespace uses, and those of others.
	Own     []string `json:",omitempty"`
	Foreign []string `json:",omitempty"`
	// Types has the type of each volume that a node must mount before a task can use it, by key.
	Types map[string]string `json:",omitempty"`
	// NewDirs has the directory of each volume with VolumeRequest.Create that is being created, by key.
	NewDirs map[string]string `json:",omitempty"`
}

// Type returns the type of a volume that a node must mount before a task can use it, or "" for a plain directory.
func (v *VolumeScope) Type(key string) string {
	if v == nil {
		return ""
	}
	return v.Types[key]
}

// Key returns the key of the volume that a name resolves to in the namespace. named is set for a Docker volume. A nil
// scope belongs to an allocation from before level 4, for which the name is the key.
func (v *VolumeScope) Key(namespace, name string, named bool) string {
	if v == nil {
		return name
	}
	if key, known := v.Keys[name]; known {
		return key
	}
	matches := func(pattern string) bool { return named && matchesPattern(pattern, name) }
	if slices.ContainsFunc(v.Own, matches) ||
		namespace == NamespaceDefault && !slices.ContainsFunc(v.Foreign, matches) {
		return BareVolumeKey(name)
	}
	return scopedVolumeKey(namespace, name)
}

// scopeOf builds the scope of a namespace from the given rows.
func (s *Snapshot) scopeOf(namespace string, rows iter.Seq[*VolumeOwner]) *VolumeScope {
	v := &VolumeScope{Keys: map[string]string{}}
	for o := range s.volumePatterns() {
		if o.grants(namespace) {
			v.Own = append(v.Own, o.Name)
		} else if namespace == NamespaceDefault {
			v.Foreign = append(v.Foreign, o.Name)
		}
	}
	for o := range rows {
		_, known := v.Keys[o.Name]
		switch {
		case o.grants(namespace):
			v.Keys[o.Name] = o.Key
		case !known && o.Bare() && o.Namespace != "" && (namespace == NamespaceDefault || len(v.Own) > 0):
			v.Keys[o.Name] = scopedVolumeKey(namespace, o.Name)
		}
	}
	return v
}

// VolumeScope returns the scope for the allocations of a group, or nil below level 4.
func (s *Snapshot) VolumeScope(j *Job, g *TaskGroup) *VolumeScope {
	if s.meta.Level < feature.VolumeOwners {
		return nil
	}
	if !g.mayMountVolumes() {
		return &VolumeScope{}
	}
	scope := s.scopeOf(j.Namespace, s.VolumeOwners()) // all names: a template can change what a mount refers to
	for v := range s.Volumes() {
		if v.Type() == VolumeTypeCreated || scope.Key(j.Namespace, v.Name, false) != v.Key() {
			continue
		}
		if scope.Types == nil {
			scope.Types = map[string]string{}
		}
		scope.Types[v.Key()] = v.Type()
	}
	scope.NewDirs = s.newDirs(j, g)
	return scope
}

// VolumeKey returns the key of the volume that a name resolves to in a namespace. named is set for a Docker volume.
func (s *Snapshot) VolumeKey(namespace, name string, named bool) string {
	if s.meta.Level < feature.VolumeOwners {
		return name
	}
	return s.scopeOf(namespace, tableOf[VolumeOwner](s).prefixed(rowKey(name, ""))).Key(namespace, name, named)
}

// volumeKeyOf returns the key of the volume that an allocation mounts for a request.
func (s *Snapshot) volumeKeyOf(a *Alloc, r *VolumeRequest) string {
	return s.VolumeKey(a.Namespace, r.SourceOf(a.Index), r.Named())
}

// needsScope reports whether a request is safe only on a node that maps names to keys. An agent of level 3 takes every
// name as the key.
func (s *Snapshot) needsScope(namespace, key string, r *VolumeRequest) bool {
	if !r.Dynamic() {
		return key != volumeName(key)
	}
	for o := range tableOf[VolumeOwner](s).all() {
		foreign := o.Namespace != "" && !o.grants(namespace)
		if foreign && (o.Key == "" || o.Bare() && matchesPattern(r.pattern(), o.Name)) {
			return true
		}
	}
	return key != volumeName(key)
}

// OffersHostVolume reports whether an agent's configuration has a host_volume with this key.
func (s *Snapshot) OffersHostVolume(key string) bool { return s.nodeWithHostVolume(key) != nil }

// IsHostVolume reports whether a volume block with this key would mount a host_volume rather than a created volume.
func (s *Snapshot) IsHostVolume(key string) bool {
	v := s.Volume(key)
	return (v == nil || v.Deleted) && s.OffersHostVolume(key)
}

func (s *Snapshot) nodeWithHostVolume(key string) *Node {
	for n := range s.Nodes() {
		if host, offers := n.HostVolumes[key]; offers && !host.Made {
			return n
		}
	}
	return nil
}

// VolumeExists reports whether there is data under a key, or will be soon.
func (s *Snapshot) VolumeExists(key string) bool {
	return s.Volume(key) != nil || len(s.VolumeOwner(key).Nodes) > 0 || s.OffersHostVolume(key)
}

// VolumeUsersOn lists the allocations on some nodes that hold a volume.
func (s *Snapshot) VolumeUsersOn(key string, nodeIDs ...string) (users []*Alloc) {
	for _, id := range nodeIDs {
		for a := range s.AllocsByNode(id) {
			if _, uses := s.volumeUse(a, key); uses && s.mayRun(a) {
				users = append(users, a)
			}
		}
	}
	return users
}

// volumeUserIn returns an allocation of a namespace that uses a volume on any node, or nil.
func (s *Snapshot) volumeUserIn(namespace, key string) *Alloc {
	for k := range s.JobsOfAllocs() {
		if k.Namespace != namespace {
			continue
		}
		for a := range s.AllocsByJob(k.Namespace, k.ID) {
			if _, uses := s.volumeUse(a, key); uses && s.mayRun(a) {
				return a
			}
		}
	}
	return nil
}

// VolumeUse is a volume name that a job mounts.
type VolumeUse struct {
	Name     string // a pattern with * if Dynamic
	Named    bool   // a Docker volume
	Dynamic  bool   // only the node knows the name
	ReadOnly bool
}

// VolumeUses lists the volume names that the allocations of the job mount.
func (j *Job) VolumeUses() (uses []VolumeUse) {
	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		for _, r := range j.VolumeRequests(g) {
			for _, name := range r.Names(g.MaxCount()) {
				uses = append(uses, VolumeUse{Name: name, Named: r.Named(), Dynamic: r.Dynamic(), ReadOnly: r.ReadOnly})
			}
		}
	}
	return uses
}

// Unowned reports whether a job outside the default namespace could claim the volume with this bare name: it has no
// owner, and the namespace has no volume of that name.
func (s *Snapshot) Unowned(namespace, name string) bool {
	key, bare := s.VolumeKey(namespace, name, true), BareVolumeKey(name)
	if s.awaitsImage(key) || s.AwaitsRestore(key) {
		return false
	}
	return key != bare && s.VolumeOwner(bare).Namespace == "" && s.VolumeKey(NamespaceDefault, name, true) == bare &&
		!s.VolumeExists(key) && s.volumeUserIn(namespace, key) == nil && len(s.VolumeOwner(key).SharedWith) == 0
}
