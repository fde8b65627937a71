package jobcheck

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/state"
)

// maxVariableWarnings limits the warnings about the variables of one job.
const maxVariableWarnings = 50

// What happens to an expression that cannot be resolved.
const (
	leftAsText = "it is left as text"
	failsTask  = "the task will fail to start"
	failsCheck = "the check will fail"
)

// expression matches ${name}, ${root.name} and ${root["name"]}, also if a second dollar sign escapes them.
var expression = regexp.MustCompile(`\$?\$\{\s*([A-Za-z_][\w.-]*)\s*(?:\[\s*"([^"\]]*)"\s*\])?\s*\}`)

// bridgeAddress matches the IP addresses that may be those of state.IsBridgeAddress.
var bridgeAddress = regexp.MustCompile(`\b172\.\d+\.\d+\.1\b`)

// textsIn returns the strings in a JSON value, in a fixed order.
func textsIn(v any) (texts []string) {
	switch v := v.(type) {
	case string:
		return []string{v}
	case []string:
		return v
	case []any:
		for _, e := range v {
			texts = append(texts, textsIn(e)...)
		}
	case map[string]string:
		return textsInMap(v)
	case map[string][]string:
		return textsInMap(v)
	case map[string]any:
		return textsInMap(v)
	}
	return texts
}

func textsInMap[V any](m map[string]V) (texts []string) {
	for _, key := range slices.Sorted(maps.Keys(m)) {
		texts = append(append(texts, key), textsIn(m[key])...)
	}
	return texts
}

// namesIn returns the variables that the strings in a JSON value refer to, with dots instead of brackets.
func namesIn(v any) (names []string) {
	for _, text := range textsIn(v) {
		if !strings.Contains(text, "${") {
			continue
		}
		for _, m := range expression.FindAllStringSubmatch(text, -1) {
			if !strings.HasPrefix(m[0], "$$") {
				names = append(names, strings.TrimSuffix(m[1]+"."+m[2], "."))
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// variableCheck finds the expressions of a job, group or task that can never be resolved.
type variableCheck struct {
	job      *state.Job
	group    *state.TaskGroup // nil for the job
	task     string
	alloc    *state.Alloc // has the ports of the group
	warnings *[]*state.FieldError
}

// checkVariables returns a warning for each expression that cannot be resolved on any node.
func checkVariables(job *state.Job) (warnings []*state.FieldError) {
	c := variableCheck{job: withDispatchMeta(job), warnings: &warnings}
	c.placement(job.Constraints, job.Affinities, job.Spreads)
	c.nodeVariablesIn("meta", leftAsText, job.Meta)
	for i := range job.TaskGroups {
		g := &job.TaskGroups[i]
		c.group, c.task, c.alloc = g, "", &state.Alloc{AllocGroup: &state.AllocGroup{}}
		for _, label := range portLabels(g) {
			c.alloc.Ports = append(c.alloc.Ports, state.AllocPort{Label: label})
		}
		c.placement(g.Constraints, g.Affinities, g.Spreads)
		c.nodeVariablesIn("meta", leftAsText, g.Meta)
		c.services(g.Services)
		c.network()
		for _, name := range slices.Sorted(maps.Keys(g.Volumes)) {
			for _, v := range namesIn(g.Volumes[name].Source) {
				c.warn("volume."+name+".source", "${%s} is not interpolated here; for one volume per allocation, set "+
					"per_alloc = true", v)
			}
		}
		for k := range g.Tasks {
			c.task = g.Tasks[k].Name
			c.checkTask(&g.Tasks[k])
		}
	}
	return warnings
}

// withDispatchMeta returns the job as it is when it is dispatched with all meta keys.
func withDispatchMeta(job *state.Job) *state.Job {
	if !job.StartsRuns() {
		return job
	}
	run := *job
	run.ParentID, run.Meta = job.ID, map[string]string{}
	if p := job.ParameterizedJob; p != nil {
		for _, key := range slices.Concat(p.MetaRequired, p.MetaOptional) {
			run.Meta[key] = ""
		}
	}
	maps.Copy(run.Meta, job.Meta)
	return &run
}

func (c variableCheck) full() bool { return len(*c.warnings) >= maxVariableWarnings }

func (c variableCheck) warn(field, format string, args ...any) {
	w := &state.FieldError{Task: c.task, Field: field, Problem: fmt.Sprintf(format, args...)}
	if c.group != nil {
		w.Group = c.group.Name
	}
	if !c.full() {
		*c.warnings = append(*c.warnings, w)
	}
}

// undefined warns about a variable, and suggests the closest of the known ones.
func (c variableCheck) undefined(field, name, problem string, known []string) {
	if c.full() {
		return
	}
	if near := wording.Nearest(name, known); near != "" {
		problem += "; did you mean ${" + near + "}?"
	}
	c.warn(field, problem, name)
}

// nodeVariablesIn warns about the node variables in a value that no node can have.
func (c variableCheck) nodeVariablesIn(field, effect string, v any) {
	for _, name := range namesIn(v) {
		if isNodeVariable(name) && !nodeCanHave(name) && name != "attr."+state.AttrDockerBridge {
			c.undefined(field, name, "no node has ${%s}, so "+effect, nodeVariables())
		}
	}
}

// onlyNodeVariablesIn checks a value that the scheduler interpolates.
func (c variableCheck) onlyNodeVariablesIn(field, effect string, v any) {
	for _, name := range namesIn(v) {
		switch {
		case !isNodeVariable(name):
			c.warn(field, "${%s} is not known before placement, so %s; use ${node.…}, ${attr.…} or ${meta.…}", name,
				effect)
		case !nodeCanHave(name):
			c.undefined(field, name, "no node has ${%s}, so "+effect, nodeVariables())
		}
	}
}

func (c variableCheck) placement(constraints []state.Constraint, affinities []state.Affinity, spreads []state.Spread) {
	for i, k := range constraints {
		effect := "the constraint is never met"
		if slices.Contains([]string{"!=", "not", "is_not_set"}, k.Operand) {
			effect = "the constraint has no effect"
		}
		c.onlyNodeVariablesIn(fmt.Sprintf("constraint[%d]", i), effect, []string{k.LTarget, k.RTarget})
	}
	for i, a := range affinities {
		c.onlyNodeVariablesIn(fmt.Sprintf("affinity[%d]", i), "the affinity has no effect",
			[]string{a.LTarget, a.RTarget})
	}
	for i, s := range spreads {
		c.onlyNodeVariablesIn(fmt.Sprintf("spread[%d]", i), "the spread has no effect", s.Attribute)
	}
}

func (c variableCheck) network() {
	for _, p := range ports(c.group) {
		c.onlyNodeVariablesIn("network.port."+p.Label+".host_network", "the group cannot be placed", p.HostNetwork)
	}
	if len(c.group.Networks) == 0 || len(c.group.Tasks) == 0 {
		return
	}
	n, check := &c.group.Networks[0], c.onNode(&c.group.Tasks[0])
	check("network.hostname", failsTask, n.Hostname)
	if n.DNS != nil {
		check("network.dns", failsTask, slices.Concat(n.DNS.Servers, n.DNS.Searches, n.DNS.Options))
	}
}

// builtinName returns the name of a built-in environment variable with the prefix NOMAD_, or "" for any other name.
func builtinName(name string) string {
	prefix, rest, _ := strings.Cut(strings.TrimPrefix(name, "env."), "_")
	if prefix != "NOMAD" && prefix != "DROVER" || rest == "" {
		return ""
	}
	return "NOMAD_" + rest
}

// onNode returns a function that checks a value that the node interpolates for a task.
func (c variableCheck) onNode(t *state.Task) func(field, effect string, v any) {
	known := sync.OnceValue(func() []string { return taskconfig.EnvNames(c.job, c.group, t, c.alloc) })
	has := func(name string) bool { _, found := slices.BinarySearch(known(), name); return found }
	// An env template can define any variable, but only for what is interpolated after it is rendered.
	rendered := slices.ContainsFunc(t.Templates, func(t state.Template) bool { return t.Envvars })
	return func(field, effect string, v any) {
		c.nodeVariablesIn(field, effect, v)
		for _, name := range namesIn(v) {
			builtin := builtinName(name)
			_, own := t.Env[strings.TrimPrefix(name, "env.")]
			switch {
			case builtin == "" || has(builtin) || has(state.EnvName(builtin)):
			case effect != leftAsText && (own || rendered && !strings.Contains(builtin, "_PORT_")):
			case strings.HasPrefix(builtin, "NOMAD_DEVICE_") && len(t.Resources.Devices) > 0:
			default:
				c.undefined(field, name, "${%s} is not defined for the task, so "+effect, known())
			}
		}
	}
}

func (c variableCheck) checkTask(t *state.Task) {
	c.placement(t.Constraints, t.Affinities, nil)
	c.services(t.Services)
	check := c.onNode(t)
	check("meta", leftAsText, t.Meta)
	check("user", failsTask, t.User)

	for _, name := range keysWith(t.Env, "${", "172.") {
		check("env."+name, leftAsText, t.Env[name])
		c.bridgeAddressIn("env."+name, t.Env[name])
	}
	for _, key := range slices.Sorted(maps.Keys(t.Config)) {
		check("config."+key, failsTask, t.Config[key])
		if key == "volumes" || key == "mount" || key == "mounts" {
			c.engineSocketIn("config."+key, t.Config[key])
		}
		if key != "dns_servers" {
			c.bridgeAddressIn("config."+key, t.Config[key])
		}
	}
	for i, a := range t.Artifacts {
		check(fmt.Sprintf("artifact[%d]", i), failsTask,
			[]any{a.GetterSource, a.RelativeDest, a.GetterOptions, a.GetterHeaders})
	}
	for i, tmpl := range t.Templates {
		check(fmt.Sprintf("template[%d]", i), failsTask, []string{tmpl.SourcePath, tmpl.DestPath})
		c.bridgeAddressIn(fmt.Sprintf("template[%d].data", i), tmpl.EmbeddedTmpl)
	}
	for _, m := range t.VolumeMounts {
		check("volume_mount."+m.Volume+".destination", failsTask, m.Destination)
		check("volume_mount."+m.Volume+".sub_path", failsTask, m.SubPath)
	}

	for _, p := range t.Probes {
		check("probe."+p.Kind, "the probe will fail",
			[]any{p.PortLabel, p.Path, p.Header, p.GRPCService, p.Command, p.Args})
	}
	if p := t.PreStop; p != nil {
		check("pre_stop", "the command will not run", []any{p.Command, p.Args})
	}
}

// bridgeAddressIn warns about a value that expects to reach the node at the address of Docker's or Nomad's bridge.
func (c variableCheck) bridgeAddressIn(field string, v any) {
	text := strings.Join(textsIn(v), " ")
	if !strings.Contains(text, "172.") {
		return
	}

	all := bridgeAddress.FindAllString(text, -1)
	if i := slices.IndexFunc(all, state.IsBridgeAddress); i >= 0 {
		c.warn(field, "nodes have no bridge with the address %s; use attr.unique.network.ip-address to reach the node",
			all[i])
	}
}

// engineSocket matches the path of Docker's or Podman's API socket at the start of a mount.
var engineSocket = regexp.MustCompile(`^/[^:]*/(?:docker|podman)\.sock\b`)

// engineSocketIn warns about a mount of the socket of a container engine that Drover does not use.
func (c variableCheck) engineSocketIn(field string, v any) {
	for _, text := range textsIn(v) {
		if path := engineSocket.FindString(text); path != "" {
			c.warn(field, "the task fails on nodes that do not have %s, and that API does not list Drover's "+
				"containers, which run with containerd", path)
			return
		}
	}
}

func (c variableCheck) services(services []state.Service) {
	for i := range services {
		s, at := services[i], fmt.Sprintf("service[%d].", i)
		s.TaskName = cmp.Or(c.task, s.TaskName)
		lookup := c.job.ServiceVariables(c.group, s.TaskName, c.alloc, &state.Node{})
		c.onServers(at+"name", "the service is not registered", s.Name, lookup)
		c.onServers(at+"port", "the service has no port", s.PortLabel, lookup)
		if s.Headless && len(c.group.Networks) > 0 {
			c.onServers(at+"headless", "network.hostname does not resolve in DNS", c.group.Networks[0].Hostname, lookup)
		}
		c.onServers(at+"address", leftAsText, s.Address, lookup)
		if s.Address != "" && !strings.Contains(s.Address, "${") {
			c.warn(at+"address", "DNS and routes use the allocation's address instead of %q; so do checks, unless "+
				"it is a loopback address", s.Address)
		}
		c.onServers(at+"tags", leftAsText, s.Tags, lookup)
		c.onServers(at+"canary_tags", leftAsText, s.CanaryTags, lookup)
		c.onServers(at+"meta", leftAsText, s.Meta, lookup)
		c.onServers(at+"canary_meta", leftAsText, s.CanaryMeta, lookup)
		for k := range s.Checks {
			if len(c.group.Tasks) == 0 {
				return
			}
			def := &s.Checks[k]
			if _, home := c.group.CheckHome(&s, def); c.group.Task(home) != nil {
				c.onNode(c.group.Task(home))(fmt.Sprintf("%scheck[%d]", at, k), failsCheck, []any{def.Name, def.Path,
					def.Method, def.Body, def.Header, def.PortLabel, def.Command, def.Args, def.GRPCService,
					def.TLSServerName})
			}
		}
	}
}

// onServers checks a value of a service, which the servers interpolate.
func (c variableCheck) onServers(field, effect string, v any, lookup func(string) (string, bool)) {
	c.nodeVariablesIn(field, effect, v)
	for _, name := range namesIn(v) {
		value, known := lookup(name)
		switch {
		case isNodeVariable(name):
		case known:
			c.nodeVariablesIn(field, effect, value)
			if inner := slices.DeleteFunc(namesIn(value), isNodeVariable); len(inner) > 0 {
				c.warn(field, "${%s} refers to ${%s}, which a service cannot use, so %s", name, inner[0], effect)
			}
		case value != "":
			c.warn(field, "${%s} is longer than %d bytes, so %s", name, state.MaxServiceValueBytes, effect)
		case builtinName(name) != "":
			c.warn(field, "${%s} is not defined for the service, so %s", name, effect)
		default:
			c.warn(field, "${%s} is not defined for the service, so %s; a service can use the env block of its task, "+
				"but not templates or secrets", name, effect)
		}
	}
}
