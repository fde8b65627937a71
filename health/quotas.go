package health

import (
	"fmt"
	"maps"
	"slices"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

// checkQuotas reports namespaces whose quota does not exist, or whose snapshots have reached their share.
func (o *overview) checkQuotas() {
	for n := range o.snap.Namespaces() {
		if n.Quota == "" || !o.visible(n.Name) {
			continue
		}

		p := state.Problem{
			Kind: state.ProblemQuota, Subject: state.Subject{Type: "namespace", ID: n.Name, Name: n.Name},
			Suggestions: []state.Suggested{
				{Text: "View the namespace", Command: wording.Command("namespace status", "", n.Name)},
			},
		}
		if o.snap.Quota(n.Quota) == nil {
			p.What = "namespace's quota does not exist"
			p.Why = fmt.Sprintf("Its resources are not limited until you create quota %q with `drover quota apply`.",
				n.Quota)
			o.warn(p)
		} else if p.Why = o.exhaustedSnapshotShare(n.Name); p.Why != "" {
			p.What = "namespace has reached its share of snapshot space"
			o.warn(p)
		}
	}
}

// exhaustedSnapshotShare describes a node that refuses a namespace's manual snapshots, or returns "".
func (o *overview) exhaustedSnapshotShare(namespace string) string {
	limitMB, volumes := o.snap.SnapshotShare(namespace)
	usedMB := map[string]int64{} // by node ID
	for _, v := range volumes {
		for _, m := range v.Pool.Members {
			usedMB[m.NodeID] += m.Status.SnapshotsMB
		}
	}

	for _, id := range slices.Sorted(maps.Keys(usedMB)) {
		if n := o.snap.Node(id); n != nil && usedMB[id] >= limitMB {
			return fmt.Sprintf("Its manual snapshots use %d of %d MiB on node %s, which refuses further snapshots, "+
				"restores and imports. Delete some, or raise host_volumes in its quota.", usedMB[id], limitMB, n.Name)
		}
	}
	return ""
}
