package prereq

import (
	"fmt"
	"maps"
	"slices"

	"github.com/hashicorp/hcl/v2/hclwrite"
	"github.com/zclconf/go-cty/cty"

	"github.com/drover-io/drover/runtime/containerd"
	"github.com/drover-io/drover/state"
)

// containerSettings collects what containers request and nodes do not allow. The scheduler does not consider these
// settings, so every node that can get a task needs them.
type containerSettings struct {
	needed containerd.Policy // the lists include what the nodes allow already, because a setting replaces a list
	nodes  map[string]bool
	jobs   []state.JobKey
}

// collect adds what the tasks of a group need on nodes.
func (s *containerSettings) collect(job *state.Job, g *state.TaskGroup, nodes []*state.Node) {
	for i := range g.Tasks {
		if state.DriverOf(&g.Tasks[i]) != "containerd" {
			continue
		}
		missingFor := map[string]containerd.Policy{} // by a node's policy, of which a cluster has few
		for _, n := range nodes {
			allowed := containerd.PolicyOf(n.Attributes)
			key := fmt.Sprintf("%#v", allowed)
			missing, known := missingFor[key]
			if !known {
				missing = allowed.Missing(g.Tasks[i].Config)
				missingFor[key] = missing
				s.merge(allowed, missing)
			}
			if !isEmpty(missing) {
				s.addNode(job, n)
			}
		}
	}
}

func isEmpty(p containerd.Policy) bool {
	return !p.Privileged && !p.Unconfined && !p.HostPaths && len(p.Caps)+len(p.Devices) == 0
}

func (s *containerSettings) addNode(job *state.Job, n *state.Node) {
	if s.nodes == nil {
		s.nodes = map[string]bool{}
	}
	s.nodes[n.Name] = true
	s.jobs = addJob(s.jobs, job)
}

// merge adds what is missing on a node that has the policy allowed.
func (s *containerSettings) merge(allowed, missing containerd.Policy) {
	s.needed.Privileged = s.needed.Privileged || missing.Privileged
	s.needed.Unconfined = s.needed.Unconfined || missing.Unconfined
	s.needed.HostPaths = s.needed.HostPaths || missing.HostPaths
	if len(missing.Caps) > 0 {
		if allowed.Caps == nil {
			allowed.Caps = containerd.DefaultCaps()
		}
		s.needed.Caps = union(s.needed.Caps, allowed.Caps, missing.Caps)
	}
	if len(missing.Devices) > 0 {
		s.needed.Devices = union(s.needed.Devices, allowed.Devices, missing.Devices)
	}
}

func union(lists ...[]string) []string {
	all := slices.Concat(lists...)
	slices.Sort(all)
	return slices.Compact(all)
}

// prerequisite returns one configuration that allows everything that was collected, or nil if nothing is missing.
func (s *containerSettings) prerequisite() *state.Prerequisite {
	if len(s.jobs) == 0 {
		return nil
	}
	f := hclwrite.NewEmptyFile()
	driver := f.Body().AppendNewBlock("drivers", nil).Body().AppendNewBlock("containerd", nil).Body()
	if s.needed.Privileged {
		driver.SetAttributeValue("allow_privileged", cty.True)
	}
	if s.needed.Unconfined {
		driver.SetAttributeValue("allow_unconfined", cty.True)
	}
	setList(driver, "allow_caps", s.needed.Caps)
	setList(driver, "allow_devices", s.needed.Devices)
	if s.needed.HostPaths {
		driver.AppendNewBlock("volumes", nil).Body().SetAttributeValue("enabled", cty.True)
	}
	return &state.Prerequisite{
		Kind: state.PrerequisiteNodeSetting, Jobs: s.jobs, Config: string(f.Bytes()),
		Summary: fmt.Sprintf("Containers request access to the host that is not allowed on %s. If you trust everyone "+
			"who can run jobs there, configure:", nodeList(slices.Collect(maps.Keys(s.nodes)))),
	}
}

// setList sets an attribute to a list, unless the list is empty.
func setList(body *hclwrite.Body, name string, list []string) {
	var values []cty.Value
	for _, v := range list {
		values = append(values, cty.StringVal(v))
	}
	if len(values) > 0 {
		body.SetAttributeValue(name, cty.ListVal(values))
	}
}
