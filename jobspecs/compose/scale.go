package compose

import (
	"fmt"
	"maps"

	"github.com/compose-spec/compose-go/v2/types"
)

// scales returns Input.Scale with the kept entries that still apply.
func (in Input) scales(p *types.Project) map[string]int {
	all := map[string]int{}
	for name, n := range in.KeptScale {
		if _, enabled := p.Services[name]; enabled {
			all[name] = n
		}
	}
	maps.Copy(all, in.Scale)
	return all
}

// scaleServices applies them.
func (in Input) scaleServices(p *types.Project) error {
	in.Scale = in.scales(p)
	for _, name := range sorted(in.Scale) {
		s, enabled := p.Services[name]
		disabled, exists := p.DisabledServices[name]
		switch {
		case exists:
			return fmt.Errorf("--scale: service %q belongs to a profile; add --profile %s", name, disabled.Profiles[0])
		case !enabled:
			return fmt.Errorf("--scale: the project has no service %q", name)
		case in.Scale[name] > 1 && s.ContainerName != "":
			return fmt.Errorf("--scale: service %q cannot have replicas, because it has a container_name", name)
		}

		s.SetScale(in.Scale[name])
		p.Services[name] = s
	}
	return nil
}
