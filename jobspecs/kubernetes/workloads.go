package kubernetes

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/drover-io/drover/jobspecs/internal/hclgen"
	"github.com/drover-io/drover/state"
)

const (
	maxWorkloads  = 2000
	maxContainers = 20
)

// workload is an object that becomes a job, with what other objects add to it.
type workload struct {
	*object
	pod      *podSpec
	podMeta  objectMeta
	jobType  string
	count    int
	stateful *statefulSetSpec
	batch    *jobSpec
	cron     *cronJobSpec

	podBlock *hclgen.Body // nil until it is written

	strategy                   updateStrategy
	minReady, progressDeadline int // seconds

	services    []*serviceBlock
	staticPorts []containerPort
	allowFrom   []string // nil without a policy
	disruptions int      // 0 without a budget
	scaling     *hclgen.Body
	maxCount    int     // 0 without an autoscaler
	fixedBy     *object // selects the only pod, and would select further ones

	volumes   map[dnsName]*podVolume
	nodeTerms []nodeSelector // that its volumes require

	copiedFiles []*copiedFile

	hook         *hook
	awaitedHooks []string

	sources sources
}

func workloadKinds() []string {
	return []string{
		"Deployment", "ReplicaSet", "ReplicationController", "Pod", "StatefulSet", "DaemonSet", "Job", "CronJob",
	}
}

func isWorkload(kind string) bool { return slices.Contains(workloadKinds(), kind) }

func (c *converter) findWorkloads() {
	var objects []*object
	for _, kind := range workloadKinds() {
		objects = append(objects, c.byKind[kind]...)
	}
	slices.SortFunc(objects, compareObjects)

	if len(objects) > maxWorkloads {
		c.fail(objects[maxWorkloads].root, fmt.Sprintf("the input has more than %d workloads", maxWorkloads),
			"convert it in several parts")
		c.work = maxWork + 1
		return
	}

	for i, o := range objects {
		if other := objects[max(i-1, 0)]; other != o && other.namespace == o.namespace && other.name == o.name {
			c.fail(o.meta.field("name"), fmt.Sprintf("%s at %s:%d would become a job with the same name", other,
				other.file, other.root.line), "rename one of them, or "+o.skipHint())
		}

		w := newWorkload(o)
		c.checkWorkload(w)
		c.workloads = append(c.workloads, w)
	}
}

func newWorkload(o *object) *workload {
	w := &workload{object: o, jobType: state.JobTypeService, count: 1}

	var template *manifest[podSpec]
	switch spec := o.value.(type) {
	case *podSpec:
		template = &manifest[podSpec]{Metadata: o.meta, Spec: *spec}
		if cmp.Or(spec.RestartPolicy, "Always") != "Always" {
			w.jobType = state.JobTypeBatch
		}
	case *deploymentSpec:
		template, w.count = &spec.Template, valueOr(spec.Replicas, 1)
		w.strategy, w.minReady, w.progressDeadline = spec.Strategy, spec.MinReadySeconds, spec.ProgressDeadlineSeconds
	case *statefulSetSpec:
		template, w.count, w.stateful = &spec.Template, valueOr(spec.Replicas, 1), spec
		w.strategy, w.minReady = spec.UpdateStrategy, spec.MinReadySeconds
	case *daemonSetSpec:
		template, w.jobType = &spec.Template, state.JobTypeSystem
		w.strategy, w.minReady = spec.UpdateStrategy, spec.MinReadySeconds
	case *jobSpec:
		w.batch = spec
	case *cronJobSpec:
		w.batch, w.cron = &spec.JobTemplate.Spec, spec
	}

	if b := w.batch; b != nil {
		template, w.jobType = &b.Template, state.JobTypeBatch
		w.count = valueOr(b.Completions, valueOr(b.Parallelism, 1))
		if b.Suspend || valueOr(b.Parallelism, 1) == 0 {
			w.count = 0
		}
	}

	w.pod, w.podMeta = &template.Spec, template.Metadata
	w.podMeta.Labels = w.controllerLabels()
	maps.Copy(w.podMeta.Labels, template.Metadata.Labels)
	return w
}

// controllerLabels returns the labels that Kubernetes would add to all pods of the workload.
func (w *workload) controllerLabels() map[string]string {
	switch {
	case w.kind == "Job":
		return map[string]string{"job-name": w.name, "batch.kubernetes.io/job-name": w.name}
	case w.stateful != nil && w.count == 1:
		return map[string]string{podNameLabel: w.name + "-0"}
	}
	return map[string]string{}
}

func (c *converter) checkWorkload(w *workload) {
	c.readHook(w)

	if len(w.pod.InitContainers)+len(w.pod.Containers) > maxContainers {
		c.fail(w.pod.field("containers"), fmt.Sprintf("a pod can have at most %d containers", maxContainers),
			"split the workload")
		w.pod.InitContainers, w.pod.Containers = nil, nil
	}

	seen := map[dnsName]bool{}
	for _, ct := range w.containers() {
		if seen[ct.Name] {
			c.fail(ct.field("name"), "another container has this name", "rename one of them")
		}
		seen[ct.Name] = true
	}

	always := cmp.Or(w.pod.RestartPolicy, "Always") == "Always"
	switch {
	case w.jobType != state.JobTypeBatch && !always:
		c.fail(w.pod.field("restartPolicy"), "must be Always in a "+w.kind, "remove it, or use a Job")
	case w.batch != nil && w.pod.RestartPolicy == "Always":
		c.fail(w.pod.field("restartPolicy"), "cannot be Always in a "+w.kind, "write OnFailure or Never")
	}
}

// containers returns the init containers, and then the others.
func (w *workload) containers() (all []*container) {
	for _, list := range [][]container{w.pod.InitContainers, w.pod.Containers} {
		for i := range list {
			all = append(all, &list[i])
		}
	}
	return all
}

func (w *workload) isIndexed() bool {
	return w.stateful != nil || w.batch != nil && w.batch.CompletionMode == "Indexed"
}

// podName returns the name of each pod, which is a valid host name.
func (w *workload) podName() text {
	switch {
	case w.kind == "Pod":
		return literal(dnsLabel(w.name, 63))
	case w.isIndexed():
		return literal(dnsLabel(w.name, 58)+"-") + variable("NOMAD_ALLOC_INDEX")
	}
	return literal(dnsLabel(w.name, 54)+"-") + variable("NOMAD_SHORT_ALLOC_ID")
}

func (w *workload) hostname() text {
	if w.pod.HostNetwork {
		return variable("attr.unique.hostname")
	}
	return w.ownHostname()
}

func (w *workload) ownHostname() text {
	if w.pod.Hostname != "" && w.stateful == nil {
		return literal(string(w.pod.Hostname))
	}
	return w.podName()
}

// dnsLabel turns a name into a single DNS label of at most limit bytes.
func dnsLabel(name string, limit int) string {
	label := strings.Join(strings.FieldsFunc(strings.ToLower(name), func(r rune) bool {
		return !strings.ContainsRune("abcdefghijklmnopqrstuvwxyz0123456789-", r)
	}), "-")
	return strings.Trim(label[:min(len(label), limit)], "-")
}

// selected returns the workloads of a namespace of which a selector matches any pod. A nil selector matches none.
func (c *converter) selected(namespace string, s *labelSelector) (all []*workload) {
	if s == nil || !c.spend(s.position, len(c.workloads)*s.size()) {
		return nil
	}

	for _, w := range c.workloads {
		if w.namespace == namespace && !c.podsOf(w, s).isEmpty() {
			all = append(all, w)
		}
	}
	return all
}

// size returns the number of comparisons that a match needs at most.
func (s *labelSelector) size() int {
	n := 1 + len(s.MatchLabels)
	for _, e := range s.MatchExpressions {
		n += 1 + len(e.Values)
	}
	return n
}

func (s *labelSelector) matchesAll() bool { return len(s.MatchLabels)+len(s.MatchExpressions) == 0 }

func (s *labelSelector) matches(labels map[string]string) bool {
	for key, want := range s.MatchLabels {
		if got, found := labels[key]; !found || got != want {
			return false
		}
	}
	return !slices.ContainsFunc(s.MatchExpressions, func(e selectorRequirement) bool { return !e.matches(labels) })
}

func (e selectorRequirement) matches(labels map[string]string) bool {
	value, found := labels[e.Key]
	listed := found && slices.Contains(e.Values, value)

	switch e.Operator {
	case "In":
		return listed
	case "NotIn":
		return !listed
	case "Exists":
		return found
	case "DoesNotExist":
		return !found
	}
	return false
}
