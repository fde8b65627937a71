package compose

import (
	"cmp"
	"regexp"
	"strconv"
	"strings"

	"github.com/drover-io/drover/internal/wording"
)

var placementRule = regexp.MustCompile(`^\s*(\S+?)\s*(==|!=)\s*(.*?)\s*$`)

// nodeLabel matches the labels that can be part of an expression.
var nodeLabel = regexp.MustCompile(`^[\w.-]+$`)

// placement writes the constraints and spreads of a service.
func (c *converter) placement(s *service, b *body) {
	at, p := s.Name+".deploy.placement", deployOf(s).Placement
	for _, rule := range p.Constraints {
		m := placementRule.FindStringSubmatch(rule)
		if m == nil || attribute(m[1]) == "" {
			c.note(at, rule+" is ignored: nodes have no such attribute; give them a meta key and add a constraint on "+
				"${meta.KEY}")
			continue
		}
		constraint := b.Block("constraint")
		constraint.SetExpr("attribute", `"`+attribute(m[1])+`"`)
		if m[2] == "!=" {
			constraint.Set("operator", "!=")
		}
		if m[1] == "node.platform.arch" {
			m[3] = architecture(m[3])
		}
		constraint.Set("value", m[3])
		if strings.Contains(m[1], "labels.") {
			c.note(at, "node labels correspond to the meta of agents",
				wording.Command("agent --meta", "",
					strings.TrimSuffix(strings.TrimPrefix(attribute(m[1]), "${meta."), "}")+"="+m[3]))
		}
	}
	c.platform(s, b)
	switch n := int(min(p.MaxReplicas, 10_000)); { // capped by min
	case n == 1:
		b.Block("constraint").Set("distinct_hosts", true)
	case n > 1:
		constraint := b.Block("constraint")
		constraint.SetExpr("distinct_property", `"${node.unique.id}"`)
		constraint.Set("value", strconv.Itoa(n))
	}
	for _, preference := range p.Preferences {
		if a := attribute(preference.Spread); a != "" {
			b.Block("spread").SetExpr("attribute", `"`+a+`"`)
		} else {
			c.note(at, "the spread over "+preference.Spread+" is ignored: nodes have no such attribute")
		}
	}
}

// platform writes the constraint for a platform such as linux/arm64/v8.
func (c *converter) platform(s *service, b *body) {
	os, rest, _ := strings.Cut(s.Platform, "/")
	arch, _, _ := strings.Cut(rest, "/")
	switch {
	case os != "" && os != "linux":
		c.note(s.Name+".platform", s.Platform+" is ignored: write a platform such as linux/amd64")
	case arch != "":
		constraint := b.Block("constraint")
		constraint.SetExpr("attribute", `"${attr.cpu.arch}"`)
		constraint.Set("value", architecture(arch))
	}
}

// architecture returns the name by which nodes report an architecture. Docker also accepts the kernel's names.
func architecture(name string) string {
	return cmp.Or(map[string]string{"x86_64": "amd64", "x86-64": "amd64", "aarch64": "arm64"}[name], name)
}

// attribute returns the Drover attribute for a Swarm node property, or "".
func attribute(name string) string {
	for _, prefix := range []string{"node.labels.", "engine.labels."} {
		if label, ok := strings.CutPrefix(name, prefix); ok && nodeLabel.MatchString(label) {
			return "${meta." + label + "}"
		}
	}
	return map[string]string{
		"node.hostname": "${node.unique.name}", "node.platform.os": "${attr.kernel.name}",
		"node.platform.arch": "${attr.cpu.arch}",
	}[name]
}
