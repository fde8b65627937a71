package jobspecs

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/drover-io/drover/internal/values"
	"github.com/drover-io/drover/state"
)

// maxServiceName is the maximum length of a DNS label.
const maxServiceName = 63

const (
	// maxRepeatedName limits the names that are copied into each service and check. Validation allows far less.
	maxRepeatedName = 1024
	// serviceBytes is less than the size of any service.
	serviceBytes = 40
)

// services normalizes the services of all groups and tasks. It fills in default names and copies service-level settings
// to the checks.
func (c *collector) services(job *node, groups []*node) {
	for _, g := range groups {
		c.refuseEmptyAllowLists(g)
		for _, s := range g.all("service") {
			c.service(s, job, g.label, "")
		}
		for _, t := range g.all("task") {
			for _, s := range t.all("service") {
				c.service(s, job, g.label, t.label)
			}
			for _, p := range t.all("probe") {
				c.headers(p)
			}
		}
	}
}

func (c *collector) service(s, job *node, group, task string) {
	if s.str("provider") == "consul" && c.handwritten {
		c.warnf(s.attrs["provider"].at,
			"the service is registered in Drover's own service discovery, which also serves Consul's catalog API")
	}
	longest := max(len(job.str("id")), len(job.str("name")), len(job.str("namespace")), len(group), len(task))
	if longest > maxRepeatedName || len(s.str("name")) > maxRepeatedName {
		c.abort(s.at, "the name of the service, or of its job, group or task, is longer than %d bytes", maxRepeatedName)
	}
	if !c.grow(s.at, serviceBytes) {
		return
	}

	base := strings.Trim(job.str("id")+"-"+group+"-"+task, "-")
	names := serviceNameReplacer(job, group, task, base)
	if name := s.attrs["name"]; name.value == nil && !name.invalid || name.value == "" {
		s.attrs["name"] = attr{value: dnsLabel(base), at: s.at}
	} else if text, ok := name.value.(string); ok && strings.Contains(text, "${") {
		name.value = names.Replace(text)
		s.attrs["name"] = name
	}
	c.bypassSidecar(s, job.labelled("group", group).child("network"))
	c.connect(s, names)
	c.traefik(s)
	defaultAttrs(s, false)
	restart, seen := s.child("check_restart"), map[string]int{}
	s.drop("check_restart") // inherited by the checks below
	for _, k := range s.all("check") {
		c.checkRequired(k)
		c.headers(k)
		if !k.has("on_update") {
			k.attrs["on_update"] = s.attrs["on_update"]
		}
		if k.str("name") == "" && c.grow(k.at, len(s.str("name"))) {
			// This default is stored in jobs. If it changed, running an unchanged file would create a new version.
			name := fmt.Sprintf("service: %q check", s.str("name"))
			seen[name]++
			if seen[name] > 1 {
				name = fmt.Sprintf("%s %d", name, seen[name])
			}
			k.attrs["name"] = attr{value: name, at: k.at}
		}
		if restart != nil {
			own := k.child("check_restart")
			if own == nil {
				own = newNode(k.blocks["check_restart"], "", restart.at)
				k.children = append(k.children, own)
			}
			all := maps.Clone(restart.attrs)
			maps.Copy(all, own.attrs)
			own.attrs = all
		}
	}
}

// interpolation matches an expression in a tag that the node interpolates.
var interpolation = regexp.MustCompile(`\$\{[^}]*\}`)

// traefik warns about Traefik tags that do not route requests as they would in Traefik. Interpolations are replaced
// with a dummy value first.
func (c *collector) traefik(s *node) {
	for _, list := range []string{"tags", "canary_tags"} {
		tags, _ := s.attrs[list].value.([]string)
		if !c.handwritten || len(tags) == 0 {
			continue
		}
		tags = slices.Clone(tags)
		for i, tag := range tags {
			tags[i] = interpolation.ReplaceAllString(tag, "1")
		}
		_, ignored := state.TaggedRoutes(s.str("name"), tags)
		for _, reason := range ignored {
			c.warnf(s.attrs[list].at, "%s", reason)
		}
	}
}

// serviceNameReplacer returns a replacer for the interpolations that a service name may contain. They all come from the
// job, so the name and its virtual IP are known before any allocation runs.
func serviceNameReplacer(job *node, group, task, base string) *strings.Replacer {
	id := job.str("id")
	pairs := []string{"${JOB}", id, "${TASKGROUP}", group, "${GROUP}", group, "${TASK}", task, "${BASE}", base}
	for _, prefix := range []string{"${NOMAD_", "${DROVER_"} {
		pairs = append(pairs, prefix+"JOB_ID}", id, prefix+"JOB_NAME}", cmp.Or(job.str("name"), id),
			prefix+"GROUP_NAME}", group, prefix+"NAMESPACE}", cmp.Or(job.str("namespace"), "default"))
		if task != "" {
			pairs = append(pairs, prefix+"TASK_NAME}", task)
		}
	}
	return strings.NewReplacer(pairs...)
}

// connect keeps what works without a service mesh of a Consul Connect block: the upstreams, and that the service has a
// sidecar.
func (c *collector) connect(s *node, names *strings.Replacer) {
	connect := s.child("connect")
	if connect == nil {
		return
	}
	sidecar := connect.child("sidecar_service")
	upstreams := []*node(nil)
	if sidecar != nil && sidecar.child("proxy") != nil {
		upstreams = sidecar.child("proxy").all("upstreams")
		delete(sidecar.child("proxy").attrs, "transparent_proxy")
	}
	for _, u := range upstreams {
		c.checkRequired(u)
		if u.str("local_bind_address") == "0.0.0.0" {
			c.ignore(u, "local_bind_address", "the upstream listens on 127.0.0.1, for the tasks of the group only")
		}
		name := u.attrs["destination_name"]
		if u.str("destination_name") != "" {
			name.value = names.Replace(u.str("destination_name"))
			u.attrs["destination_name"] = name
		}
	}
	native := connect.attrs["native"].value == true
	delete(connect.attrs, "native")
	if (sidecar != nil || native) && c.handwritten {
		c.warnf(connect.at, "service.connect: Drover has no service mesh: upstreams connect directly to their "+
			"services, and traffic is not encrypted")
	}
	switch {
	case connect.incomplete:
	case sidecar == nil:
		s.drop("connect")
	case len(upstreams) == 0:
		sidecar.drop("proxy")
	}
}

// headers normalizes each header of an HTTP check to a list of values.
func (c *collector) headers(check *node) {
	a := check.attrs["header"]
	written, ok := a.value.(map[string]any)
	if !ok {
		return
	}
	lists := map[string]any{}
	for _, name := range slices.Sorted(maps.Keys(written)) {
		v := written[name]
		if text, err := values.String(v); err == nil {
			v = []string{text}
		}
		list, err := values.List(v)
		if err != nil {
			c.errorf(a.at, "header %q %v", name, err)
		}
		lists[name] = list
	}
	a.value = lists
	check.attrs["header"] = a
}

// dnsLabel converts an arbitrary string to a valid DNS label.
func dnsLabel(s string) string {
	s = strings.Map(func(r rune) rune {
		if r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' {
			return r
		}
		return '-'
	}, s)
	s = strings.Trim(s, "-")
	if s = strings.TrimRight(s[:min(len(s), maxServiceName)], "-"); s == "" {
		return "service"
	}
	return s
}
