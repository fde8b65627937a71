package compose

import (
	"fmt"

	"go.yaml.in/yaml/v3"
)

// maxChains limits the chains of depends_on in a project. The library follows each one in search of a cycle, and their
// number can double with every service.
const maxChains = 2_000_000

// checkChains returns an error if the library would take too long to check the dependencies of the services.
func (in Input) checkChains() error {
	dependencies := in.dependencies()
	chains := map[string]int{} // that start at a service; a cycle ends them, and the library reports it

	var count func(service string) int
	count = func(service string) int {
		if n, seen := chains[service]; seen {
			return n
		}

		n := 1
		chains[service] = n
		for _, other := range sorted(dependencies[service]) {
			n = min(n+count(other), maxChains)
		}
		chains[service] = n
		return n
	}

	total := 0
	for _, service := range sorted(dependencies) {
		if total += count(service); total >= maxChains {
			return fmt.Errorf("%s: %s.depends_on: the dependencies form too many chains to check; remove those that "+
				"a service already has through another one", in.position(service+".depends_on"), service)
		}
	}
	return nil
}

// dependencies returns the entries of depends_on that the files spell out, by service.
func (in Input) dependencies() map[string]map[string]bool {
	all := map[string]map[string]bool{}
	for _, f := range in.Files {
		var doc struct {
			Services map[string]struct {
				DependsOn any `yaml:"depends_on"`
			}
		}
		_ = yaml.Unmarshal(f.Text, &doc) // the library reports invalid files

		for name, s := range doc.Services {
			if all[name] == nil {
				all[name] = map[string]bool{}
			}

			list, _ := s.DependsOn.([]any)
			for _, other := range list {
				all[name][fmt.Sprint(other)] = true
			}
			conditions, _ := s.DependsOn.(map[string]any)
			for other := range conditions {
				all[name][other] = true
			}
		}
	}
	return all
}
