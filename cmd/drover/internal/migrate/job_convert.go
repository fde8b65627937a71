package migrate

import (
	"bytes"
	"encoding/json"
	"errors"
	"regexp"
	"slices"
	"strings"

	"github.com/drover-io/drover/jobspecs"
	"github.com/drover-io/drover/state"
)

// convertJob parses a job as Nomad's API returns it, and returns the parser's warnings.
func convertJob(raw []byte) (*state.Job, []string, error) {
	raw, err := withoutAdditions(raw)
	if err != nil {
		return nil, nil, err
	}
	job, diags := jobspecs.ParseJSON(raw)
	if job == nil {
		return nil, nil, errors.New(strings.Join(messages(diags, jobspecs.Error), "\n"))
	}
	job.ClearClusterFields()
	return job, messages(diags, jobspecs.Warning), nil
}

// messages returns the distinct messages of one severity. Their positions refer to text that the user has not seen.
func messages(diags jobspecs.Diagnostics, severity jobspecs.Severity) (all []string) {
	for _, d := range diags {
		if d.Severity == severity && !slices.Contains(all, d.Message) {
			all = append(all, d.Message)
		}
	}
	return all
}

// jsonObject is a decoded JSON object. Reading from nil finds nothing.
type jsonObject = map[string]any

// objectsIn returns the objects in the list parent[key].
func objectsIn(parent jsonObject, key string) (objects []jsonObject) {
	list, _ := parent[key].([]any)
	for _, element := range list {
		if o, ok := element.(jsonObject); ok {
			objects = append(objects, o)
		}
	}
	return objects
}

// removeFrom removes the objects from the list parent[key] whose string field is unwanted.
func removeFrom(parent jsonObject, key, field string, unwanted func(string) bool) {
	if list, ok := parent[key].([]any); ok {
		parent[key] = slices.DeleteFunc(list, func(element any) bool {
			o, _ := element.(jsonObject)
			text, _ := o[field].(string)
			return unwanted(text)
		})
	}
}

// impliedTarget matches the attributes on which Nomad adds constraints to a job when it is registered. They select
// nodes that have a feature, such as a CNI plugin, that Drover has built in or does not need.
var impliedTarget = regexp.MustCompile(`^\$\{attr\.(` + strings.Join([]string{
	`(consul|vault)(\.[^.]+)?\.(version|grpc|connect)`, `nomad\.(version|service_discovery|bridge\.hairpin_mode)`,
	`plugins\.(cni|secrets)\..*`, `os\.signals`,
}, "|") + `)\}$`)

// withoutAdditions removes what Nomad has added to a job: implied constraints, and the tasks and ports of Consul
// Connect. Drover connects upstreams without a proxy, and these tasks could not start.
func withoutAdditions(raw []byte) ([]byte, error) {
	var job jsonObject
	decoder := json.NewDecoder(bytes.NewReader(raw))
	decoder.UseNumber()
	if err := decoder.Decode(&job); err != nil {
		return nil, err
	}
	for _, group := range objectsIn(job, "TaskGroups") {
		removeFrom(group, "Tasks", "Kind", func(kind string) bool { return strings.HasPrefix(kind, "connect-proxy:") })
		for _, block := range append(objectsIn(group, "Tasks"), group) {
			removeFrom(block, "Constraints", "LTarget", impliedTarget.MatchString)
		}
		for _, service := range objectsIn(group, "Services") {
			if service["Connect"] != nil {
				removeSidecarPorts(group, service)
			}
		}
	}
	return json.Marshal(job)
}

// removeSidecarPorts removes the port of a service's sidecar, and the ports on which it exposes the service's checks.
func removeSidecarPorts(group, service jsonObject) {
	name, _ := service["Name"].(string)
	exposesCheck := func(label string) bool { return strings.HasPrefix(label, "svc_"+name+"_ck_") }
	for _, check := range objectsIn(service, "Checks") {
		if label, _ := check["PortLabel"].(string); exposesCheck(label) {
			delete(check, "PortLabel")
		}
	}
	expose := service
	for _, key := range []string{"Connect", "SidecarService", "Proxy", "Expose"} {
		expose, _ = expose[key].(jsonObject)
	}
	removeFrom(expose, "Paths", "ListenerPort", exposesCheck)
	for _, network := range objectsIn(group, "Networks") {
		removeFrom(network, "DynamicPorts", "Label", func(label string) bool {
			return label == "connect-proxy-"+name || exposesCheck(label)
		})
	}
}
