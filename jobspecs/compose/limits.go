package compose

import (
	"bytes"
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	"go.yaml.in/yaml/v3"

	"github.com/drover-io/drover/internal/hcltext"
	"github.com/drover-io/drover/jobspecs"
)

// Limits that are checked before the work whose time or memory they bound.
const (
	maxDepth    = 100      // levels of a YAML file
	maxServices = 1000     // per file, including those of disabled profiles
	maxEnvBytes = 16 << 20 // of an env file's values, with the variables in them expanded
	maxPorts    = 100      // per service, as for any group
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

var (
	envAssignment = regexp.MustCompile(`^\s*(?:export\s+)?([\w.-]+)\s*[=:]`)
	envReference  = regexp.MustCompile(`\$\{?(\w+)`)
)

// checkExpansion returns an error if the variables in env files would expand beyond the limit. It estimates their
// sizes, because a few lines that each double a value exhaust the memory. The reader reports unreadable files.
func checkExpansion(files []string) error {
	sizes, total := map[string]int{}, 0
	for _, file := range files {
		if info, err := os.Stat(file); err != nil || !info.Mode().IsRegular() {
			continue // a pipe can be read only once
		}
		text, _ := os.ReadFile(file)

		isLineEnd := func(r rune) bool { return r == '\n' || r == '\r' }
		name := "" // a quoted value can continue on the next lines
		for line := range strings.FieldsFuncSeq(string(hcltext.ToUTF8(text)), isLineEnd) {
			size := len(line)
			for _, m := range envReference.FindAllStringSubmatch(line, -1) {
				size = min(size+sizes[m[1]], maxEnvBytes+1)
			}

			if m := envAssignment.FindStringSubmatch(line); m != nil {
				name, sizes[m[1]] = m[1], 0
			}
			sizes[name] += size
			if total += size; total > maxEnvBytes {
				return fmt.Errorf("%s: the values exceed %d MiB with their variables expanded", file, maxEnvBytes>>20)
			}
		}
	}
	return nil
}

// checkEnvFiles calls checkExpansion for the env_file of each service.
func checkEnvFiles(p *types.Project) error {
	checked := map[string]bool{}
	for _, name := range sorted(p.Services) {
		var files []string
		for _, f := range p.Services[name].EnvFiles {
			if f.Format != "raw" {
				files = append(files, f.Path)
			}
		}

		if key := strings.Join(files, "\n"); !checked[key] {
			checked[key] = true
			if err := checkExpansion(files); err != nil {
				return err
			}
		}
	}
	return nil
}
