package kubernetes

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"path"
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// Jobs store the hash of their pod template, so a release that computes another one would replace every pod and repeat
// every Job. It therefore depends on the manifest and this file, and not on which fields the converter supports.

// templateDefaults has the values that mean the same as an absent field, by FIELD or PARENT.FIELD.
var templateDefaults = map[string]string{
	"spec.dnsPolicy": "ClusterFirst", "spec.restartPolicy": "Always", "spec.schedulerName": "default-scheduler",
	"spec.terminationGracePeriodSeconds": "30", "spec.serviceAccountName": "default", "spec.priority": "0",
	"spec.preemptionPolicy": "PreemptLowerPriority", "spec.enableServiceLinks": "true", "spec.hostUsers": "true",
	"hostNetwork": "false", "hostPID": "false", "hostIPC": "false", "shareProcessNamespace": "false",
	"setHostnameAsFQDN": "false", "tolerations.operator": "Equal",

	"terminationMessagePath": "/dev/termination-log", "terminationMessagePolicy": "File",
	"stdin": "false", "stdinOnce": "false", "tty": "false", "ports.protocol": "TCP", "ports.hostPort": "0",
	"privileged": "false", "readOnlyRootFilesystem": "false", "procMount": "Default",

	"initialDelaySeconds": "0", "timeoutSeconds": "1", "periodSeconds": "10", "successThreshold": "1",
	"failureThreshold": "3", "httpGet.path": "/", "httpGet.scheme": "HTTP",

	"readOnly": "false", "optional": "false", "mountPropagation": "None", "defaultMode": "420",
	"fieldRef.apiVersion": "v1", "divisor": "0", "expirationSeconds": "3600",
}

var (
	// textMaps have arbitrary keys, for which an empty value differs from none.
	textMaps = []string{"labels", "annotations", "nodeSelector", "matchLabels"}
	// zeroMeansDefault lists the fields in which Kubernetes replaces 0 by the default.
	zeroMeansDefault = []string{"timeoutSeconds", "periodSeconds", "successThreshold", "failureThreshold"}

	numberFields = strings.Fields(`terminationGracePeriodSeconds activeDeadlineSeconds initialDelaySeconds
		timeoutSeconds periodSeconds successThreshold failureThreshold expirationSeconds tolerationSeconds seconds
		containerPort hostPort port defaultMode mode runAsUser runAsGroup fsGroup supplementalGroups priority weight
		maxSkew minDomains`)
	boolFields = strings.Fields(`hostNetwork hostPID hostIPC hostUsers shareProcessNamespace setHostnameAsFQDN
		enableServiceLinks automountServiceAccountToken stdin stdinOnce tty privileged readOnlyRootFilesystem
		runAsNonRoot allowPrivilegeEscalation readOnly optional`)
)

// templateHash identifies the meaning of the workload's pod template, however it is written.
func (w *workload) templateHash() string {
	spec, _ := canonical("", "spec", w.pod.node).(map[string]any)
	meta, _ := canonical("", "metadata", w.podMeta.node).(map[string]any)
	labels, _ := meta["labels"].(map[string]any)
	annotations := meta["annotations"]

	switch w.kind {
	case "Pod": // Kubernetes sets or changes these in a running pod
		labels, annotations = nil, nil
		for _, name := range []string{"nodeName", "tolerations", "activeDeadlineSeconds"} {
			delete(spec, name)
		}
	case "Job":
		maps.DeleteFunc(labels, func(key string, _ any) bool {
			key = strings.TrimPrefix(key, "batch.kubernetes.io/")
			return key == "job-name" || key == "controller-uid"
		})
	}
	if len(labels) == 0 {
		labels = nil
	}

	data, _ := json.Marshal([]any{labels, annotations, spec}) // maps, lists and strings never fail
	return fmt.Sprintf("%.8x", sha256.Sum256(data))
}

// canonical returns the value of a field as maps, lists and strings, or nil if it is empty.
func canonical(parent, name string, n *yaml.Node) any {
	switch n = resolve(n); {
	case isEmpty(n):
		return nil
	case n.Kind == yaml.MappingNode:
		if fields := canonicalFields(name, n); len(fields) > 0 {
			return fields
		}
		return nil
	case n.Kind == yaml.ScalarNode:
		return canonicalScalar(parent, name, n)
	}

	var list []any
	for _, element := range n.Content {
		isVolume := name == "volumes" || name == "volumeMounts"
		if !isVolume || !strings.HasPrefix(textAt(element, "name"), "kube-api-access-") {
			list = append(list, canonical(parent, name, element))
		}
	}
	if list == nil {
		return nil
	}
	return list
}

func canonicalFields(name string, n *yaml.Node) map[string]any {
	isText := slices.Contains(textMaps, name)

	fields := map[string]any{}
	for key, value := range entries(n) {
		switch _, seen := fields[key.Value]; {
		case seen:
		case isText:
			fields[key.Value] = textAt(value)
		default:
			fields[key.Value] = canonical(name, key.Value, value)
		}
	}
	if isText {
		return fields
	}

	removeDerivedDefaults(name, fields)
	maps.DeleteFunc(fields, func(key string, value any) bool {
		isZero := value == "0" && slices.Contains(zeroMeansDefault, key)
		return value == nil || isZero || value == cmp.Or(templateDefaults[name+"."+key], templateDefaults[key])
	})
	return fields
}

// removeDerivedDefaults removes the fields whose values Kubernetes would derive from other fields.
func removeDerivedDefaults(name string, fields map[string]any) {
	switch name {
	case "spec":
		if fields["serviceAccountName"] == nil {
			fields["serviceAccountName"] = fields["serviceAccount"]
		}
		delete(fields, "serviceAccount")

		if fields["hostNetwork"] == "true" {
			for _, ct := range slices.Concat(mapsIn(fields["containers"]), mapsIn(fields["initContainers"])) {
				for _, port := range mapsIn(ct["ports"]) {
					delete(port, "hostPort")
				}
			}
		}
	case "containers", "initContainers":
		if image, _ := fields["image"].(string); fields["imagePullPolicy"] == defaultPullPolicy(image) {
			delete(fields, "imagePullPolicy")
		}
	case "resources":
		requests, _ := fields["requests"].(map[string]any)
		limits, _ := fields["limits"].(map[string]any)
		maps.DeleteFunc(requests, func(key string, amount any) bool { return reflect.DeepEqual(amount, limits[key]) })
		if len(requests) == 0 {
			delete(fields, "requests")
		}
	}
}

func mapsIn(list any) (all []map[string]any) {
	elements, _ := list.([]any)
	for _, element := range elements {
		if m, ok := element.(map[string]any); ok {
			all = append(all, m)
		}
	}
	return all
}

func defaultPullPolicy(image string) string {
	name, _, hasDigest := strings.Cut(image, "@")
	_, tag, _ := strings.Cut(path.Base(name), ":")
	if tag == "latest" || tag == "" && !hasDigest {
		return "Always"
	}
	return "IfNotPresent"
}

// canonicalScalar returns one spelling for each number, boolean and quantity.
func canonicalScalar(parent, name string, n *yaml.Node) string {
	var target any = new(string)
	switch {
	case parent == "requests", parent == "limits", parent == "overhead", name == "sizeLimit", name == "divisor":
		target = new(quantity)
	case slices.Contains(numberFields, name):
		target = new(int)
	case slices.Contains(boolFields, name):
		target = new(bool)
	}

	v := reflect.ValueOf(target).Elem()
	if setScalar(v, n) != "" { // such as the name of a port
		return n.Value
	}
	return fmt.Sprint(v.Interface())
}
