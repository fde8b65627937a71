package state

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state/feature"
	"github.com/drover-io/drover/state/internal/poolvolume"
)

// AwaitsData reports whether no job may use the volume with a key, because it would be empty by accident. The volume
// need not exist.
func (s *Snapshot) AwaitsData(key string) bool {
	return s.VolumeOwner(key).DataLost || s.awaitsImage(key) || s.AwaitsRestore(key) || s.awaitsFill(key)
}

// awaitsImage reports whether the volume with a key must not be created, because another cluster's image has its name.
func (s *Snapshot) awaitsImage(key string) bool {
	v := s.Volume(key)
	if v != nil && !v.Deleted {
		return v.Pool != nil && v.Pool.ImageFound
	}
	return s.VolumeOwner(key).FoundImage != "" && (v != nil || !s.VolumeExists(key))
}

// checkNoImage returns an error if a new, empty volume with a key would hide another cluster's image.
func (s *Snapshot) checkNoImage(key string) error {
	if !s.awaitsImage(key) {
		return nil
	}
	trouble := s.dataTrouble(key)
	return fmt.Errorf("%s; %s: %w", trouble.Text, trouble.Remedy, ErrConflict)
}

// dataTrouble explains VolumeOwner.DataLost, awaitsImage, Volume.Missing or Volume.Unfilled, or returns nil.
func (s *Snapshot) dataTrouble(key string) *VolumeTrouble {
	o, v := s.VolumeOwner(key), s.Volume(key)
	if v != nil && v.Missing {
		giveUp := " or, if it is permanently lost, run: " +
			wording.Command("volume delete --force", v.Namespace, v.Name)
		return &VolumeTrouble{fmt.Sprintf("the directory of volume %q is missing on node %s", v.Name,
			s.nodeName(v.NodeID)), "put it back" + cmp.Or(s.orRecover(v), giveUp)}
	}
	if s.awaitsFill(key) {
		return &VolumeTrouble{fmt.Sprintf("volume %q has not been filled yet", v.Name), "repeat the `drover apply` " +
			"that created it, or start empty: " + wording.Command("volume allow-empty", v.Namespace, v.Name)}
	}
	if !o.DataLost && !s.awaitsImage(key) {
		return nil
	}

	command := func(verb string) string { return wording.Command("volume "+verb, o.Namespace, o.Name) }
	text := fmt.Sprintf("the data of volume %q was lost", o.Name)
	remedy := "import a backup with `" + command("import") + " FILE`"
	switch restore := s.RestoreCommand(o.Namespaces()[0], o.Name); {
	case s.awaitsImage(key):
		text = fmt.Sprintf("a node has data of volume %q from an earlier installation", o.Name)
		remedy = "use that data with `" + command("adopt") + "`"
	case restore != "":
		remedy = "restore it with `" + restore + "`"
	case v == nil || v.Deleted:
		remedy = "run `" + command("create") + "` and " + remedy
	}
	return &VolumeTrouble{text, remedy + ", or start without the data: " + command("allow-empty")}
}

// interpolatedImageTrouble explains awaitsImage for a request whose name depends on the node, or returns nil.
func (s *Snapshot) interpolatedImageTrouble(n *Node, k JobKey, group string, index int,
	r *VolumeRequest) *VolumeTrouble {
	if !r.Dynamic() {
		return nil
	}

	if j := s.Job(k.Namespace, k.ID); j != nil && j.Group(group) != nil {
		for _, resolved := range j.volumeRequestsOn(j.Group(group), n) {
			if key := s.VolumeKey(k.Namespace, resolved.SourceOf(index), resolved.Named()); s.awaitsImage(key) {
				return s.dataTrouble(key)
			}
		}
	}
	return nil
}

// noteDataLoss makes the jobs of a volume that is being deleted wait, if it is deleted because its data is unavailable.
func (t *tx) noteDataLoss(v *Volume) {
	s := t.next
	if s.meta.Level < feature.VolumeRecovery || v == nil || v.NodeID == "" || v.Unfilled {
		return
	}

	lost := v.Missing || t.checkVolumeNode(v.NodeID) != nil
	if v.Pool != nil && v.Dir == "" {
		lost = v.Pool.Created && s.PrimaryFault(v) != ""
	}
	if lost {
		o := *s.VolumeOwner(v.Key())
		o.Namespace, o.DataLost = o.Namespaces()[0], true
		t.putOwner(&o)
	}
}

// lostOnLiveNode reports whether the primary of a pool volume is ready but has lost its disk, and no node has a copy.
// Its allocations then wait for it indefinitely.
func (s *Snapshot) lostOnLiveNode(v *Volume) bool {
	n, primary := s.Node(v.NodeID), v.Pool.Primary()
	if s.meta.Level < feature.VolumeRecovery || n == nil || n.Status != NodeStatusReady || primary == nil {
		return false
	}

	lost := primary.Status.Missing || primary.Status.DiskFailed
	hasCopy := func(m PoolMember) bool { return m.NodeID != v.NodeID && m.HasData() }
	return lost && v.Pool.Created && !slices.ContainsFunc(v.Pool.Members, hasCopy)
}

// checkNoNewerImage returns an error if a node would refuse to delete its image of a pool volume.
func (s *Snapshot) checkNoNewerImage(v *Volume) error {
	m := v.Pool.Successor()
	if m == nil || v.Deleted || s.meta.Level < feature.VolumeRecovery {
		return nil
	}
	return fmt.Errorf("node %s has newer data than the cluster knows of, and will not delete it; first fail over as "+
		"`drover health` says, or use --force to leave that image in `drover volume orphans`: %w",
		s.nodeName(m.NodeID), ErrConflict)
}

// orphanNewerImages completes a deletion that only waits for nodes with newer data, which they never delete.
func (t *tx) orphanNewerImages(v *Volume) {
	deletes := func(m PoolMember) bool { return m.Status.Generation <= v.Pool.Generation }
	if v.Deleted && t.next.meta.Level >= feature.VolumeRecovery && !slices.ContainsFunc(v.Pool.Members, deletes) {
		v.Pool.Members = nil
	}
}

// anyJobMounts reports whether a job refers to a volume, or would at a higher count.
func (s *Snapshot) anyJobMounts(o *VolumeOwner) bool {
	matches := func(u VolumeUse) bool {
		source, perAlloc := strings.CutSuffix(u.Name, "[0]")
		return u.Name == o.Name || perAlloc && strings.HasPrefix(o.Name, source+"[")
	}
	for _, namespace := range o.Namespaces() {
		for j := range s.JobsByPrefix(namespace, "") {
			if !j.Purge && slices.ContainsFunc(j.VolumeUses(), matches) {
				return true
			}
		}
	}
	return false
}

// forgetUnusedLoss lets a volume that a user has created be empty, unless a job still refers to the lost one.
func (t *tx) forgetUnusedLoss(namespace, name string) {
	key := t.next.VolumeKey(cmp.Or(namespace, NamespaceDefault), name, true)
	if o := t.next.VolumeOwner(key); o.DataLost && !t.next.anyJobMounts(o) {
		t.clearDataLoss(key)
	}
}

// NoteVolumeDir records whether a node finds the directory of a volume.
type NoteVolumeDir struct {
	Term    uint64
	Key     string
	Dir     string
	Missing bool
	Sent    bool `json:",omitempty"` // see Volume.Sent
	Time    int64
}

func (c NoteVolumeDir) info() commandInfo {
	return commandInfo{kind: "NoteVolumeDir", level: feature.VolumeRecovery, at: c.Time, leader: true, term: c.Term}
}

func (c NoteVolumeDir) apply(t *tx) (any, error) {
	if old := t.next.Volume(c.Key); old != nil && old.Pool == nil && old.Dir == c.Dir {
		v := *old
		v.Missing = c.Missing
		v.Sent = c.Sent && v.Chosen != t.next.Generation() // a user may have chosen it since the node was asked
		t.putVolume(&v)
		t.touchVolumeNodes(c.Key)
	}
	return Done{Index: t.index}, nil
}

// deletableVolume is like idleVolume. With force, it stops the allocations that wait for a missing directory.
func (t *tx) deletableVolume(key string, force bool) (*Volume, error) {
	old := t.next.Volume(key)
	if old == nil || !old.Missing || !force {
		return t.idleVolume(key)
	}

	t.stopPrimaryUsers(old, fmt.Sprintf("the data of volume %q was lost", old.Name))
	return new(*old), nil
}

func (t *tx) clearDataLoss(key string) {
	if o := *t.next.VolumeOwner(key); o.DataLost {
		o.DataLost = false
		t.putOwner(&o)
		t.releaseKey(key)
	}
}

// applyJobSettings gives a pool volume that has been created again the replicas and schedules that its jobs state.
func (t *tx) applyJobSettings(key string) error {
	v := t.next.Volume(key)
	if v == nil || v.Pool == nil {
		return nil
	}

	for j := range t.next.JobsByPrefix(v.Namespace, "") {
		if j.Purge || j.ParentID != "" {
			continue
		}
		for _, g := range j.TaskGroups {
			for _, label := range sortedKeys(g.Volumes) {
				r := g.Volumes[label]
				if err := t.configureVolume(t.next.Volume(key), &VolumeRequest{}, &r); err != nil {
					return fmt.Errorf("give volume %q the settings of its job: %w", v.Name, err)
				}
			}
		}
	}
	return nil
}

// HidesImage reports whether a node's report is the first about data from another cluster, which a present or future
// volume of the same name would hide without an operator's consent.
func (s *Snapshot) HidesImage(r *PoolReport) bool {
	if !r.Foreign || r.Status.Generation == 0 || r.Status.Removed || !validPoolID(r.ID) {
		return false
	}
	if o := s.VolumeOwner(r.Key); o.FoundImage != "" || o.ImageDeclined || !s.keyInEffect(r.Key) {
		return false
	}

	for v := range s.PoolVolumes() {
		choseAnother := v.Pool.Adopted && v.Key() == r.Key
		if v.Pool.ID == r.ID || choseAnother {
			return false
		}
	}
	return !s.AdoptsImage(r)
}

// keyInEffect reports whether a key is valid, and storing its ownership would not change what its name resolves to.
func (s *Snapshot) keyInEffect(key string) bool {
	namespace, name := SplitVolumeKey(key)
	if checkWideName(name, forbiddenInVolume) != nil {
		return false
	}
	resolves := s.VolumeKey(namespace, name, true) == key && s.VolumeKey(namespace, name, false) == key
	return key == BareVolumeKey(name) || checkName(namespace) == nil && resolves
}

// noteForeignImage records the image in a report, and suspends the creation of a pool volume that would hide it.
func (t *tx) noteForeignImage(r *PoolReport) {
	if !t.next.HidesImage(r) {
		return
	}

	o := *t.next.VolumeOwner(r.Key)
	o.FoundImage = r.ID
	t.putOwner(&o)

	old := t.next.Volume(r.Key)
	if old == nil || old.Pool == nil || old.Deleted || old.Pool.Created || old.Dir != "" {
		return
	}
	v := editPool(old)
	v.Pool.ImageFound = true
	t.stopPrimaryUsers(v, fmt.Sprintf("a node has data of volume %q from an earlier installation", v.Name))
	t.putVolume(v)
}

// ResumeVolume ends the wait that Snapshot.AwaitsData describes, after an import or at a user's request. It also
// declines VolumeOwner.FoundImage and VolumeOwner.Pending.
type ResumeVolume struct {
	RequestID string
	Key       string
	Time      int64
}

func (c ResumeVolume) info() commandInfo {
	return commandInfo{kind: "ResumeVolume", level: feature.VolumeRecovery, at: c.Time, request: c.RequestID,
		object: "volume " + c.Key}
}

func (c ResumeVolume) apply(t *tx) (any, error) {
	if err := t.next.CheckNoRestore(c.Key); err != nil {
		return nil, volumeError("resume", c.Key)(err)
	}

	pending := !t.next.VolumeOwner(c.Key).Pending.IsZero()
	t.setPending(c.Key, PendingRestore{})
	if !t.next.AwaitsData(c.Key) && t.next.VolumeOwner(c.Key).FoundImage == "" {
		if pending {
			return Done{Index: t.index}, nil
		}
		return nil, volumeError("resume", c.Key)(fmt.Errorf("it is not waiting for lost data: %w", ErrConflict))
	}

	if old := t.next.Volume(c.Key); old != nil && old.Pool != nil && old.Pool.ImageFound {
		v := editPool(old)
		v.Pool.ImageFound = false
		t.putVolume(v)
	}
	t.clearDataLoss(c.Key)
	t.markFilled(c.Key)
	if o := *t.next.VolumeOwner(c.Key); o.FoundImage != "" {
		o.FoundImage, o.ImageDeclined = "", true
		t.putOwner(&o)
	}
	return Done{Index: t.index}, t.applyJobSettings(c.Key)
}

// AdoptVolume turns an image that belongs to no volume into a pool volume. It replaces a volume whose creation is
// suspended, and keeps its settings.
type AdoptVolume struct {
	RequestID  string
	Namespace  string
	Name       string
	NodeID     string // has the image, and becomes the primary
	ID         string // see PoolVolume.ID
	Generation uint64 // the highest that any node has of the image
	Live       bool   // the node was the primary of that generation
	Replicated bool   // another node has a copy, which a volume without replicas would delete
	CapacityMB int64
	Time       int64

	Grows bool `json:",omitempty"` // see PoolVolume.Grows; from level 8 on
}

func (c AdoptVolume) info() commandInfo {
	level := feature.VolumeRecovery
	if c.Grows {
		level = feature.GrowingVolumes
	}
	return commandInfo{kind: "AdoptVolume", level: level, at: c.Time, request: c.RequestID, object: "volume " + c.Name}
}

func (c AdoptVolume) apply(t *tx) (any, error) {
	v := &Volume{Name: c.Name, Namespace: c.Namespace, Pool: &PoolVolume{}}
	key := t.next.VolumeKey(c.Namespace, c.Name, true)
	if n := t.next.Node(c.NodeID); n != nil && n.Level < feature.VolumeRecovery {
		return nil, volumeError("adopt", key)(fmt.Errorf("the agent of node %s is too old; upgrade it: %w", n.Name,
			ErrConflict))
	}
	if old := t.next.Volume(key); old != nil {
		if old.Deleted || old.Pool == nil || !old.Pool.ImageFound || old.Namespace != c.Namespace {
			return nil, volumeError("adopt", key)(fmt.Errorf("a volume of this name exists; adopt the image under "+
				"another name with --as, or stop the volume's jobs and delete it: %w", ErrConflict))
		}
		v = editPool(old)
		tableOf[Volume](t.next).remove(t, key)
	}

	v.Pool = &PoolVolume{ID: c.ID, CapacityMB: max(c.CapacityMB, v.Pool.CapacityMB), Policy: v.Pool.Policy,
		Adopted: true, Grows: c.Grows || v.Pool.Grows}
	if c.Replicated {
		v.Pool.Policy.Replicas = max(1, v.Pool.Policy.Replicas)
	}
	v.Copy = &VolumeCopy{NodeID: c.NodeID, Dir: c.ID}
	if _, err := (CreateVolume{Volume: v}).createOnNode(t); err != nil {
		return nil, err
	}

	v = editPool(t.next.Volume(key))
	poolvolume.Continue(v.Pool, c.Generation, c.Live)
	t.putVolume(v)
	t.clearDataLoss(key)
	t.clearFoundImage(key, c.ID)
	return Done{Index: t.index}, t.applyJobSettings(key)
}

// clearFoundImage records that an image has become the volume with a key. Jobs that wait for it under another name
// still need consent to start empty.
func (t *tx) clearFoundImage(key, id string) {
	for _, old := range slices.Collect(t.next.VolumeOwners()) {
		keptBoth := old.FoundImage == id && !t.next.awaitsImage(old.Key)
		if old.Key == key || keptBoth {
			o := *old
			o.FoundImage = ""
			t.putOwner(&o)
		}
	}
}

func (c AdoptVolume) validate() error {
	return CreateVolume{Volume: &Volume{Name: c.Name, Namespace: c.Namespace}}.validate()
}
