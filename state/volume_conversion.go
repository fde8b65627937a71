package state

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state/feature"
)

// VolumeConversion is the request to turn a directory into a pool volume on the same node. No allocation is placed on
// the volume while it lasts. Jobs do not change, so their allocations return however it ends. From level 8 on.
type VolumeConversion struct {
	Cause string // a ConvertFor constant
	Phase string `json:",omitempty"`
	// Index is the Raft index of the request. The directories that one decision of the leader converts stop together.
	Index uint64 `json:",omitempty"`
	// Measured is set once Volume.Size is from the current phase.
	Measured bool `json:",omitempty"`

	// CapacityMB is the stated capacity, or 0. If the data does not fit, the volume grows instead, unless Exact is set.
	CapacityMB int64 `json:",omitempty"`
	Exact      bool  `json:",omitempty"`
	Policy     VolumePolicy

	// To is the ID of the node that prepares the allocations of a volume that follows a drain.
	To string `json:",omitempty"`
}

// Causes and phases of a VolumeConversion.
const (
	ConvertForUser   = "user"   // a user asked for it
	ConvertForJob    = "job"    // a job states settings that only a pool volume has
	ConvertForUpdate = "update" // its last writer is being replaced
	ConvertForDrain  = "drain"  // its node is draining

	ConversionMeasuring = "measuring" // the node measures the directory while tasks run
	ConversionStopping  = "stopping"  // the volume's allocations stop, and the node measures it again
	ConversionCopying   = "copying"   // the node copies the directory into an image, and compares the two
)

// Automatic reports whether nobody asked for the conversion, which is then limited to small directories.
func (c *VolumeConversion) Automatic() bool {
	return c.Cause == ConvertForUpdate || c.Cause == ConvertForDrain
}

// DirectorySize is a node's measurement of a directory volume. It may be a lower bound unless it is Small.
type DirectorySize struct {
	DataMB   int64 `json:",omitempty"` // in whole blocks, without the holes of sparse files
	LengthMB int64 `json:",omitempty"` // with those holes
	Files    int64 `json:",omitempty"` // entries other than directories
	Dirs     int64 `json:",omitempty"`
}

// Limits of a directory that is converted automatically. They bound the time for which its allocations are stopped.
const (
	smallDataMB   = 1024
	smallLengthMB = 16 * smallDataMB // the comparison reads the holes too
	smallFiles    = 20_000
)

// Small reports whether the directory is converted automatically.
func (d DirectorySize) Small() bool {
	return d.DataMB <= smallDataMB && d.LengthMB <= smallLengthMB && max(d.Files, d.Dirs) <= smallFiles
}

// MinCapacityMB returns the smallest capacity that holds the directory.
func (d DirectorySize) MinCapacityMB() int64 {
	const blocksPerMB, inodesPerMB, maxJournalMB, fixedMB = 256, 128, 64, 6

	data := d.DataMB + d.Dirs/blocksPerMB + d.Files/(8*blocksPerMB) // a block holds several directory entries
	metadata := data/16 + min(data/4, maxJournalMB)
	inodes := d.Files + d.Dirs
	return max(minPoolMB, max(data+metadata, (inodes+inodes/8)/inodesPerMB)+fixedMB)
}

// KnownSize returns the last measurement of a directory, or that of an empty one if there is none.
func (v *Volume) KnownSize() DirectorySize { return *cmp.Or(v.Size, &DirectorySize{}) }

// Convertible returns the directory with a key, or why it cannot be converted now. For a named volume, it returns the
// row that would adopt its data. The result may be modified.
func (s *Snapshot) Convertible(key string) (*Volume, error) {
	v, err := s.directoryOrNamed(key)
	if err != nil {
		return nil, err
	}

	switch n := s.Node(v.location()); {
	case n == nil || n.Status != NodeStatusReady:
		return nil, fmt.Errorf("its node %s is not ready; bring it back first: %w", s.nodeName(v.location()),
			ErrConflict)
	case min(n.Level, s.meta.Level) < feature.VolumeConversion:
		return nil, fmt.Errorf("the upgrade of node %s or of the cluster is not finished; finish it first: %w", n.Name,
			ErrConflict)
	case v.Missing || s.AwaitsData(key):
		return nil, fmt.Errorf("it does not have its data; see `drover health`: %w", ErrConflict)
	}

	err = errs.First(s.CheckNoRestore(key), s.checkNoNewerCopy(v), s.CheckVolumeNode(v, v.location()),
		s.checkPoolCapacity(v.location(), 0))
	if err != nil {
		return nil, err
	}
	return v, nil
}

func (s *Snapshot) directoryOrNamed(key string) (*Volume, error) {
	switch v := s.Volume(key); {
	case v == nil:
		return s.adoptingVolume(s.VolumeOwner(key))
	case v.Deleted:
		return nil, ErrNotFound
	case v.Type() != VolumeTypeCreated:
		return nil, errNoDirectory(v)
	case v.creating() && v.Conversion != nil: // the node is adopting a named volume
		return new(*v), nil
	case v.NodeID == "" || v.Copy != nil:
		return nil, errDirectoryBusy()
	default:
		return new(*v), nil
	}
}

func errNoDirectory(v *Volume) error {
	return fmt.Errorf("its type is %s, and only a directory can be converted: %w", v.Type(), ErrConflict)
}

func errDirectoryBusy() error {
	return fmt.Errorf("it is being created or moved; try again afterwards: %w", ErrConflict)
}

// adoptingVolume returns the row whose creation turns a named volume into a directory volume.
func (s *Snapshot) adoptingVolume(o *VolumeOwner) (*Volume, error) {
	if len(o.Nodes) == 0 || s.OffersHostVolume(o.Key) {
		return nil, ErrNotFound
	}
	if trouble := s.splitTrouble(o); trouble != nil {
		return nil, fmt.Errorf("%s; %s: %w", trouble.Text, trouble.Remedy, ErrConflict)
	}

	id := sha256.Sum256(fmt.Appendf(nil, "%q %d %d", o.Key, s.Generation(), s.Index()))
	name := strings.TrimLeft(strings.ReplaceAll(o.Name, "/", "-"), ".")
	v := &Volume{Name: o.Name, Namespace: o.Namespaces()[0], Scoped: !o.Bare(), NoBackup: o.NoBackup,
		Copy: &VolumeCopy{NodeID: o.Nodes[0], Dir: fmt.Sprintf("%.25s-%x", name, id[:8])}}
	err := errs.First(s.checkNotDeleted(v.Namespace), s.checkNoUnlistedCopy(o.Key, o.Nodes[0]), s.checkVolumeQuota(v))
	return v, err
}

// NewConversion returns a conversion with the settings that the volume and the jobs of its namespace state.
func (s *Snapshot) NewConversion(v *Volume, cause string) VolumeConversion {
	c := VolumeConversion{Cause: cause, CapacityMB: v.RequestedMB()}
	for j := range s.Jobs() {
		if r := j.configuringRequest(v.Name); r != nil && j.Namespace == v.Namespace {
			c.CapacityMB, c.Policy = cmp.Or(r.CapacityMB, c.CapacityMB), r.Policy()
		}
	}
	return c
}

// configuringRequest returns a request of the job that states settings of a pool volume with a name, or nil.
func (j *Job) configuringRequest(name string) *VolumeRequest {
	for i := range j.TaskGroups {
		for _, label := range sortedKeys(j.TaskGroups[i].Volumes) {
			if r := j.TaskGroups[i].Volumes[label]; r.ConfiguresPool() && r.names(name) {
				return &r
			}
		}
	}
	return nil
}

// ConvertedPool returns the capacity and the policy that a conversion gives a directory of its KnownSize, or why there
// is no room for it. with are the results for other directories that are converted at the same time.
func (s *Snapshot) ConvertedPool(v *Volume, c *VolumeConversion, with ...*PoolVolume) (*PoolVolume, error) {
	size, nodeID := v.KnownSize(), v.location()
	need := size.MinCapacityMB()
	switch {
	case c.Automatic() && !size.Small():
		return nil, fmt.Errorf("it has more than 1 GiB or 20,000 files; run %s: %w",
			wording.InlineCommand("volume convert", v.Namespace, v.Name), ErrConflict)
	case c.Exact && c.CapacityMB < need:
		return nil, fmt.Errorf("its files need a capacity of %d MiB, not %d MiB; state more, or none to let it "+
			"grow: %w", need, c.CapacityMB, ErrConflict)
	}

	var takenMB, chargedMB int64
	for _, other := range with {
		takenMB += other.CapacityMB
		chargedMB += int64((&Volume{Pool: other}).QuotaMB())
	}
	if s.Volume(v.Key()) != nil { // the directory stops counting against the quota
		chargedMB -= int64(v.QuotaMB())
	}

	p := &PoolVolume{CapacityMB: c.CapacityMB, Policy: c.Policy, Grows: c.CapacityMB < need}
	if p.Grows {
		p.CapacityMB = s.FirstCapacityMB(v.Namespace, nodeID, need)
	}

	// A user who asks for it may convert a directory that takes most of the pool. Half of the rest stays unreserved.
	if room := s.roomForConversion(v, c, takenMB, chargedMB); p.Grows && !c.Automatic() && p.CapacityMB > room {
		p.CapacityMB = max(MinFirstCapacityMB, need+max(0, room-need)/2)
	}

	if err := s.checkPoolCapacity(nodeID, takenMB+p.CapacityMB); err != nil {
		return nil, err
	}
	if trouble := s.VolumeQuotaTrouble(v.Namespace, int(chargedMB)+(&Volume{Pool: p}).QuotaMB()); trouble != nil {
		return nil, fmt.Errorf("%s; %s: %w", trouble.Text, trouble.Remedy, ErrConflict)
	}
	return p, nil
}

// roomForConversion returns the largest capacity that the pool and the quota allow.
func (s *Snapshot) roomForConversion(v *Volume, c *VolumeConversion, takenMB, chargedMB int64) (mb int64) {
	if n := s.Node(v.location()); n != nil {
		mb = n.Resources.PoolMB - s.PoolUsage()[n.ID] - takenMB
	}
	if left, isLimited := s.VolumeQuotaLeftMB(v.Namespace); isLimited {
		mb = min(mb, (left-chargedMB)/int64(1+max(0, c.Policy.Replicas)))
	}
	return mb
}

// ConvertsForJob reports whether the volume with a name is a directory that is converted for a version of a job,
// because the version adds or changes settings of a pool volume, or needs a snapshot of it.
func (s *Snapshot) ConvertsForJob(j *Job, name string) bool {
	r := j.configuringRequest(name)
	if r == nil || j.Stop || s.meta.Level < feature.VolumeConversion {
		return false
	}

	v, err := s.Convertible(s.VolumeKey(j.Namespace, name, false))
	if err != nil || v.Namespace != j.Namespace {
		return false
	}

	var before *VolumeRequest
	if old := s.Job(j.Namespace, j.ID); old != nil && !old.Purge {
		before = old.configuringRequest(name)
	}
	return v.Conversion != nil || before == nil || j.needsConversion(v, before, r)
}

// needsConversion reports whether a request of a new version asks for the conversion of a directory. Settings that were
// stated before do not, or else scaling a job could stop it for as long as the copy of a large directory takes.
func (j *Job) needsConversion(v *Volume, before, r *VolumeRequest) bool {
	changed := before.CapacityMB != r.CapacityMB || !sameJSON(before.Policy(), r.Policy())
	listed := slices.ContainsFunc(j.TaskGroups, func(g TaskGroup) bool {
		return slices.Contains(j.listedVolumes(&g), v.Name)
	})
	return changed || (listed && !v.ConversionFailed)
}

// conversionTrouble explains that the volume with a key is being converted, or returns nil.
func (s *Snapshot) conversionTrouble(key string) *VolumeTrouble {
	v := s.Volume(key)
	if v == nil || v.Conversion == nil {
		return nil
	}
	return &VolumeTrouble{fmt.Sprintf("volume %q is being converted", v.Name),
		"wait for that to finish: " + wording.Command("volume status", v.Namespace, v.Name)}
}
