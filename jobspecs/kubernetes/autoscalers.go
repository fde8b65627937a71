package kubernetes

import (
	"cmp"
	"math"
	"slices"

	"github.com/drover-io/drover/jobspecs/internal/hclgen"
	"github.com/drover-io/drover/state"
)

func (c *converter) attachAutoscalers() {
	for o, spec := range each[horizontalPodAutoscalerSpec](c, "HorizontalPodAutoscaler") {
		ref := spec.ScaleTargetRef
		key := objectKey{ref.Kind, o.namespace, ref.Name}
		i := slices.IndexFunc(c.workloads, func(w *workload) bool { return w.objectKey == key })

		switch {
		case i < 0:
			c.note(o.root, "omitted, because its target is not in the input")
		case c.workloads[i].jobType != state.JobTypeService:
			c.fail(ref.position, "this kind cannot be scaled", "name a Deployment or a StatefulSet, or "+o.skipHint())
		case c.workloads[i].scaling != nil:
			c.fail(ref.position, "another autoscaler has the same target", "merge their metrics, or "+o.skipHint())
		case c.workloads[i].count == 0:
			c.note(o.root, "omitted, because its target has 0 replicas")
		case c.workloads[i].fixedBy != nil && spec.MaxReplicas > 1:
			c.fail(ref.position, "must not have a second pod, which "+c.workloads[i].fixedBy.String()+" would select",
				"select the whole workload there, or "+o.skipHint())
		default:
			c.attachAutoscaler(c.workloads[i], spec)
		}
	}
}

func (c *converter) attachAutoscaler(w *workload, spec *horizontalPodAutoscalerSpec) {
	const defaultTarget = 80

	lowest := valueOr(spec.MinReplicas, 1)
	if spec.MaxReplicas < lowest {
		c.fail(spec.field("maxReplicas"), "is less than minReplicas", "raise it")
		return
	}

	targets := map[string]int{}
	for _, m := range spec.Metrics {
		if r := m.Resource; r != nil {
			percent := cmp.Or(r.Target.AverageUtilization, w.percentOfRequests(r.Name, r.Target.AverageValue))
			targets[r.Name] = min(percent, cmp.Or(targets[r.Name], percent))
		}
	}
	if len(targets) == 0 {
		targets["cpu"] = cmp.Or(spec.TargetCPUUtilizationPercentage, defaultTarget)
	}

	w.count, w.maxCount = min(max(w.count, lowest), spec.MaxReplicas), spec.MaxReplicas
	w.scaling = new(hclgen.Body)
	w.scaling.Set("min", lowest)
	w.scaling.Set("max", spec.MaxReplicas)

	policy := w.scaling.Block("policy")
	limits := map[string]int{"cpu": 1000, "memory": 100}
	for _, name := range sorted(limits) {
		if targets[name] > limits[name] {
			c.note(spec.field("metrics"), "targets are limited to 1000% of the requested CPU and 100% of the memory")
		}
		policy.SetNonEmpty(name, min(targets[name], limits[name]))
	}
}

func (w *workload) percentOfRequests(resource string, amount quantity) int {
	var total float64
	for _, ct := range w.pod.Containers {
		if resource == "cpu" {
			total += float64(ct.Resources.cpu())
		} else {
			total += float64(ct.Resources.memory())
		}
	}
	return int(min(math.Ceil(100*float64(amount)/max(total, 1)), math.MaxInt32))
}
