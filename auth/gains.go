package auth

import (
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// GainsOverNomad returns what a policy with Nomad's semantics allows only in Drover, as one clause for each kind of
// rule. TestImportedPolicies in e2e/peers compares these clauses with a real Nomad.
func GainsOverNomad(p *state.ACLPolicy) []string {
	return slices.Concat(clusterGains(p, state.AccessWrite), clusterGains(p, state.AccessRead), namespaceGains(p))
}

// NomadWarnings returns the changes to the cluster that the author of a policy would not expect it to allow, judging by
// Nomad.
func NomadWarnings(p *state.ACLPolicy) []string {
	if p.Semantics == state.SemanticsDrover {
		return nil
	}

	shared := *p
	shared.Image, shared.Volume = "", "" // these rules exist only in Drover
	warnings := clusterGains(&shared, state.AccessWrite)

	coversAll := slices.ContainsFunc(p.HostVolumes, func(r state.HostVolumeRule) bool { return r.Name == "*" })
	concernsMounts := len(p.HostVolumes) > 0 || len(namespacesWith(p, api.CapSubmitJob)) > 0
	if concernsMounts && !coversAll && p.Semantics == "" {
		warnings = append(warnings, "unlike in Nomad, jobs can mount the volumes of their namespace that no "+
			`host_volume rule matches; add semantics = "nomad" to deny that, or semantics = "drover" to accept it`)
	}
	return warnings
}

// clusterGains returns the gains that come with one access level of the cluster-wide blocks.
func clusterGains(p *state.ACLPolicy, level string) (gains []string) {
	for _, block := range []struct{ name, access, read, write string }{
		{
			"operator", p.Operator,
			"reading the audit log, the Raft configuration, profiles of agents, invitations, all quotas, and the " +
				"state of the ingress, network, alerts, keys, snapshots, evictions and storage pools",
			"changing and deleting namespaces and quotas, which lifts their restrictions; inviting workers; saving " +
				"and restoring snapshots; changing Raft peers and the leader; recovering the cluster; rotating keys; " +
				"collecting garbage; releasing evictions; configuring the ingress, certificates, network and alerts",
		},
		{
			"node", p.Node,
			"reading all node pools, whatever node_pool rules say",
			"creating, changing and deleting all node pools, and declaring nodes lost or removing them, even servers",
		},
		{"agent", p.Agent, "listing the cluster's members and running host checks", "making agents leave and exit"},
		{"image", p.Image, "listing images", "importing and deleting images"},
		{"volume", p.Volume, "reading volumes", "changing and deleting volumes"},
	} {
		gain := block.read
		if level == state.AccessWrite {
			gain = block.write
		}
		if block.access == level || block.access == state.AccessWrite {
			gains = append(gains, fmt.Sprintf("unlike in Nomad, %s { policy = %q } allows %s", block.name, block.access,
				gain))
		}
	}
	return gains
}

func namespaceGains(p *state.ACLPolicy) (gains []string) {
	var scopes []string
	byScope := map[string][]string{}
	for _, gain := range []struct {
		with api.Capability
		text string
	}{
		{api.CapSubmitJob, "reading any variable through a job's template"},
		{api.CapSubmitJob, "publishing ingress routes with certificates"},
		{api.CapVolumeWrite, "creating, copying, changing and deleting volumes of every type"},
		{api.CapVolumeRead, "reading volumes of every type and CSI plugins"},
		{api.CapAllocExec, "forwarding ports and copying files into tasks and writable volumes"},
		{api.CapReadFS, "exporting the volumes that it may mount"},
		{api.CapReadLogs, "reading the ingress access log"},
		{api.CapReadJob, "reading ingress routes, health problems and placement explanations"},
		{api.CapListJobs, "reading quotas and allocation summaries"},
	} {
		scope := strings.Join(namespacesWith(p, gain.with), ", ")
		if scope != "" && byScope[scope] == nil {
			scopes = append(scopes, scope)
		}
		byScope[scope] = append(byScope[scope], gain.text)
	}

	for _, scope := range scopes {
		gains = append(gains, fmt.Sprintf("in namespace %s, it also allows %s", scope,
			strings.Join(byScope[scope], "; ")))
	}
	return gains
}

// namespacesWith returns the patterns of the namespace rules that grant a capability.
func namespacesWith(p *state.ACLPolicy, c api.Capability) (patterns []string) {
	rights := RightsOf(p)
	for _, n := range p.Namespaces {
		if rights.Allows(c, n.Name) && !slices.Contains(patterns, n.Name) {
			patterns = append(patterns, n.Name)
		}
	}
	return patterns
}
