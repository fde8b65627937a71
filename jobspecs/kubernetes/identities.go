package kubernetes

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
)

// identities returns the services by which allow_from names the admitted pods of a workload.
func (c *converter) identities(w *workload, a *admission) (names []string) {
	labels := make([]map[string]string, len(a.clients[w]))
	for i, from := range a.clients[w] {
		if labels[i] = c.requiredLabels(from, a); from.index == allPods && len(labels[i]) == 0 {
			return []string{c.identity(w)}
		}
	}

	for i, from := range a.clients[w] {
		if from.index == allPods {
			names = append(names, c.labelIdentity(w, labels[i]))
		} else {
			names = append(names, c.podIdentity(w, from.index))
		}
	}
	return unique(names)
}

// requiredLabels returns the labels that a client's old pods need during a rollout. It omits those for which the
// policies admit other values too, because a selector holds only one.
func (c *converter) requiredLabels(from client, a *admission) map[string]string {
	w, s := from.workload, from.selector
	labels, used := w.versionLabels(s.MatchLabels), map[string]string{}
	maps.Copy(used, labels)
	for _, e := range s.MatchExpressions {
		used[e.Key] = ""
	}
	if used = w.versionLabels(used); len(used) == 0 {
		return nil
	}

	for _, p := range a.peers {
		other := cmp.Or(p.PodSelector, &labelSelector{})
		if !c.spend(s.position, nodeCost+other.size()) {
			return nil
		}
		for key, value := range other.MatchLabels {
			if labels[key] != value {
				delete(labels, key)
			}
		}
	}

	if len(labels) < len(used) || from.index != allPods {
		c.note(s.position, "during a rollout, admits or refuses the old pods of "+w.String()+" by its new labels")
	} else {
		c.note(s.position, "if "+w.String()+" drops these labels, its old pods lose access before they are replaced")
	}
	return labels
}

// labelIdentity is like identity, for the pods that have some labels.
func (c *converter) labelIdentity(w *workload, labels map[string]string) string {
	name := fmt.Sprintf("%s-pods-%08x", dnsLabel(w.name, 48), checksum(fmt.Sprint(w.name, labels)))
	return c.addIdentity(&serviceBlock{name: name, spec: &serviceSpec{Selector: labels}, workload: w})
}

// podIdentity is like identity, for one pod.
func (c *converter) podIdentity(w *workload, index int) string {
	name := fmt.Sprintf("%s-%d-%08x", dnsLabel(w.name, 40), index, checksum(w.name))
	return c.addIdentity(&serviceBlock{name: name, spec: &serviceSpec{}, workload: w, index: &index})
}

// addIdentity adds a service to its workload unless that has it already, and returns its name.
func (c *converter) addIdentity(s *serviceBlock) string {
	w := s.workload
	sameName := func(b *serviceBlock) bool { return b.name == s.name }

	if c.spend(w.root, len(w.services)) && !slices.ContainsFunc(w.services, sameName) {
		w.services = append(w.services, s)
	}
	return s.name
}

// identity returns the name of a service that only the workload provides, and adds one if there is none.
func (c *converter) identity(w *workload) string {
	isForeign := func(b *serviceBlock) bool { return b.workload != w }
	for _, s := range w.services {
		isPartial := s.index != nil || s.spec.object == nil && len(s.spec.Selector) > 0
		if !isPartial && !slices.ContainsFunc(s.spec.blocks, isForeign) {
			return s.name
		}
	}

	name := dnsLabel(w.name, 48) + "-pods"
	if name != w.name+"-pods" || c.objects[objectKey{"Service", w.namespace, name}] != nil {
		name += fmt.Sprintf("-%08x", checksum(w.name))
	}
	w.services = append(w.services, &serviceBlock{name: name, spec: &serviceSpec{}, workload: w})
	return name
}
