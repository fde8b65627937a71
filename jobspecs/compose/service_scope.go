package compose

import (
	"errors"
	"regexp"
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
)

// scope returns the metadata from which the cluster learns a service's networks, its names on each of them, and
// who else may connect.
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
	if internal := c.internalNetworks(s); len(internal) > 0 {
		meta[state.MetaInternal] = strings.Join(internal, " ")
	}
	if len(s.extension.allowJobs) > 0 {
		meta[state.MetaAllowJobs] = strings.Join(s.extension.allowJobs, " ")
	}
	if state.IsAlias(s.ContainerName) {
		meta[state.MetaContainerName] = s.ContainerName
	}
	return meta
}

// internalNetworks returns Docker's names of those networks of a service that the project declares as internal.
func (c *converter) internalNetworks(s *service) (names []string) {
	for _, key := range sorted(s.Networks) {
		if s.mode == state.NetworkBridge && c.project.Networks[key].Internal {
			names = append(names, c.networkName(key))
		}
	}
	return names
}

// isInternal reports whether a service has networks, and the project declares all of them as internal.
func (c *converter) isInternal(s *service) bool {
	return len(s.Networks) > 0 && len(c.internalNetworks(s)) == len(s.Networks)
}

// jobNames is the value of x-drover.allow_jobs.
type jobNames []string

// jobReference matches JOB and NAMESPACE/JOB. It has no wildcard, and no placeholder of a secret.
var jobReference = regexp.MustCompile(`^([\w.-]+/)?[\pL\pN_.:@+-]+$`)

func (n *jobNames) decode(value any) error {
	invalid := errors.New("write a list of jobs or projects as NAME or NAMESPACE/NAME, such as [blog, ops/backup]")
	list, isList := value.([]any)
	if !isList {
		return invalid
	}

	for _, element := range list {
		name, isText := element.(string)
		switch {
		case isText && name == "":
			return errEmpty
		case !jobReference.MatchString(name) || secretMarker.MatchString(name):
			return invalid
		case !slices.Contains(*n, name):
			*n = append(*n, name)
		}
	}
	return nil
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
