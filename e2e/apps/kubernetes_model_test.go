package apps

import (
	"fmt"
	"path"
	"strings"
)

// object is an object of a generated application. Which fields apply depends on its kind.
type object struct {
	kind, name string
	version    int // of the value that pods or clients use
	unused     int // version of a key or an annotation that nothing uses

	target         string // KIND/NAME of a Service's or a budget's workload, or of an Ingress's Service
	port, nodePort int
	headless       bool
	path           string

	config, secret       string // KIND/NAME; "" means none
	configUse, secretUse use
	replicas             int // 0 omits the field
	checksum             int // an annotation of the pod template
	security             string
	hasClaim, recreate   bool
}

// use is how a pod reads a ConfigMap or a Secret.
type use int

const (
	keyInEnv use = iota
	keyInInitContainer
	keyInFile
	allInEnv
	allInFiles
)

func (o object) id() string { return o.kind + "/" + o.name }

func (o object) serves() bool { return o.kind == "Deployment" || o.kind == "StatefulSet" }

func (o object) manifest() string {
	text := fmt.Sprintf("metadata: {annotations: {revision: r%d}}\n", o.unused)
	target := path.Base(o.target)
	switch o.kind {
	case "ConfigMap":
		return text + fmt.Sprintf("data: {KEY: value-%d, OTHER%d: other}", o.version, o.unused)
	case "Secret":
		// kubectl cannot remove a key of stringData; see the story "secret-keys".
		return text + fmt.Sprintf("stringData: {KEY: password-%d}\ndata: {OTHER%d: b3RoZXI=}", o.version, o.unused)
	case "PodDisruptionBudget":
		return text + fmt.Sprintf("spec: {maxUnavailable: %d, selector: {matchLabels: {app: %s}}}", o.version+1, target)
	case "Ingress":
		return text + fmt.Sprintf("spec: {rules: [{host: <ns>.test, http: {paths: [{path: %s, pathType: Prefix, "+
			"backend: {service: {name: %s, port: {name: http}}}}]}}]}", o.path, target)
	case "Service":
		return text + fmt.Sprintf(
			"spec: {%s%sselector: {app: %s}, ports: [{%sname: http, port: %d, targetPort: 8080}]}",
			when(o.headless, "clusterIP: None, "), when(o.nodePort != 0, "type: NodePort, "), target,
			when(o.nodePort != 0, fmt.Sprintf("nodePort: %d, ", o.nodePort)), o.port)
	}

	return text + fmt.Sprintf("spec: {%s%s%stemplate: {metadata: {annotations: {checksum: c%d}}}}\npod: %s",
		when(o.replicas > 0, fmt.Sprintf("replicas: %d, ", o.replicas)),
		when(o.recreate, "strategy: {type: Recreate}, "),
		when(o.hasClaim, "volumeClaimTemplates: [{metadata: {name: data}, "+
			"spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 32Mi}}}}], "), o.checksum, o.pod())
}

func (o object) pod() string {
	var initEnv, envFrom, volumes string
	env := fmt.Sprintf("{name: APP_VERSION, value: v%d}, ", o.version)
	mounts := when(o.hasClaim, "{name: data, mountPath: /app/data}, ")

	add := func(id string, how use, field, nameField string) {
		name, upper, lower := path.Base(id), strings.ToUpper(field), strings.ToLower(field)
		variable := fmt.Sprintf("{name: APP_%s, valueFrom: {%sKeyRef: {name: %s, key: KEY}}}, ", upper, field, name)
		switch {
		case id == "":
		case how == keyInEnv:
			env += variable
		case how == keyInInitContainer:
			initEnv += variable
		case how == allInEnv:
			envFrom += fmt.Sprintf("{prefix: APP_%s_, %sRef: {name: %s}}, ", upper, field, name)
		default:
			mounts += fmt.Sprintf("{name: %s, mountPath: /app/%[1]s}, ", lower)
			volumes += fmt.Sprintf("{name: %s, %s: {%s: %s%s}}, ", lower, field, nameField, name,
				when(how == keyInFile, ", items: [{key: KEY, path: key, mode: 0400}]"))
		}
	}
	add(o.config, o.configUse, "configMap", "name")
	add(o.secret, o.secretUse, "secret", "secretName")

	return fmt.Sprintf("{securityContext: {%s}, %scontainers: [{env: [%s], envFrom: [%s], volumeMounts: [%s]}], "+
		"volumes: [%s]}", o.security,
		when(initEnv != "", "initContainers: [{name: init-"+o.name+", env: ["+initEnv+"]}], "),
		env, envFrom, mounts, volumes)
}

// queries returns what shows that the object works.
func (o object) queries() (queries []string) {
	host := o.name + ".<ns>.svc.cluster.local."
	switch o.kind {
	case "Deployment":
		queries = append(queries, o.name+" files /app")
	case "StatefulSet":
		queries = append(queries, o.name+"-0 files /app")
	case "Ingress":
		queries = append(queries, "client get <node>:80"+o.path+" <ns>.test")
	case "Service":
		if o.headless {
			return []string{"client dns A " + host, "client get " + host + ":8080"}
		}
		queries = append(queries, "client dns SRV _http._tcp."+host, fmt.Sprintf("client get %s:%d", host, o.port))
	}

	if o.nodePort != 0 {
		queries = append(queries, fmt.Sprint("client get <node>:", o.nodePort))
	}
	return queries
}

func when(condition bool, text string) string {
	if condition {
		return text
	}
	return ""
}
