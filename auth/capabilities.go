package auth

import (
	"cmp"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

// area is a cluster-wide block of a policy, such as node or operator. It holds the access level that the policy grants
// and the minimum level that each capability requires.
type area struct {
	access   string
	required map[api.Capability]string
}

func areas(p *state.ACLPolicy) []area {
	const read, write = state.AccessRead, state.AccessWrite
	return []area{
		{p.Node, map[api.Capability]string{api.CapNodeRead: read, api.CapNodeWrite: write}},
		{p.Agent, map[api.Capability]string{api.CapAgentRead: read, api.CapAgentWrite: write}},
		{p.Operator, map[api.Capability]string{api.CapOperatorRead: read, api.CapOperatorWrite: write,
			api.CapOperatorBackup: write}},
		{p.Image, map[api.Capability]string{api.CapImageRead: read, api.CapImageWrite: write}},
		{p.Volume, map[api.Capability]string{api.CapVolumeRead: read, api.CapVolumeWrite: write}},
	}
}

// capabilitiesByAccess returns the capabilities that each namespace access level grants, as in Nomad.
func capabilitiesByAccess() map[string][]api.Capability {
	read := []api.Capability{api.CapListJobs, api.CapParseJob, api.CapReadJob, api.CapVolumeRead}
	write := slices.DeleteFunc(api.NamespaceCapabilities(), func(c api.Capability) bool {
		return c == api.CapHostAccess || c == api.CapAllocNodeExec || c == api.CapCSIRegisterPlugin
	})
	return map[string][]api.Capability{
		state.AccessRead:  read,
		state.AccessScale: append(slices.Clone(read), api.CapScaleJob),
		state.AccessWrite: append(write, api.CapVolumeRead, api.CapVolumeWrite),
	}
}

// CheckPolicy returns an error if p names an unknown capability.
func CheckPolicy(p *state.ACLPolicy) error {
	known := []string{state.AccessDeny}
	for _, c := range api.NamespaceCapabilities() {
		known = append(known, string(c))
	}
	for i := range p.Namespaces {
		for _, capability := range p.Namespaces[i].Capabilities {
			if !slices.Contains(known, capability) {
				next := "valid capabilities are " + strings.Join(known, ", ")
				if near := cmp.Or(nomadEquivalent(capability), wording.Nearest(capability, known)); near != "" {
					next = "did you mean " + near + "?"
				}
				return api.NewError(api.CodeInvalid, next, "policy %q: namespace %q: unknown capability %.100q",
					p.Name, p.Namespaces[i].Name, capability)
			}
		}
	}
	return nil
}

// nomadEquivalent returns the replacement for a capability that only Nomad has, or "".
func nomadEquivalent(capability string) string {
	switch {
	case strings.HasPrefix(capability, "host-volume-"):
		return `policy = "read" or "write", or volume { policy = "read" } outside the namespace`
	case capability == "read-job-scaling", capability == "read-scaling-policy", capability == "list-scaling-policies":
		return string(api.CapReadJob)
	}
	return ""
}
