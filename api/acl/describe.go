package acl

import (
	"cmp"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/nearest"
	"github.com/drover-io/drover/state"
)

// area is a part of the cluster that policies speak of: the capabilities there, and the word that each needs at least.
type area struct {
	access string
	may    map[api.Capability]string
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

// namespaceWords are the capabilities that a word for a namespace stands for, as in Nomad.
func namespaceWords() map[string][]api.Capability {
	read := []api.Capability{api.CapListJobs, api.CapParseJob, api.CapReadJob, api.CapVolumeRead}
	write := slices.DeleteFunc(api.NamespaceCapabilities(),
		func(c api.Capability) bool { return c == api.CapAllocNodeExec })
	return map[string][]api.Capability{
		state.AccessRead:  read,
		state.AccessScale: append(slices.Clone(read), api.CapScaleJob),
		state.AccessWrite: append(write, api.CapVolumeRead, api.CapVolumeWrite),
	}
}

// Check refuses capabilities that there are not.
func Check(p *state.ACLPolicy) error {
	known := []string{state.AccessDeny}
	for _, c := range api.NamespaceCapabilities() {
		known = append(known, string(c))
	}
	for i := range p.Namespaces {
		for _, word := range p.Namespaces[i].Capabilities {
			if !slices.Contains(known, word) {
				next := "they are " + strings.Join(known, ", ")
				if near := cmp.Or(elsewhere(word), nearest.Name(word, known)); near != "" {
					next = "did you mean " + near + "?"
				}
				return api.NewError(api.CodeInvalid, next, "policy %q: namespace %q: there is no capability %.100q",
					p.Name, p.Namespaces[i].Name, word)
			}
		}
	}
	return nil
}

// elsewhere is what takes the place of a capability that Nomad has, "" for none.
func elsewhere(word string) string {
	switch {
	case strings.HasPrefix(word, "csi-"), strings.HasPrefix(word, "host-volume-"):
		return `policy = "read" or "write", or volume { policy = "read" } outside the namespace`
	case word == "read-job-scaling", word == "read-scaling-policy", word == "list-scaling-policies":
		return string(api.CapReadJob)
	}
	return ""
}
