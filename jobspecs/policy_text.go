package jobspecs

import (
	"github.com/hashicorp/hcl/v2/hclwrite"
	"github.com/zclconf/go-cty/cty"

	"github.com/drover-io/drover/state"
)

// PolicyText formats a policy as HCL that ParsePolicy accepts.
func PolicyText(p *state.ACLPolicy) string {
	f := hclwrite.NewEmptyFile()
	setStrings(f.Body(), "semantics", p.Semantics)
	for i := range p.Namespaces {
		n := &p.Namespaces[i]
		b := f.Body().AppendNewBlock("namespace", []string{n.Name}).Body()
		setStrings(b, "policy", n.Access)
		setStrings(b, "capabilities", "", n.Capabilities...)
		if len(n.Variables) == 0 {
			continue
		}
		paths := b.AppendNewBlock("variables", nil).Body()
		for _, v := range n.Variables {
			setStrings(paths.AppendNewBlock("path", []string{v.Path}).Body(), "capabilities", "", v.Capabilities...)
		}
	}
	for _, v := range p.HostVolumes {
		setStrings(f.Body().AppendNewBlock("host_volume", []string{v.Name}).Body(), "policy", v.Access)
	}
	for _, area := range [][2]string{{"node", p.Node}, {"agent", p.Agent}, {"operator", p.Operator}, {"image", p.Image},
		{"volume", p.Volume}} {
		if area[1] != "" {
			setStrings(f.Body().AppendNewBlock(area[0], nil).Body(), "policy", area[1])
		}
	}
	return string(hclwrite.Format(f.Bytes()))
}

// setStrings writes an attribute that is a string or a list of strings. It omits empty values.
func setStrings(b *hclwrite.Body, name, word string, list ...string) {
	if word == "" && len(list) == 0 {
		return
	}
	value := cty.StringVal(word)
	if len(list) > 0 {
		all := make([]cty.Value, len(list))
		for i := range list {
			all[i] = cty.StringVal(list[i])
		}
		value = cty.TupleVal(all)
	}
	b.SetAttributeValue(name, value)
}
