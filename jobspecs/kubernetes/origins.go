package kubernetes

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"io"
	"maps"
	"slices"

	"go.yaml.in/yaml/v3"

	"github.com/drover-io/drover/jobspecs/origin"
	"github.com/drover-io/drover/state"
)

const namespaceNameLabel = "kubernetes.io/metadata.name"

// sources holds the objects that shaped a workload's job.
type sources struct {
	uses       map[*object]use
	references []string
	peers      []state.OriginPeer
	routes     []state.OriginRoute
}

// use describes how a job depends on an object.
type use struct {
	via          string // see state.OriginObject
	onlyPresence bool
}

func (k objectKey) originName() string { return origin.Name(k.namespace, k.kind, k.name) }

func (s *sources) add(o *object, u use) {
	if s.uses == nil {
		s.uses = map[*object]use{}
	}
	if _, known := s.uses[o]; !known || u == (use{}) {
		s.uses[o] = u
	}
}

// refer is like find for an object that a workload names, and records that.
func refer[T any](c *converter, w *workload, kind string, name dnsName) *T {
	key := objectKey{kind, w.namespace, string(name)}
	w.sources.references = append(w.sources.references, key.originName())
	if o := c.objects[key]; o != nil {
		w.sources.add(o, use{via: key.originName()})
	}
	return find[T](c, kind, w.namespace, name)
}

// findSecret is like refer, but records only the reference.
func (t *task) findSecret(name dnsName) *secret {
	t.w.sources.references = append(t.w.sources.references, origin.Name(t.w.namespace, "Secret", string(name)))
	return find[secret](t.converter, "Secret", t.w.namespace, name)
}

// needKeys records a Secret whose list of keys has shaped the job. Others can be left out, as their variables stay.
func (t *task) needKeys(name string) {
	key := objectKey{"Secret", t.w.namespace, name}
	if o := t.objects[key]; o != nil {
		t.w.sources.add(o, use{via: key.originName()})
	}
}

// claimName returns the name of a claim in the workload's origin.
func (w *workload) claimName(claim string) string {
	return origin.Name(w.namespace, "PersistentVolumeClaim", claim)
}

// manifests describes the input, and the origin of each job.
func (c *converter) manifests() origin.Manifests {
	m := origin.Manifests{Origins: map[string]*state.Origin{}}
	if len(c.errors) > 0 {
		return m
	}

	described, byTarget := map[*object]state.OriginObject{}, map[string][]*object{}
	idle := map[string][]state.OriginObject{} // by namespace
	for _, o := range slices.SortedFunc(maps.Values(c.objects), compareObjects) {
		d := state.OriginObject{Name: o.originName(), Digest: o.digest(), Targets: o.targets()}
		if s := o.podSelector(); s != nil {
			d.Selector = append(inNamespace(o.namespace), s.terms("")...)
			selected := c.selected(o.namespace, s)
			for _, w := range selected {
				c.recordSelection(o, w)
			}
			if len(selected) == 0 && o.kind == "NetworkPolicy" {
				idle[o.namespace] = append(idle[o.namespace], origin.Idle(d))
			}
		}
		for _, target := range d.Targets {
			byTarget[target] = append(byTarget[target], o)
		}
		described[o], m.Objects = d, append(m.Objects, d)
	}

	for _, w := range c.workloads {
		w.recordTargeting(byTarget)
		record := c.originOf(w, described)
		for _, d := range idle[w.namespace] {
			if c.spend(w.root, nodeCost+termsCost(d.Selector)) {
				record.Objects = append(record.Objects, d)
			}
		}
		m.Origins[origin.Key(w.namespace, w.name)] = record
	}
	return m
}

// recordSelection records an object that selects a workload, and the clients that it admits.
func (c *converter) recordSelection(o *object, w *workload) {
	w.sources.add(o, use{})
	policy, isPolicy := o.value.(*networkPolicySpec)
	if !isPolicy || w.allowFrom == nil {
		return
	}

	for _, rule := range policy.Ingress {
		for _, p := range rule.From {
			terms := inNamespace(o.namespace)
			if p.NamespaceSelector != nil {
				terms = p.NamespaceSelector.terms(origin.NamespaceLabel)
				c.recordNamespaces(w, p.NamespaceSelector)
			}

			terms = append(terms, cmp.Or(p.PodSelector, &labelSelector{}).terms("")...)
			if cmp.Or(p.PodSelector, p.NamespaceSelector) != nil && c.spend(p.position, termsCost(terms)) {
				w.sources.peers = append(w.sources.peers, state.OriginPeer{Selector: terms})
			}
		}
	}
}

// recordNamespaces records the Namespaces whose labels decide whether a policy admits their pods.
func (c *converter) recordNamespaces(w *workload, s *labelSelector) {
	for o := range each[namespace](c, "Namespace") {
		unlabeled := map[string]string{namespaceNameLabel: o.name}
		affordable := c.spend(s.position, nodeCost+s.size()+len(o.meta.Labels))
		if affordable && s.matches(c.namespaceLabels(o.name)) != s.matches(unlabeled) {
			w.sources.add(o, use{})
		}
	}
}

// recordTargeting records the workload's Services, and the objects that name them or the workload.
func (w *workload) recordTargeting(byTarget map[string][]*object) {
	targets := []string{w.originName()}
	for _, s := range w.services {
		if o := s.spec.object; o != nil {
			w.sources.add(o, use{})
			targets = append(targets, o.originName())
		}
	}

	for _, target := range unique(targets) {
		for _, o := range byTarget[target] {
			w.sources.add(o, use{})
		}
	}
}

func (c *converter) originOf(w *workload, described map[*object]state.OriginObject) *state.Origin {
	out := &state.Origin{
		Kind: w.kind, KeepCount: w.omitsReplicas(), Labels: maps.Clone(w.podMeta.Labels),
		References: unique(w.sources.references), Peers: w.sources.peers, Routes: w.sources.routes,
	}
	for key, value := range c.namespaceLabels(w.namespace) {
		if c.spend(w.root, nodeCost+len(key)+len(value)) {
			out.Labels[origin.NamespaceLabel+key] = value
		}
	}

	for _, o := range slices.SortedFunc(maps.Keys(w.sources.uses), compareObjects) {
		d, u := described[o], w.sources.uses[o]
		if u.onlyPresence {
			d = state.OriginObject{Name: d.Name}
		}
		d.Via = u.via

		if d.Digest != origin.NoEffect && c.spend(w.root, nodeCost*(1+len(d.Targets))+termsCost(d.Selector)) {
			out.Objects = append(out.Objects, d)
		}
	}
	return out
}

func (w *workload) omitsReplicas() bool {
	if spec, ok := w.value.(*deploymentSpec); ok {
		return spec.Replicas == nil
	}
	return w.stateful != nil && w.stateful.Replicas == nil
}

func (c *converter) namespaceLabels(name string) map[string]string {
	labels := map[string]string{}
	if ns := find[namespace](c, "Namespace", "", dnsName(name)); ns != nil {
		maps.Copy(labels, ns.Metadata.Labels)
	}
	labels[namespaceNameLabel] = name
	return labels
}

// podSelector returns the selector for the pods that an object applies to, or nil.
func (o *object) podSelector() *labelSelector {
	switch spec := o.value.(type) {
	case *serviceSpec:
		if len(spec.Selector) > 0 {
			return spec.selector()
		}
	case *podDisruptionBudgetSpec:
		return spec.Selector
	case *networkPolicySpec:
		if len(spec.PolicyTypes) == 0 || slices.Contains(spec.PolicyTypes, "Ingress") {
			return &spec.PodSelector
		}
	}
	return nil
}

// targets returns the Services or the workload that an object names.
func (o *object) targets() []string {
	if spec, ok := o.value.(*horizontalPodAutoscalerSpec); ok {
		return []string{origin.Name(o.namespace, spec.ScaleTargetRef.Kind, spec.ScaleTargetRef.Name)}
	}
	return unique(o.backends)
}

func inNamespace(name string) []state.OriginTerm {
	return []state.OriginTerm{{Key: origin.NamespaceLabel + namespaceNameLabel, Values: []string{name}}}
}

func (s *labelSelector) terms(prefix string) (all []state.OriginTerm) {
	for _, key := range sorted(s.MatchLabels) {
		all = append(all, state.OriginTerm{Key: prefix + key, Values: []string{s.MatchLabels[key]}})
	}
	for _, e := range s.MatchExpressions {
		negated := e.Operator == "NotIn" || e.Operator == "DoesNotExist"
		all = append(all, state.OriginTerm{Key: prefix + e.Key, Values: unique(e.Values), Not: negated})
	}
	return all
}

func termsCost(terms []state.OriginTerm) (cost int) {
	for _, t := range terms {
		cost += nodeCost + len(t.Key)
		for _, value := range t.Values {
			cost += 4 + len(value)
		}
	}
	return cost
}

// digest summarizes the parts of an object that can shape other objects' jobs. Digests are stored, so a change to this
// function makes all objects appear changed.
func (o *object) digest() string {
	sum := sha256.New()
	switch {
	case isWorkload(o.kind), o.kind == "Secret", o.decrypted: // readers of the job could test guesses against a digest
		return ""
	case o.kind == "ServiceAccount" && isEmpty(o.root.field("imagePullSecrets").node):
		return origin.NoEffect
	case o.kind == "Namespace":
		digestNode(sum, o.root.field("metadata", "labels").node)
	case o.kind == "Service" || o.kind == "Ingress" || o.kind == "HTTPRoute":
		for _, key := range sorted(o.meta.Annotations) {
			if !bookkeeping().MatchString(key) {
				fmt.Fprintf(sum, "%q=%q", key, o.meta.Annotations[key])
			}
		}
	}

	for _, name := range []string{"spec", "data", "binaryData", "imagePullSecrets"} {
		digestNode(sum, o.root.field(name).node)
	}
	return fmt.Sprintf("%x", sum.Sum(nil)[:8])
}

// digestNode writes a value in a form that does not depend on its formatting or the order of its keys.
func digestNode(w io.Writer, n *yaml.Node) {
	switch n = resolve(n); {
	case isNull(n):
	case n.Kind == yaml.MappingNode:
		values := map[string]*yaml.Node{}
		for key, value := range entries(n) {
			values[key.Value] = cmp.Or(values[key.Value], value)
		}

		fmt.Fprint(w, "{")
		for _, key := range sorted(values) {
			fmt.Fprintf(w, "%q", key)
			digestNode(w, values[key])
		}
	default:
		fmt.Fprintf(w, "%d:%s", len(n.Value), n.Value)
		for _, element := range n.Content {
			digestNode(w, element)
		}
	}
	fmt.Fprint(w, ";")
}
