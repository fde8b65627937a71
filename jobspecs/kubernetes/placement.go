package kubernetes

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/drover-io/drover/jobspecs/internal/hclgen"
	"github.com/drover-io/drover/state"
)

const hostnameLabel = "kubernetes.io/hostname"

var labelKey = regexp.MustCompile(`^[\w./-]+$`)

func (c *converter) writePlacement(w *workload, group *hclgen.Body) {
	pod := w.pod

	var required []selectorRequirement
	if pod.NodeName != "" {
		required = append(required, selectorRequirement{pod.field("nodeName"), hostnameLabel, "In",
			[]string{string(pod.NodeName)}})
	}
	for _, key := range sorted(pod.NodeSelector) {
		required = append(required, selectorRequirement{pod.field("nodeSelector"), key, "In",
			[]string{pod.NodeSelector[key]}})
	}
	for _, selector := range append(w.nodeTerms, pod.Affinity.NodeAffinity.Required) {
		required = append(required, c.requirements(selector)...)
	}
	for _, r := range required {
		c.writeRequirement(r, "constraint", group)
	}

	c.writePodAffinity(w, group)
	if w.jobType == state.JobTypeSystem { // it runs on every eligible node, so preferences have no effect
		return
	}

	for _, term := range pod.Affinity.NodeAffinity.Preferred {
		for _, r := range slices.Concat(term.Preference.MatchExpressions, term.Preference.MatchFields) {
			for _, b := range c.writeRequirement(r, "affinity", group) {
				b.SetNonEmpty("weight", term.Weight)
			}
		}
	}
	c.writeSpreads(w, group)
}

// requirements returns the conditions that a node must all meet. A selector's terms are alternatives, which constraints
// can express only for the values of one label.
func (c *converter) requirements(s nodeSelector) (all []selectorRequirement) {
	for i, term := range s.NodeSelectorTerms {
		own := slices.Concat(term.MatchExpressions, term.MatchFields)
		if i == 0 {
			all = own
			continue
		}

		listsValues := func(r []selectorRequirement) bool { return len(r) == 1 && r[0].Operator == "In" }
		if !listsValues(all) || !listsValues(own) || all[0].Key != own[0].Key {
			c.refuse(s.position, "alternatives between different node labels are not supported",
				"give the nodes a common label")
			return nil
		}
		all[0].Values = slices.Concat(all[0].Values, own[0].Values)
	}
	return all
}

// writeRequirement writes constraint or affinity blocks, and returns them.
func (c *converter) writeRequirement(r selectorRequirement, kind string, group *hclgen.Body) (blocks []*hclgen.Body) {
	attribute := c.nodeAttribute(r.position, r.Key)
	add := func(operator, value string) {
		if !c.spend(r.position, 4*nodeCost+len(attribute)+len(value)) {
			return
		}

		b := group.Block(kind)
		b.Set("attribute", attribute)
		setUnless(b, "operator", operator, state.OperandEqual)
		b.SetNonEmpty("value", value)
		blocks = append(blocks, b)
	}

	// A label without a value, such as that of a node's role, only marks the node.
	values := strings.Join(r.Values, ",")
	switch positive := r.Operator == "In" || r.Operator == "Exists"; {
	case values == "" && positive:
		add(state.OperandIsSet, "")
	case values == "":
		add(state.OperandIsNotSet, "")
	case r.Operator == "In" && len(r.Values) > 1:
		add(state.OperandSetContainsAny, values)
	case r.Operator == "Exists" || r.Operator == "DoesNotExist":
		c.fail(r.field("values"), "must be empty for this operator", "remove it")
	default:
		for _, value := range r.Values {
			add(map[string]string{"In": "=", "NotIn": "!=", "Gt": ">", "Lt": "<"}[r.Operator], value)
		}
	}
	return blocks
}

// nodeAttribute returns the runtime variable for a node label.
func (c *converter) nodeAttribute(at position, key string) string {
	switch strings.TrimPrefix(key, "beta.") {
	case hostnameLabel, "metadata.name":
		return reference("node.unique.name")
	case "kubernetes.io/os":
		return reference("attr.kernel.name")
	case "kubernetes.io/arch":
		return reference("attr.cpu.arch")
	}

	if !labelKey.MatchString(key) {
		c.fail(at, "invalid label key", "use letters, digits, and the characters - _ . /")
	}
	c.note(at, "the node label "+shorten(key)+" is read from the meta of nodes; set it in their agent's configuration")
	return reference("meta." + key)
}

func (c *converter) topologyAttribute(at position, key string) string {
	if key == "topology.kubernetes.io/zone" || key == "failure-domain.beta.kubernetes.io/zone" {
		return reference("node.datacenter")
	}
	return c.nodeAttribute(at, key)
}

// selects reports whether a term matches the workload's own pods, and whether it is meant for any others.
func (c *converter) selects(w *workload, term podAffinityTerm) (self, others bool) {
	matched := c.selected(w.namespace, term.LabelSelector)
	inOwnNamespace := len(term.Namespaces) == 0 || slices.Contains(term.Namespaces, w.namespace)

	self = inOwnNamespace && slices.Contains(matched, w)
	if self && c.podsOf(w, term.LabelSelector).isPartial() {
		c.note(term.position, "keeps all pods of the workload apart, although it selects only some")
	}
	return self, !self || len(matched) > 1 || len(term.Namespaces) > 1
}

func (c *converter) writePodAffinity(w *workload, group *hclgen.Body) {
	const problem, alternative = "required affinity between workloads is not supported", "select nodes by a label"

	for _, term := range w.pod.Affinity.PodAffinity.Required {
		c.refuse(term.position, problem, alternative)
	}
	for _, term := range w.pod.Affinity.PodAffinity.Preferred {
		c.note(term.position, "omitted: placement does not prefer the nodes of other allocations")
	}

	for _, term := range w.pod.Affinity.PodAntiAffinity.Required {
		switch _, others := c.selects(w, term); {
		case others:
			c.refuse(term.position, problem, alternative)
		case term.TopologyKey == hostnameLabel:
			group.Block("constraint").Set("distinct_hosts", true)
		default:
			group.Block("constraint").Set("distinct_property", c.topologyAttribute(term.position, term.TopologyKey))
		}
	}
}

func (c *converter) writeSpreads(w *workload, group *hclgen.Body) {
	const defaultWeight = 50

	terms := slices.Clone(w.pod.Affinity.PodAntiAffinity.Preferred)
	for _, s := range w.pod.TopologySpreadConstraints {
		term := podAffinityTerm{position: s.position, LabelSelector: s.LabelSelector, TopologyKey: s.TopologyKey}
		terms = append(terms, weightedPodAffinityTerm{position: s.position, PodAffinityTerm: term})
	}

	weights := map[string]int{}
	for _, term := range terms {
		self, others := c.selects(w, term.PodAffinityTerm)
		if others {
			c.note(term.position, "placement does not avoid the allocations of other jobs")
		}
		if self {
			attribute := c.topologyAttribute(term.position, term.PodAffinityTerm.TopologyKey)
			weights[attribute] = max(weights[attribute], cmp.Or(term.Weight, defaultWeight))
		}
	}

	for _, attribute := range sorted(weights) {
		b := group.Block("spread")
		b.Set("attribute", attribute)
		if len(weights) > 1 {
			setUnless(b, "weight", weights[attribute], defaultWeight)
		}
	}
}
