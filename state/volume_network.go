package state

import (
	"fmt"
	"slices"

	"github.com/drover-io/drover/state/netshare"
)

// Node attributes about network shares.
const (
	// AttrNoShareClient, followed by a volume type, is "true" if the node's kernel cannot mount that type.
	AttrNoShareClient = "volume.unsupported."
	// AttrShareProblem describes the mounted shares that the node cannot use, such as those of a server that is down.
	AttrShareProblem = "unique.volume.share_problem"
)

// NetworkVolume describes a volume on an NFS or SMB server.
type NetworkVolume struct {
	Type    string   // VolumeTypeNFS or VolumeTypeSMB
	Source  string   // HOST:/PATH or //HOST/SHARE
	Options []string `json:",omitempty"` // mount options

	// Credentials is the path of a variable with the items username, password and domain. It is in the namespace that
	// owned the volume at its creation, whose variable the creator was allowed to read.
	Credentials          string `json:",omitempty"`
	CredentialsNamespace string `json:",omitempty"`
}

// Share parses the source and the options.
func (n *NetworkVolume) Share() (netshare.Share, error) {
	return netshare.Parse(n.Type, n.Source, n.Options)
}

func (v validation) networkVolume(vol *Volume) {
	n := vol.Network
	if n == nil {
		return
	}
	if _, err := n.Share(); err != nil {
		*v.errs = append(*v.errs, err)
	}
	if n.Credentials != "" && n.Type != VolumeTypeSMB {
		v.errorf("credentials", "apply only to SMB; an NFS server authorizes the addresses of the nodes")
	}
	if vol.Mode != "" || vol.UID != 0 || vol.GID != 0 {
		v.errorf("parameters", "mode, uid and gid do not apply to a network share, whose server controls "+
			"permissions; for SMB, use the mount options uid, gid, file_mode and dir_mode")
	}
	if vol.RequestedMB() != 0 {
		v.errorf("capacity", "does not apply to a network share, whose server controls the size")
	}
}

// createNetworkVolume adds the row of a network share. No node contacts the server until a task needs it.
func (t *tx) createNetworkVolume(request *Volume) (any, error) {
	network := *request.Network
	v := &Volume{Name: request.Name, Namespace: request.Namespace, AccessModes: request.AccessModes, Network: &network}
	fail := func(err error) error { return fmt.Errorf("create volume %q: %w", truncate(v.Name, maxNameBytes), err) }
	if checkKey(v.Name) != nil {
		return nil, fail(ErrInvalid)
	}
	if err := t.scopeVolume(v); err != nil {
		return nil, fail(err)
	}
	if err := t.checkRemoteKey(v.Key()); err != nil {
		return nil, fail(err)
	}
	network.CredentialsNamespace = ""
	if network.Credentials != "" {
		network.CredentialsNamespace = v.Namespace
	}
	t.ensureNamespace(v.Namespace)
	t.claimVolume(v.Key(), v.Namespace)
	t.putVolume(v)
	return Done{Index: t.index}, nil
}

// checkRemoteKey returns an error if a new remote volume would hide other data that has the same key.
func (t *tx) checkRemoteKey(key string) error {
	s := t.next
	if n := s.nodeWithHostVolume(key); n != nil {
		return fmt.Errorf("node %s has a host_volume of this name in its agent's configuration; choose another "+
			"name: %w", n.Name, ErrConflict)
	}
	if s.VolumeExists(key) {
		return fmt.Errorf("the volume already exists; choose another name, or delete it with `drover volume "+
			"delete`: %w", ErrConflict)
	}
	if claims := s.claimsByKey(&Volume{Name: volumeName(key)}, key); len(claims) > 0 {
		return fmt.Errorf("%w already uses a volume of this name; stop it first: %w",
			mentionAlloc(claims[0].Alloc, "", ""), ErrConflict)
	}
	return nil
}

// networkTrouble returns why a node cannot mount a network share, or nil.
func networkTrouble(n *Node, v *Volume) *VolumeTrouble {
	if v.Network == nil || n.Attributes[AttrNoShareClient+v.Network.Type] != "true" {
		return nil
	}
	module := map[string]string{VolumeTypeNFS: "nfs", VolumeTypeSMB: "cifs"}[v.Network.Type]
	return &VolumeTrouble{
		fmt.Sprintf("the kernel has no %s client to mount volume %q from %s", netshare.Protocol(v.Network.Type),
			v.Name, v.Network.Source),
		fmt.Sprintf("install the kernel module %s on the node", module),
	}
}

// shareCredentials returns the variables with which an allocation's network shares are mounted.
func (s *Snapshot) shareCredentials(a *Alloc) (variables []*Variable) {
	for _, r := range s.volumeRequests(a) {
		if v := s.Volume(s.volumeKeyOf(a, &r)); v != nil && v.Network != nil && v.Network.Credentials != "" {
			variables = append(variables, s.Variable(v.Network.CredentialsNamespace, v.Network.Credentials))
		}
	}
	return variables
}

// isInlineShare reports whether a mount block of a container has options for Docker's local volume driver, which
// describe a network share. Such a mount does not refer to a volume of the cluster, whatever its source is.
func isInlineShare(mount any) bool {
	found := []any{mount}
	for _, key := range []string{"volume_options", "driver_config", "options"} {
		var below []any
		for _, v := range found {
			block, _ := v.(map[string]any)
			below = append(below, configList(block[key])...)
		}
		found = below
	}
	return slices.ContainsFunc(found, func(v any) bool {
		options, isBlock := v.(map[string]any)
		return !isBlock || len(options) > 0
	})
}

// MountsInlineShares reports whether a container of the group describes a network share in a mount block.
func (g *TaskGroup) MountsInlineShares() bool {
	for i := range g.Tasks {
		t := &g.Tasks[i]
		if DriverOf(t) == "containerd" && (slices.ContainsFunc(configList(t.Config["mount"]), isInlineShare) ||
			slices.ContainsFunc(configList(t.Config["mounts"]), isInlineShare)) {
			return true
		}
	}
	return false
}

// checkUnclaimed returns an error if an allocation on a down node may still be using a remote volume.
func (t *tx) checkUnclaimed(v *Volume) error {
	if !v.Remote() {
		return nil
	}
	users := t.next.remoteUsers(v)
	if len(users) == 0 {
		return nil
	}
	n := t.next.Node(users[0].NodeID)
	return fmt.Errorf("%w may still be running on node %s, which is %s; %s: %w", mentionAlloc(users[0], "", ""),
		n.Name, n.Status, releaseAdvice(n), ErrConflict)
}
