package apps

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

type fields = map[string]any

// manifests has the YAML of each KIND/NAME, without the fields that complete adds.
type manifests map[string]string

// UnmarshalYAML reads each object from a mapping.
func (m *manifests) UnmarshalYAML(node *yaml.Node) error {
	var objects map[string]fields
	if err := node.Decode(&objects); err != nil {
		return err
	}

	*m = manifests{}
	for id, object := range objects {
		text, err := yaml.Marshal(object)
		if err != nil {
			return err
		}
		(*m)[id] = string(text)
	}
	return nil
}

// render returns the file that both platforms apply.
func (m manifests) render(namespace, image string) (string, error) {
	var file strings.Builder
	encoder := yaml.NewEncoder(&file)

	// Workloads come last, so that their pods start with the new configuration.
	ids := slices.Sorted(maps.Keys(m))
	for _, workloads := range []bool{false, true} {
		for _, id := range ids {
			var object fields
			if err := yaml.Unmarshal([]byte(strings.ReplaceAll(m[id], "<ns>", namespace)), &object); err != nil {
				return "", err
			}
			if (object["pod"] != nil) != workloads {
				continue
			}
			if err := encoder.Encode(complete(id, object, image)); err != nil {
				return "", err
			}
		}
	}
	err := encoder.Close()
	return file.String(), err
}

// complete adds the kind and the name. In a workload, it moves "pod" to the pod's spec, and adds the label app=NAME.
func complete(id string, object fields, image string) fields {
	kind, name, _ := strings.Cut(id, "/")
	groups := map[string]string{"Deployment": "apps/", "StatefulSet": "apps/", "DaemonSet": "apps/", "Job": "batch/",
		"CronJob": "batch/", "Ingress": "networking.k8s.io/", "NetworkPolicy": "networking.k8s.io/",
		"PodDisruptionBudget": "policy/", "HorizontalPodAutoscaler": "autoscaling/"}
	object["apiVersion"], object["kind"] = groups[kind]+"v1", kind
	child(object, "metadata")["name"] = name

	pod, isWorkload := object["pod"].(fields)
	if !isWorkload {
		return object
	}
	delete(object, "pod")

	template, mode := object, "serve"
	switch kind {
	case "Pod":
	case "Job":
		template, mode = child(object, "spec", "template"), "once"
		setDefault(pod, "restartPolicy", "Never")
	case "CronJob":
		template = child(object, "spec", "jobTemplate", "spec", "template")
	default:
		template = child(object, "spec", "template")
		child(object, "spec", "selector", "matchLabels")["app"] = name
	}
	template["spec"] = pod
	child(template, "metadata", "labels")["app"] = name

	setDefault(pod, "terminationGracePeriodSeconds", 2)
	setDefault(pod, "automountServiceAccountToken", false)
	setDefault(pod, "containers", []any{fields{}})
	if kind == "StatefulSet" {
		name = "hostname"
	}
	completeContainers(pod["initContainers"], "once", name, image)
	completeContainers(pod["containers"], mode, name, image)
	return object
}

// completeContainers makes each container without a command run an observer with the container's name.
func completeContainers(list any, mode, defaultName, image string) {
	containers, _ := list.([]any)
	for _, item := range containers {
		c, _ := item.(fields)
		name, _ := c["name"].(string)
		c["name"], c["image"] = cmp.Or(name, defaultName), image
		setDefault(c, "resources", fields{"requests": fields{"cpu": "20m", "memory": "32Mi"}})
		if c["args"] == nil {
			setDefault(c, "command", []any{"observer", mode, c["name"]})
		}

		env, _ := c["env"].([]any)
		c["env"] = append(env,
			fields{"name": "NAMESPACE", "valueFrom": fields{"fieldRef": fields{"fieldPath": "metadata.namespace"}}},
			fields{"name": "POD_UID", "valueFrom": fields{"fieldRef": fields{"fieldPath": "metadata.uid"}}})
	}
}

// child returns the mapping at a path, and creates it if necessary.
func child(f fields, path ...string) fields {
	for _, key := range path {
		setDefault(f, key, fields{})
		f, _ = f[key].(fields)
	}
	return f
}

func setDefault(f fields, key string, value any) {
	if f[key] == nil {
		f[key] = value
	}
}
