package compose

import (
	"bytes"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	"go.yaml.in/yaml/v3"

	"github.com/drover-io/drover/jobspecs"
)

// Limits that are checked before the work whose time or memory they bound.
const (
	maxDepth    = 100  // levels of a YAML file
	maxServices = 1000 // per file, including those of disabled profiles
	maxPorts    = 100  // per service, as for any group
)

// checkLimits returns an error if the library would take too long to load a file. The library reports invalid YAML.
func (s Source) checkLimits() error {
	for documents := yaml.NewDecoder(bytes.NewReader(s.Text)); ; {
		var doc yaml.Node
		if documents.Decode(&doc) != nil {
			return nil
		}
		if line := lineBelow(&doc, maxDepth); line > 0 {
			return fmt.Errorf("%s:%d: the values are nested more than %d levels deep", s.Name, line, maxDepth)
		}

		var top struct{ Services yaml.Node }
		if doc.Decode(&top) == nil && len(top.Services.Content) > 2*maxServices {
			return fmt.Errorf("%s: the file has %d services, the limit is %d; split the project", s.Name,
				len(top.Services.Content)/2, maxServices)
		}
	}
}

// lineBelow returns the line of a value that is more than depth levels below n, or 0.
func lineBelow(n *yaml.Node, depth int) int {
	if depth < 0 {
		return n.Line
	}
	for _, child := range n.Content {
		if line := lineBelow(child, depth-1); line > 0 {
			return line
		}
	}
	return 0
}

// checkSize returns an error if the enabled services cannot fit in a job.
func (in Input) checkSize(p *types.Project) error {
	groups := 0
	for _, name := range sorted(p.Services) {
		s := p.Services[name]
		if !strings.HasPrefix(s.NetworkMode, types.ServicePrefix) {
			groups++
		}

		ports := map[uint32]bool{}
		for _, port := range s.Ports {
			ports[port.Target] = true
		}
		if len(ports) > maxPorts {
			return in.tooManyPorts(name, len(ports))
		}
	}

	if groups > jobspecs.MaxGroups {
		return fmt.Errorf("%s: the project has %d services, the limit is %d; split the project", in.Files[0].Name,
			groups, jobspecs.MaxGroups)
	}
	return nil
}

func (in Input) tooManyPorts(service string, n int) error {
	return fmt.Errorf("%s: %s.ports: the service publishes %d ports, the limit is %d; for a large range, replace "+
		"ports with network_mode: host", in.position(service+".ports"), service, n, maxPorts)
}

var portRange = regexp.MustCompile(`(?:^|:)(\d{1,5})-(\d{1,5})(?:/(?:tcp|udp))?$`)

// checkPortRanges anticipates checkSize, because the library takes seconds to expand a large range. It skips the
// services that a profile may disable or another file may change.
func (in Input) checkPortRanges() error {
	var doc struct {
		Services map[string]struct {
			Profiles, Extends any
			Ports             []any
		}
	}
	if len(in.Files) != 1 || yaml.Unmarshal(in.Files[0].Text, &doc) != nil {
		return nil
	}

	for _, name := range sorted(doc.Services) {
		s := doc.Services[name]
		for _, port := range s.Ports {
			m := portRange.FindStringSubmatch(fmt.Sprint(port))
			if m == nil || s.Profiles != nil || s.Extends != nil {
				continue
			}

			first, _ := strconv.Atoi(m[1]) // the pattern matches only digits
			last, _ := strconv.Atoi(m[2])
			if n := last - first + 1; n > maxPorts {
				return in.tooManyPorts(name, n)
			}
		}
	}
	return nil
}
