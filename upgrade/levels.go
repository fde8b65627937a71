package upgrade

import (
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
)

// SnapshotFile, in a server's data directory, has the state from before the latest upgrade. The agents of all releases
// write it before they have the new binary validate their configuration.
const SnapshotFile = "before-upgrade.snap"

// maxNamedAgents limits the names in an error. Agents report only the start of the output of a failed validation.
const maxNamedAgents = 5

// CheckCluster returns why a running cluster cannot be upgraded to this version, or nil.
func CheckCluster(snap *state.Snapshot) error {
	if snap.Level() < feature.MinLevel {
		return fmt.Errorf("the cluster is at feature level %d, and this version needs level %d: first upgrade it to "+
			"Drover %s, and run `drover upgrade finalize`", snap.Level(), feature.MinLevel, feature.MinRelease)
	}

	// A node that is down may never return, and runs nothing that the cluster relies on.
	var old []string
	for n := range snap.PresentNodes() {
		if n.Level < feature.MinLevel && n.Status != state.NodeStatusDown {
			old = append(old, n.Name)
		}
	}
	return CheckAgents(old)
}

// CheckAgents returns an error unless the list of the nodes whose agents lack feature.MinLevel is empty. Servers of
// this version would refuse their next registration.
func CheckAgents(old []string) error {
	if len(old) == 0 {
		return nil
	}

	names := strings.Join(slices.Sorted(slices.Values(old))[:min(len(old), maxNamedAgents)], ", ")
	if more := len(old) - maxNamedAgents; more > 0 {
		names += fmt.Sprintf(" and %d more", more)
	}
	return fmt.Errorf("first upgrade these nodes to Drover %s, because their agents are too old for this version: %s",
		feature.MinRelease, names)
}
