package state

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/drover-io/drover/internal/wording"
)

// CSIVolume describes a volume that a CSI plugin provides. The leader performs the controller calls that the row calls
// for and records each result, so a new leader continues where the last one stopped.
type CSIVolume struct {
	PluginID string
	// PluginNamespace is the namespace whose jobs ran the plugin when the volume was added. Tasks of other namespaces
	// never receive calls for the volume.
	PluginNamespace string

	ID         string // unique in the cluster and never reused; Sealed is bound to it
	Name       string `json:",omitempty"` // from the volume's file, see StorageName
	ExternalID string `json:",omitempty"` // the storage system's ID; "" until the volume is created
	Step       string `json:",omitempty"` // a CSIStep constant; "" if the volume is ready
	Registered bool   `json:",omitempty"` // it existed before it was added to the cluster
	Deleting   bool   `json:",omitempty"` // DeleteVolume is due once Step is done and no claim is left
	Attaches   bool   `json:",omitempty"` // the plugin's controller must attach it to a node before it is mounted
	// StorageName is the name in CreateVolume, see CSIStorageName.
	StorageName string `json:",omitempty"`

	FSType     string            `json:",omitempty"`
	Parameters map[string]string `json:",omitempty"`
	Context    map[string]string `json:",omitempty"` // from the plugin, or from the user for a registered volume
	SnapshotID string            `json:",omitempty"` // snapshot from which it is created
	CloneID    string            `json:",omitempty"` // external ID of the volume from which it is created

	Required   []CSITopology `json:",omitempty"` // as requested
	Preferred  []CSITopology `json:",omitempty"`
	Topologies []CSITopology `json:",omitempty"` // from where it is accessible; empty means everywhere

	Sealed        []byte `json:",omitempty"` // CSISecrets, encrypted like a variable
	DataKey       string `json:",omitempty"` // ID of the DataKey that decrypts Sealed
	HasMountFlags bool   `json:",omitempty"` // Sealed has some

	// NodeExpansion is set if the volume was expanded and nodes must grow its file system to Volume.Capacity.
	NodeExpansion bool `json:",omitempty"`

	// Snapshots has the IDs of the snapshots that were taken through the cluster. They belong to the volume's
	// namespace.
	Snapshots []string `json:",omitempty"`

	Claims []CSIClaim `json:",omitempty"` // at most one for each node, ordered by node ID

	// Abandoned has the claims that were released by force although the controller had not detached them. They block
	// nothing, and the call is repeated. From level 5 on.
	Abandoned []CSIClaim `json:",omitempty"`
	// SourceTopologies has the Topologies of the volume that SnapshotID or CloneID refers to. From level 5 on.
	SourceTopologies []CSITopology `json:",omitempty"`
	// CreatedOn is the ID of the node that has created the volume without a topology, and may have it on a local disk.
	// Until then, it is that of the volume's source. From level 5 on.
	CreatedOn string `json:",omitempty"`
}

// Steps of a CSI volume. Each names the controller call that is due.
const (
	CSIStepCreate   = "create"
	CSIStepValidate = "validate" // of a registered volume
	CSIStepExpand   = "expand"   // the volume remains usable
	CSIStepFailed   = "failed"   // the plugin rejected the creation or validation; no call is due
)

// CSISecrets holds the settings of a volume that only its plugin may see.
type CSISecrets struct {
	Secrets    map[string]string `json:",omitempty"`
	MountFlags []string          `json:",omitempty"` // may contain credentials
}

// CSIMountOptions overrides the mount options of a CSI volume for one group.
type CSIMountOptions struct {
	FSType     string   `json:",omitempty" diff:"fs_type"`
	MountFlags []string `json:",omitempty"`
}

// CSITopology is a set of nodes, such as a zone, in the terms of a plugin.
type CSITopology struct {
	Segments map[string]string
}

// String formats the segments as a sorted list of key=value.
func (t CSITopology) String() string {
	var pairs []string
	for _, key := range sortedKeys(t.Segments) {
		pairs = append(pairs, key+"="+t.Segments[key])
	}
	return strings.Join(pairs, ",")
}

// contains reports whether a node with the given segments is in the topology. The node may have further segments.
func (t CSITopology) contains(node map[string]string) bool {
	for key, value := range maps.All(t.Segments) {
		if has, set := node[key]; !set || has != value {
			return false
		}
	}
	return true
}

// AccessibleFrom reports whether a node plugin can reach the volume.
func (v *CSIVolume) AccessibleFrom(p *CSIPluginInfo) bool {
	return len(v.Topologies) == 0 ||
		slices.ContainsFunc(v.Topologies, func(t CSITopology) bool { return t.contains(p.Topology) })
}

// CSIMount is what a node needs to stage and publish a volume for an allocation. Nodes keep it in memory only.
type CSIMount struct {
	PluginID        string
	PluginNamespace string // only a plugin task of this namespace may receive the calls
	UID             string // CSIVolume.ID
	ExternalID      string
	AccessMode      string // the same for all allocations on the node
	ReadOnly        bool   `json:",omitempty"` // for this allocation

	FSType         string            `json:",omitempty"`
	MountFlags     []string          `json:",omitempty"`
	Secrets        map[string]string `json:",omitempty"`
	Context        map[string]string `json:",omitempty"`
	PublishContext map[string]string `json:",omitempty"`

	// ExpandTo is the size in bytes to pass to NodeExpandVolume, or 0 if the volume never needed that. The call is due
	// once for each value and staging.
	ExpandTo int64 `json:",omitempty"`

	GID int `json:",omitempty"` // the group that gets access to the files; 0 means none
}

// Usable reports whether allocations may use the volume.
func (v *CSIVolume) Usable() bool { return !v.Deleting && (v.Step == "" || v.Step == CSIStepExpand) }

// CallDue reports whether a controller call for the volume itself has yet to succeed.
func (v *CSIVolume) CallDue() bool { return v.Deleting || v.Step != "" && v.Step != CSIStepFailed }

// CSIStorageName returns the name in the storage system for a volume or snapshot of a namespace. Plugins return the
// existing object for a name that they know, so equal names in different namespaces must differ there.
func CSIStorageName(namespace, name string) string {
	if namespace == NamespaceDefault {
		return name
	}
	return fmt.Sprintf("%s-%.6x", name, sha256.Sum256([]byte(namespace)))
}

// MountsCSIVolume reports whether a job has a volume block of type csi, or mounts an existing CSI volume.
func (s *Snapshot) MountsCSIVolume(j *Job) bool {
	return j.requestsCSI() || slices.ContainsFunc(j.VolumeUses(), func(use VolumeUse) bool {
		v := s.Volume(s.VolumeKey(j.Namespace, use.Name, use.Named))
		return v != nil && v.CSI != nil
	})
}

// Claim returns the claim of a node, or nil.
func (v *CSIVolume) Claim(nodeID string) *CSIClaim {
	if i := slices.IndexFunc(v.Claims, func(c CSIClaim) bool { return c.NodeID == nodeID }); i >= 0 {
		return &v.Claims[i]
	}
	return nil
}

// Redacted returns a copy without what only the plugin may see.
func (v *CSIVolume) Redacted() *CSIVolume {
	out := *v
	out.Sealed, out.DataKey = nil, ""
	out.Claims = slices.Clone(v.Claims)
	for i := range out.Claims {
		out.Claims[i].PublishContext = nil
	}
	return &out
}

// redacted returns the volume as events show it.
func (v *Volume) redacted() *Volume {
	if v.CSI == nil {
		return v
	}
	out := *v
	out.CSI = v.CSI.Redacted()
	return &out
}

// SealedName returns the name to which the volume's encrypted secrets are bound. Stored volumes depend on its format.
func (v *CSIVolume) SealedName() string { return "csi volume\x00" + v.ID }

// CSISecrets decrypts the secrets of a volume with the given function. It does not check permissions.
func (s *Snapshot) CSISecrets(v *CSIVolume,
	open func(key []byte, name string, sealed []byte) ([]byte, error)) (out CSISecrets, err error) {
	if len(v.Sealed) == 0 {
		return out, nil
	}
	key := s.DataKey(v.DataKey)
	if key == nil {
		return out, errors.New("the volume was restored from another cluster's snapshot without the key to its " +
			"secrets; register the volume again, or restore the snapshot with --recovery-code")
	}
	text, err := open(key.Key, v.SealedName(), v.Sealed)
	if err != nil {
		return out, fmt.Errorf("decrypt the volume's secrets: %w", err)
	}
	if json.Unmarshal(text, &out) != nil { // the error could reveal a secret
		return CSISecrets{}, errors.New("decrypt the volume's secrets: the result is not valid JSON")
	}
	return out, nil
}

// Limits on CSI volumes.
const (
	maxCSITopologies = 256
	maxCSIIDBytes    = 1024 // the specification allows 128 bytes, which some plugins exceed
	maxCSISnapshots  = 2000
	maxCSISecrets    = 64 << 10
)

// Validate checks the secrets. The error contains none of them.
func (s *CSISecrets) Validate() error {
	var errs []error
	v := validation{errs: &errs}
	v.pairs("secrets", s.Secrets, maxCSISecrets)
	v.mountOptions("mount_options", &CSIMountOptions{MountFlags: s.MountFlags})
	return errors.Join(errs...)
}

// ValidateCSI runs all checks on a CSI volume that do not depend on cluster state.
func (v *Volume) ValidateCSI() error {
	errs := []error{(&Volume{Name: v.Name, Namespace: v.Namespace, CapacityMinMB: v.CapacityMinMB,
		CapacityMaxMB: v.CapacityMaxMB, GID: v.GID}).Validate()}
	check, c := validation{errs: &errs}, v.CSI
	check.csiPluginID("plugin_id", c.PluginID)
	if len(v.AccessModes) == 0 {
		check.errorf("capability", "is required; set access_mode to a mode such as single-node-writer")
	}
	check.atMost("capability", len(v.AccessModes), len(accessModes()))
	for _, mode := range v.AccessModes {
		if !slices.Contains(accessModes()[1:], mode) {
			check.errorf("capability.access_mode", "must be one of %s, got %q", strings.Join(accessModes()[1:], ", "),
				truncate(mode, maxNameBytes))
		}
	}
	if err := checkText(c.Name); err != nil {
		check.errorf("name", "%v", err)
	}
	switch {
	case c.Registered && c.ExternalID == "":
		check.errorf("external_id", "is required to register a volume; set it to the storage system's ID")
	case c.SnapshotID != "" && c.CloneID != "":
		check.errorf("snapshot_id", "snapshot_id and clone_id are mutually exclusive")
	}
	check.storageID("external_id", c.ExternalID)
	check.storageID("snapshot_id", c.SnapshotID)
	check.storageID("clone_id", c.CloneID)
	check.mountOptions("mount_options", &CSIMountOptions{FSType: c.FSType})
	check.pairs("parameters", c.Parameters, maxCSIMapBytes)
	check.pairs("context", c.Context, maxCSIMapBytes)
	check.topologies(slices.Concat(c.Required, c.Preferred))
	return errors.Join(errs...)
}

func (v validation) storageID(field, id string) {
	if len(id) > maxCSIIDBytes || strings.ContainsFunc(id, func(r rune) bool { return r < ' ' || r == 0x7f }) {
		v.errorf(field, "must be at most %d bytes, without control characters", maxCSIIDBytes)
	}
}

func (v validation) topologies(all []CSITopology) {
	v.atMost("topology_request", len(all), maxCSITopologies)
	for _, t := range all[:min(len(all), maxCSITopologies)] {
		if len(t.Segments) == 0 {
			v.errorf("topology_request", "each topology must have at least one segment")
		}
		v.pairs("topology_request", t.Segments, maxCSIMapBytes)
	}
}

// DetachCommand returns the command that releases a CSI volume from a node that cannot be reached.
func (v *Volume) DetachCommand(node string) string {
	return "drover volume detach --force " + v.CommandArgument() + " " + wording.ShellQuote(node)
}

// CommandArgument returns the words that identify the volume in a shell command.
func (v *Volume) CommandArgument() string {
	name := wording.ShellQuote(v.Name)
	if v.Namespace != "" && v.Namespace != NamespaceDefault {
		return "--namespace " + v.Namespace + " " + name
	}
	return name
}

// csiReleaseAdvice explains how a CSI volume is released from an unreachable node.
func (v *Volume) csiReleaseAdvice(n *Node) string {
	force := fmt.Sprintf("once it is powered off, release the volume: %s", v.DetachCommand(n.Name))
	if v.CSI.Attaches {
		return fmt.Sprintf("wait until plugin %s has detached the volume from node %s or, %s", v.CSI.PluginID, n.Name,
			force)
	}
	return fmt.Sprintf("plugin %s cannot fence a node; bring node %s back or, %s", v.CSI.PluginID, n.Name, force)
}

// withCSIRemedy replaces the remedy for a conflict with an allocation that holds a CSI volume on an unreachable node.
func (s *Snapshot) withCSIRemedy(conflict *VolumeTrouble, v *Volume, holder *Alloc) *VolumeTrouble {
	if n := s.Node(holder.NodeID); v.CSI != nil && n.Status != NodeStatusReady {
		conflict.Remedy = v.csiReleaseAdvice(n)
	}
	return conflict
}

// csiTrouble returns why a node cannot mount a CSI volume, or nil. It does not require a healthy controller: the
// allocation waits for that on its node.
func (s *Snapshot) csiTrouble(n *Node, v *Volume, stopping []*Alloc) *VolumeTrouble {
	c := v.CSI
	status := "see drover volume status " + v.CommandArgument()
	switch {
	case c.Deleting:
		return &VolumeTrouble{fmt.Sprintf("volume %q is being deleted", v.Name), status}
	case c.Step == CSIStepFailed:
		return &VolumeTrouble{fmt.Sprintf("plugin %s has rejected volume %q", c.PluginID, v.Name), status}
	case !c.Usable():
		return &VolumeTrouble{fmt.Sprintf("volume %q has not been created yet", v.Name), status}
	}
	p := s.nodePlugin(n, c)
	switch {
	case p == nil:
		return &VolumeTrouble{fmt.Sprintf("volume %q needs plugin %s, which is not running on the node", v.Name,
			c.PluginID), "run its node plugin as a system job; see " + wording.Command("plugin status", "", c.PluginID)}
	case !p.Healthy || s.Alloc(p.AllocID).TerminalDesired():
		return &VolumeTrouble{fmt.Sprintf("volume %q needs plugin %s, which is not healthy on the node", v.Name,
			c.PluginID), "see " + wording.Command("plugin status", "", c.PluginID)}
	case !c.AccessibleFrom(p):
		return &VolumeTrouble{fmt.Sprintf("volume %q is not accessible from the node's topology", v.Name),
			"add a node in " + truncate(c.Topologies[0].String(), maxNameBytes)}
	case p.MaxVolumes > 0 && int64(s.otherCSIVolumes(n, v, stopping)) >= p.MaxVolumes:
		return &VolumeTrouble{fmt.Sprintf("the node has reached its limit of %d volumes of plugin %s", p.MaxVolumes,
			c.PluginID), "add a node, or stop an allocation that uses one of them"}
	}
	return nil
}

// otherCSIVolumes counts the volumes of v's plugin that are in use on a node. It returns 0 if v is one of them.
func (s *Snapshot) otherCSIVolumes(n *Node, v *Volume, stopping []*Alloc) int {
	used := map[string]bool{}
	for a := range s.AllocsByNode(n.ID) {
		if !s.mayRun(a) || containsAlloc(stopping, a) {
			continue
		}
		for _, r := range s.volumeRequests(a) {
			if other := s.Volume(s.volumeKeyOf(a, &r)); other != nil && other.CSI != nil &&
				other.CSI.PluginID == v.CSI.PluginID {
				used[other.Key()] = true
			}
		}
	}
	if used[v.Key()] {
		return 0
	}
	return len(used)
}

// CSIProblem returns why the controller call that is due for a volume has not succeeded, or why the last one failed for
// good. p is the volume's plugin.
func (v *Volume) CSIProblem(p *CSIPlugin) string {
	c := v.CSI
	switch {
	case c.CallDue() && p.Controller() == nil && p.ControllerRequired:
		return noController(p)
	case c.DeletionAwaitsTopology(p):
		return "plugin " + p.ID + " has no healthy task in the volume's topology; start one, or deregister the volume"
	case c.CallDue() && c.awaitsTopology(p):
		return fmt.Sprintf("plugin %s has no healthy task in the topology %s; start one, or deregister the volume",
			p.ID, truncate(c.location()[0].String(), maxNameBytes))
	case c.Step == CSIStepExpand && v.ExpansionAwaitsDetach(p):
		return "plugin " + p.ID + " expands only volumes that are not in use; stop the jobs that use it"
	}
	return v.Problem
}

// DeletionAwaitsTopology reports whether the volume is being deleted, and all healthy controllers are monoliths outside
// its topology. A plugin for local disks would not find the volume there, which it reports as a successful deletion.
func (v *CSIVolume) DeletionAwaitsTopology(p *CSIPlugin) bool {
	return v.Deleting && v.Step == "" && v.awaitsTopology(p)
}

// ExpansionAwaitsDetach reports whether the volume is attached, and its plugin cannot expand it meanwhile.
func (v *Volume) ExpansionAwaitsDetach(p *CSIPlugin) bool {
	t := p.Controller()
	return t != nil && slices.Contains(t.Capabilities, "OFFLINE") && !slices.Contains(t.Capabilities, "ONLINE") &&
		v.CSI.Attached()
}

// Attached reports whether the volume may be attached to any node.
func (v *CSIVolume) Attached() bool {
	return slices.ContainsFunc(v.Claims, func(c CSIClaim) bool { return c.State != CSIClaimFenced })
}

// Delay returns why the controller call that is due for a claim has not succeeded, or "".
func (c *CSIClaim) Delay(p *CSIPlugin) string {
	callDue := c.State == CSIClaimAttaching || c.State == CSIClaimDetaching
	if callDue && p.ControllerRequired && p.Controller() == nil {
		return noController(p)
	}
	return c.Problem
}

func noController(p *CSIPlugin) string { return "plugin " + p.ID + " has no healthy controller" }

// MountOptions returns the options for a use of the volume. As in Nomad, each setting of the job replaces the volume's.
func (v *CSIVolume) MountOptions(secrets CSISecrets, use CSIUse) CSIMountOptions {
	out := CSIMountOptions{FSType: cmp.Or(use.MountOptions.FSType, v.FSType), MountFlags: secrets.MountFlags}
	if len(use.MountOptions.MountFlags) > 0 {
		out.MountFlags = use.MountOptions.MountFlags
	}
	return out
}
