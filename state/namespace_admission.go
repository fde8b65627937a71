package state

import (
	"cmp"
	"fmt"
	"strings"
)

// maxViolations limits the number of violations that one error lists.
const maxViolations = 10

// admit returns an error if a namespace does not allow an object. refuses lists the reasons.
func (s *Snapshot) admit(namespace, kind, name string, refuses func(*Namespace) []string) error {
	n := tableOf[Namespace](s).get(namespace)
	if n == nil {
		return s.checkNotDeleted(namespace)
	}

	violations := refuses(n)
	if len(violations) == 0 {
		return nil
	}
	if len(violations) > maxViolations {
		violations = append(violations[:maxViolations], fmt.Sprintf("%d more", len(violations)-maxViolations))
	}
	return fmt.Errorf("%s %q: namespace %q does not allow %s; see `drover namespace status %s`: %w",
		kind, name, n.Name, strings.Join(violations, ", nor "), n.Name, ErrConflict)
}

// CheckNamespace returns an error if a job uses anything that its namespace does not allow.
func (s *Snapshot) CheckNamespace(j *Job) error {
	return s.admit(j.Namespace, "job", j.ID, func(n *Namespace) []string { return n.refusesAt(s.meta.Level, j) })
}

// CheckVolumeNode returns an error if the namespace of a volume may not take space on a node.
func (s *Snapshot) CheckVolumeNode(v *Volume, nodeID string) error {
	return s.admit(cmp.Or(v.Namespace, NamespaceDefault), "volume", v.Name, func(n *Namespace) []string {
		node, pools := s.Node(nodeID), n.NodePoolConfiguration
		if node == nil || pools.allows(NodePoolAll) || pools.allows(PoolOf(node.NodePool)) {
			return nil
		}
		return []string{fmt.Sprintf("node pool %q of node %s", PoolOf(node.NodePool), node.Name)}
	})
}

// ConfinesDownloads reports whether the downloads of a namespace must not have the network access of a node.
func (s *Snapshot) ConfinesDownloads(namespace string) bool {
	n := s.Namespace(namespace)
	return n != nil && !n.Capabilities.allowsNetwork(NetworkHost)
}

// SnapshotShare returns how many MiB of manual snapshots a namespace may have on each node, and the pool volumes whose
// snapshots count. That is 0 and none without a quota for volumes.
func (s *Snapshot) SnapshotShare(namespace string) (limitMB int64, volumes []*Volume) {
	q := s.QuotaOf(namespace)
	if q == nil || q.Resources().Storage.HostVolumesMB <= 0 {
		return 0, nil
	}

	for v := range s.PoolVolumes() {
		if s.QuotaOf(v.Namespace) == q {
			volumes = append(volumes, v)
		}
	}
	return int64(q.Resources().Storage.HostVolumesMB), volumes
}
