package prereq

import (
	"maps"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/hashicorp/hcl/v2/hclwrite"
	"github.com/zclconf/go-cty/cty"

	"github.com/drover-io/drover/sched"
	"github.com/drover-io/drover/state"
)

// settings are values for the properties of a node that an operator chooses and the scheduler considers.
type settings map[string]string

// The keys of settings. Except for host networks, they are the names that constraints use.
const (
	keyName       = "node.unique.name"
	keyDatacenter = "node.datacenter"
	keyPool       = "node.pool"
	keyClass      = "node.class"
	prefixMeta    = "meta."
	prefixNetwork = "host_network."
)

// datacenterFor returns a datacenter that the job allows.
func datacenterFor(job *state.Job) string {
	return strings.NewReplacer("*", "1", "?", "1").Replace(job.Datacenters[0])
}

// settingFor returns the setting that meets a constraint, if there is one.
func (c *checker) settingFor(k state.Constraint) (key, value string, known bool) {
	value, known = satisfyingValue(k)
	if isSetConstraint(k) {
		value = c.setFor(k.LTarget)
	}
	key, isVariable := strings.CutPrefix(strings.TrimSuffix(strings.ReplaceAll(k.LTarget, " ", ""), "}"), "${")
	configurable := strings.HasPrefix(key, prefixMeta) ||
		slices.Contains([]string{keyName, keyDatacenter, keyPool, keyClass}, key)
	return key, value, known && isVariable && configurable
}

// settingsFor returns the settings that remove as much of a job's shortfall as settings can.
func (c *checker) settingsFor(job *state.Job, s *sched.Shortfall) settings {
	out := settings{}
	if s.NodePool {
		out[keyPool] = state.PoolOf(job.NodePool)
	}
	if s.Datacenter {
		out[keyDatacenter] = datacenterFor(job)
	}
	for _, k := range s.Constraints {
		if key, value, known := c.settingFor(k); known {
			out[key] = value
		}
	}
	for _, name := range s.HostNetworks {
		if !sched.IsAddress(name) {
			out[prefixNetwork+name] = exampleRange
		}
	}
	return out
}

// applyTo returns the node as it would be with the settings. It does not change n.
func (s settings) applyTo(n *state.Node) *state.Node {
	if len(s) == 0 {
		return n
	}
	out := *n
	out.Meta, out.HostNetworks = map[string]string{}, map[string]string{}
	maps.Copy(out.Meta, n.Meta)
	maps.Copy(out.HostNetworks, n.HostNetworks)
	fields := map[string]*string{
		keyName: &out.Name, keyDatacenter: &out.Datacenter, keyPool: &out.NodePool, keyClass: &out.NodeClass,
	}
	for key, value := range s {
		if name, isMeta := strings.CutPrefix(key, prefixMeta); isMeta {
			out.Meta[name] = value
		} else if name, isNetwork := strings.CutPrefix(key, prefixNetwork); isNetwork {
			out.HostNetworks[name] = value
		} else {
			*fields[key] = value
		}
	}
	return &out
}

// config returns the settings as agent configuration.
func (s settings) config() string {
	f, client := hclwrite.NewEmptyFile(), hclwrite.NewBlock("client", nil)
	set := func(body *hclwrite.Body, name, key string) {
		if value, has := s[key]; has {
			body.SetAttributeValue(name, cty.StringVal(value))
		}
	}
	set(f.Body(), "name", keyName)
	set(f.Body(), "datacenter", keyDatacenter)
	set(client.Body(), "node_pool", keyPool)
	set(client.Body(), "node_class", keyClass)
	meta := s.withPrefix(prefixMeta)
	if slices.ContainsFunc(meta, func(name string) bool { return !hclsyntax.ValidIdentifier(name) }) {
		values := map[string]cty.Value{}
		for _, name := range meta {
			values[name] = cty.StringVal(s[prefixMeta+name])
		}
		client.Body().SetAttributeValue("meta", cty.MapVal(values))
	} else if len(meta) > 0 {
		body := client.Body().AppendNewBlock("meta", nil).Body()
		for _, name := range meta {
			set(body, name, prefixMeta+name)
		}
	}
	for _, name := range s.withPrefix(prefixNetwork) {
		set(client.Body().AppendNewBlock("host_network", []string{name}).Body(), "cidr", prefixNetwork+name)
	}
	if len(client.Body().Attributes())+len(client.Body().Blocks()) > 0 {
		f.Body().AppendBlock(client)
	}
	return string(f.Bytes())
}

// withPrefix returns the sorted keys that have a prefix, without it.
func (s settings) withPrefix(prefix string) (names []string) {
	for key := range s {
		if name, has := strings.CutPrefix(key, prefix); has {
			names = append(names, name)
		}
	}
	return union(names)
}
