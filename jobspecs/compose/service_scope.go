package compose

import (
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
)

// scope returns the metadata from which the cluster learns a service's networks, and its names on each of them.
func (c *converter) scope(s *service) map[string]string {
	meta := map[string]string{}
	if s.mode == state.NetworkBridge {
		for key, attachment := range s.Networks {
			names := []string{s.Name, s.ContainerName, s.Hostname}
			if attachment != nil {
				names = append(names, attachment.Aliases...)
			}
			meta[state.MetaNetworkPrefix+c.networkName(key)] = strings.Join(validAliases(names), " ")
		}
	}

	// With network_mode, a service has no names on any network, but still belongs to the project.
	if len(meta) == 0 {
		meta[state.MetaNetworkPrefix+s.mode] = ""
	}
	if state.IsAlias(s.ContainerName) {
		meta[state.MetaContainerName] = s.ContainerName
	}
	return meta
}

// networkName returns Docker's name for one of the project's networks.
func (c *converter) networkName(key string) string {
	name := c.project.Networks[key].Name
	if name == "" || secretMarker.MatchString(name) {
		return c.project.Name + "_" + key
	}
	return name
}

func validAliases(names []string) (valid []string) {
	for _, name := range names {
		if state.IsAlias(name) && !slices.Contains(valid, name) {
			valid = append(valid, name)
		}
	}
	return valid
}
