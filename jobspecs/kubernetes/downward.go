package kubernetes

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

const podNameLabel = "statefulset.kubernetes.io/pod-name"

var metadataField = regexp.MustCompile(`^metadata\.(labels|annotations)(?:\['(.+)'])?$`)

// podField returns the value of a field of the downward API.
func (t *task) podField(ref *objectFieldSelector) text {
	switch ref.FieldPath {
	case "metadata.name":
		return t.w.podName()
	case "metadata.namespace":
		return variable("NOMAD_NAMESPACE")
	case "metadata.uid":
		return variable("NOMAD_ALLOC_ID")
	case "spec.nodeName":
		return variable("node.unique.name")
	case "spec.serviceAccountName":
		return literal(string(t.w.accountName()))
	case "status.hostIP", "status.hostIPs":
		return variable("attr.unique.network.ip-address")
	case "status.podIP", "status.podIPs":
		return variable("DROVER_ALLOC_IP")
	}

	m := metadataField.FindStringSubmatch(ref.FieldPath)
	t.noteMetadataUse(ref)
	switch {
	case m == nil:
		t.fail(ref.field("fieldPath"), "is not a field of the downward API", "write a path such as metadata.name")
		return ""
	case m[1] == "labels":
		return t.podMetadata(t.w.podMeta.Labels, m[2])
	}
	return t.podMetadata(t.w.podMeta.Annotations, m[2])
}

// podMetadata returns one label or annotation, or all of them if key is "".
func (t *task) podMetadata(values map[string]string, key string) text {
	isIndex := key == "apps.kubernetes.io/pod-index" || key == "batch.kubernetes.io/job-completion-index"
	switch {
	case isIndex && t.w.isIndexed():
		return variable("NOMAD_ALLOC_INDEX")
	case key == podNameLabel && t.w.stateful != nil:
		return t.w.podName()
	case key != "":
		return literal(values[key])
	}

	var lines []string
	for name, value := range values {
		if !t.spend(t.ct.position, nodeCost+len(name)+len(value)) {
			return ""
		}
		lines = append(lines, fmt.Sprintf("%s=%q", name, value))
	}
	return literal(strings.Join(unique(lines), "\n"))
}

// resourceField returns a request or a limit of a container. A missing limit is the node's capacity.
func (t *task) resourceField(ref *resourceFieldSelector) text {
	const one = 1000

	containers := t.w.containers()
	i := slices.IndexFunc(containers, func(ct *container) bool {
		return ct.Name == cmp.Or(ref.ContainerName, t.ct.Name)
	})
	if i < 0 {
		t.fail(ref.field("containerName"), "the pod has no such container", "correct the name")
		return ""
	}

	r, divisor := containers[i].Resources, cmp.Or(ref.Divisor, one)
	amount := map[string]quantity{
		"requests.cpu": r.cpu(), "requests.memory": r.memory(),
		"limits.cpu": r.Limits.CPU, "limits.memory": r.Limits.Memory,
	}[ref.Resource]

	switch {
	case amount != 0:
		return literal(fmt.Sprint((amount-1)/divisor + 1))
	case ref.Resource == "limits.cpu" && divisor == one:
		return variable("attr.cpu.numcores")
	case ref.Resource == "limits.cpu" && divisor == 1:
		return variable("attr.cpu.numcores") + "000"
	case ref.Resource == "limits.memory" && divisor == one:
		return variable("attr.memory.totalbytes")
	}

	t.fail(ref.field("resource"), "the container has no such limit", "set the limit, or remove the divisor")
	return ""
}
