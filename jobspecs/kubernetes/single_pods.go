package kubernetes

import (
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/drover-io/drover/jobspecs/internal/hclgen"
)

// podSet holds the pods of a workload that a selector matches, at any count.
type podSet struct {
	most       bool  // whether it matches the pods whose index is not in exceptions
	exceptions []int // ascending
}

func (p podSet) isEmpty() bool      { return !p.most && !p.isPartial() }
func (p podSet) isPartial() bool    { return len(p.exceptions) > 0 }
func (p podSet) has(index int) bool { return p.most != slices.Contains(p.exceptions, index) }

// indexLabels returns the labels by which Kubernetes tells a pod of an indexed workload from the others.
func (w *workload) indexLabels(index int) map[string]string {
	switch n := strconv.Itoa(index); {
	case w.stateful != nil:
		return map[string]string{podNameLabel: w.name + "-" + n, "apps.kubernetes.io/pod-index": n}
	case w.isIndexed():
		return map[string]string{"batch.kubernetes.io/job-completion-index": n}
	}
	return nil
}

// podsOf returns the pods of a workload that a selector matches.
func (c *converter) podsOf(w *workload, s *labelSelector) podSet {
	indexes, mentioned := s.indexesOf(w)
	if !mentioned {
		return podSet{most: s.matches(w.podMeta.Labels)}
	}
	if !c.spend(s.position, len(w.podMeta.Labels)+len(indexes)*(nodeCost+s.size())) {
		return podSet{}
	}

	labels := maps.Clone(w.podMeta.Labels)
	matches := func(index int) bool {
		maps.Copy(labels, w.indexLabels(index))
		return s.matches(labels)
	}

	most := matches(math.MaxInt)
	return podSet{most, slices.DeleteFunc(indexes, func(index int) bool { return matches(index) == most })}
}

// indexesOf returns the indexes that the selector names, and whether it uses any of the workload's indexLabels.
func (s *labelSelector) indexesOf(w *workload) (indexes []int, mentioned bool) {
	add := func(values ...string) {
		mentioned = true
		for _, v := range values {
			if n, err := strconv.ParseUint(strings.TrimPrefix(v, w.name+"-"), 10, 31); err == nil {
				indexes = append(indexes, int(n))
			}
		}
	}

	for key := range w.indexLabels(0) {
		if value, found := s.MatchLabels[key]; found {
			add(value)
		}
		for _, e := range s.MatchExpressions {
			if e.Key == key {
				add(e.Values...)
			}
		}
	}

	slices.Sort(indexes)
	return slices.Compact(indexes), mentioned
}

// isWhole reports whether a partial selection is the workload's only pod.
func (p podSet) isWhole(w *workload) bool { return w.count <= 1 && p.has(0) }

// widen reports whether a partial selection can stand for its workload, and then keeps that from being scaled.
func (c *converter) widen(at position, w *workload, pods podSet) bool {
	if !pods.isWhole(w) || w.stateful == nil {
		return false
	}

	w.fixedBy = at.object
	c.note(at, "would also select further pods, so "+w.String()+" cannot be scaled")
	return true
}

func (w *workload) writeScaling(group *hclgen.Body) {
	switch {
	case w.scaling != nil:
		group.Block("scaling").Append(w.scaling)
	case w.fixedBy != nil:
		b := group.Block("scaling")
		b.Set("min", w.count)
		b.Set("max", w.count)
		b.Set("enabled", false)
	}
}

// serviceIndex returns the index of the only pod that a Service selects, or nil if it selects all of them.
func (c *converter) serviceIndex(s *serviceSpec, w *workload) *int {
	if pods := c.podsOf(w, s.selector()); pods.isPartial() {
		return &pods.exceptions[0]
	}
	return nil
}

// checkProtectedPods refuses the policies that protect only some pods of a workload, because a group has one policy.
// One for the only pod is harmless, unless another policy would close further pods to the clients that it admits.
func (c *converter) checkProtectedPods(w *workload, selectors []*labelSelector) {
	for _, s := range selectors {
		pods := c.podsOf(w, s)
		differs := func(other *labelSelector) bool {
			theirs := c.podsOf(w, other)
			return theirs.most != pods.most || !slices.Equal(theirs.exceptions, pods.exceptions)
		}

		switch {
		case !pods.isPartial():
		case pods.isWhole(w) && !slices.ContainsFunc(selectors, differs):
			c.note(s.position, "also selects the pods that scaling adds to "+w.String())
		default:
			c.fail(s.position, "selects only some pods of "+w.String()+", but they all share one policy",
				"select the whole workload, or "+s.object.skipHint())
		}
	}
}

// allPods is the index of a client that is a whole workload.
const allPods = -1

// client is a workload, or one of its pods, that a policy admits.
type client struct {
	workload *workload
	index    int
	selector *labelSelector
}

// clientsIn returns the pods of a workload that a policy's peer selects.
func (c *converter) clientsIn(w *workload, s *labelSelector) (all []client) {
	pods := c.podsOf(w, s)
	switch {
	case pods.isEmpty():
		return nil
	case !pods.isPartial():
		return []client{{w, allPods, s}}
	case !pods.most:
		for _, index := range pods.exceptions {
			all = append(all, client{w, index, s})
		}
		return all
	}

	c.note(s.position, "does not admit the pods that scaling adds to "+w.String())
	for index := 0; index < w.count && c.spend(s.position, nodeCost+len(pods.exceptions)); index++ {
		if pods.has(index) {
			all = append(all, client{w, index, s})
		}
	}
	return all
}
