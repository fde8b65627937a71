package upgrade

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/state"
)

// MixGrace is how long agents may run different versions without a warning, as they do during an upgrade by hand.
const MixGrace = time.Hour

// maxListed limits the versions in a warning, and the agents that it names for each.
const maxListed = 3

// VersionedAgent is a server or a worker.
type VersionedAgent struct{ Name, Version string }

// VersionGroup lists the agents that run one version.
type VersionGroup struct {
	Version string
	Agents  []string // names, sorted
}

// VersionGroups returns the groups of agents, which are keyed by ID. The largest group is first. Agents of unknown
// version are left out.
func VersionGroups(agents map[string]VersionedAgent) []VersionGroup {
	names := map[string][]string{}
	for a := range maps.Values(agents) {
		if a.Version != "" {
			names[a.Version] = append(names[a.Version], a.Name)
		}
	}

	var groups []VersionGroup
	for version, agents := range names {
		slices.Sort(agents)
		groups = append(groups, VersionGroup{Version: version, Agents: agents})
	}
	slices.SortFunc(groups, func(a, b VersionGroup) int {
		return cmp.Or(cmp.Compare(len(b.Agents), len(a.Agents)), cmp.Compare(a.Version, b.Version))
	})
	return groups
}

// FindMix returns the groups of the ready nodes and of the live servers, which are keyed by ID. It returns nil if they
// all run one version, or if an upgrade is in progress.
func FindMix(snap *state.Snapshot, servers map[string]VersionedAgent) []VersionGroup {
	if u := snap.Upgrade(); u != nil && u.Active() {
		return nil
	}

	agents := map[string]VersionedAgent{}
	for n := range snap.Nodes() {
		if n.Status == state.NodeStatusReady {
			agents[n.ID] = VersionedAgent{Name: n.Name, Version: n.Attributes["drover.version"]}
		}
	}
	maps.Copy(agents, servers)

	if groups := VersionGroups(agents); len(groups) > 1 {
		return groups
	}
	return nil
}

// MixWarning describes a mix that FindMix has returned.
func MixWarning(mix []VersionGroup) state.Problem {
	var parts []string
	for _, g := range mix {
		parts = append(parts, fmt.Sprintf("%.64s on %s", g.Version, list(g.Agents, ", ")))
	}

	return state.Problem{
		Kind: state.ProblemUpgrade, Subject: state.Subject{Type: "cluster", Name: "Agents"},
		What: fmt.Sprintf("%d different versions are running", len(mix)),
		Why:  "Older agents may lack features and fixes. Versions: " + list(parts, "; ") + ".",
		Suggestions: []state.Suggested{
			{Text: "List the agents and their versions", Command: "drover server members --all"},
			{Text: "See how to upgrade them", Command: "drover upgrade --help"},
		},
	}
}

// HelpersSubject returns the subject of the warning about helper processes that run another version than their agent.
func HelpersSubject() state.Subject { return state.Subject{Type: "cluster", Name: "Helper processes"} }

func list(items []string, separator string) string {
	if len(items) <= maxListed {
		return strings.Join(items, separator)
	}
	return fmt.Sprintf("%s and %d more", strings.Join(items[:maxListed], separator), len(items)-maxListed)
}
