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

// maxServiceName is the length of a label of DNS.
const maxServiceName = 63

// services settles the services of all groups and tasks: names that were left out, and what a service says for all of
// its checks.
func (c *collector) services(job *node, groups []*node) {
	for _, g := range groups {
		for _, s := range g.all("service") {
			c.service(s, job, g.label, "")
		}
		for _, t := range g.all("task") {
			for _, s := range t.all("service") {
				c.service(s, job, g.label, t.label)
			}
		}
	}
}

func (c *collector) service(s, job *node, group, task string) {
	if s.str("provider") == "consul" && c.byHand {
		c.warnf(s.attrs["provider"].at, "there is no Consul integration: the service is the cluster's own")
	}
	base := strings.Trim(job.str("id")+"-"+group+"-"+task, "-")
	names := namesIn(job, group, task, base)
	if name := s.attrs["name"]; name.value == nil && !name.bad || name.value == "" {
		s.attrs["name"] = attr{value: dnsLabel(base), at: s.at}
	} else if text, ok := name.value.(string); ok {
		name.value = names.Replace(text)
		s.attrs["name"] = name
	}
	c.connect(s, names)
	c.traefik(s)
	defaults(s, false)
	restart, seen := s.kid("check_restart"), map[string]int{}
	s.drop("check_restart") // its checks have it now
	for _, k := range s.all("check") {
		c.required(k)
		c.headers(k)
		if !k.has("on_update") {
			k.attrs["on_update"] = s.attrs["on_update"]
		}
		if k.str("name") == "" {
			name := fmt.Sprintf("service: %q check", s.str("name"))
			seen[name]++
			if seen[name] > 1 {
				name = fmt.Sprintf("%s %d", name, seen[name])
			}
			k.attrs["name"] = attr{value: name, at: k.at}
		}
		if restart != nil {
			own := k.kid("check_restart")
			if own == nil {
				own = newNode(k.blocks["check_restart"], "", restart.at)
				k.kids = append(k.kids, own)
			}
			all := maps.Clone(restart.attrs)
			maps.Copy(all, own.attrs)
			own.attrs = all
		}
	}
}

// nodesWord is an expression in a tag that only a node can fill in.
var nodesWord = regexp.MustCompile(`\$\{[^}]*\}`)

// traefik warns of tags that do not lead requests to the service as they would in Traefik. What only a node can fill in
// is taken for a name.
func (c *collector) traefik(s *node) {
	for _, list := range []string{"tags", "canary_tags"} {
		tags, _ := s.attrs[list].value.([]string)
		if !c.byHand || len(tags) == 0 {
			continue
		}
		tags = slices.Clone(tags)
		for i, tag := range tags {
			tags[i] = nodesWord.ReplaceAllString(tag, "1")
		}
		_, ignored := state.TaggedRoutes(s.str("name"), tags)
		for _, why := range ignored {
			c.warnf(s.attrs[list].at, "%s", why)
		}
	}
}

// namesIn replaces what the name of a service may refer to. All of it stands in the job, so that the name, and with it
// its address, is known before anything runs.
func namesIn(job *node, group, task, base string) *strings.Replacer {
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

// connect keeps the upstreams of Consul's service mesh, which lead to their services without it. A job without any says
// nothing of it.
func (c *collector) connect(s *node, names *strings.Replacer) {
	connect := s.kid("connect")
	if connect == nil {
		return
	}
	sidecar := connect.kid("sidecar_service")
	upstreams := []*node(nil)
	if sidecar != nil && sidecar.kid("proxy") != nil {
		upstreams = sidecar.kid("proxy").all("upstreams")
	}
	for _, u := range upstreams {
		c.required(u)
		name := u.attrs["destination_name"]
		if u.str("destination_name") != "" {
			name.value = names.Replace(u.str("destination_name"))
			u.attrs["destination_name"] = name
		}
	}
	if sidecar != nil && c.byHand {
		c.warnf(connect.at, "service.connect: there is no service mesh: upstreams lead to their services without it, "+
			"and traffic is not encrypted")
	}
	if len(upstreams) == 0 && !connect.lost {
		s.drop("connect")
	}
}

// headers brings the headers of a request into lists of values.
func (c *collector) headers(check *node) {
	a := check.attrs["header"]
	written, ok := a.value.(map[string]any)
	if !ok {
		return
	}
	lists := map[string]any{}
	for _, name := range slices.Sorted(maps.Keys(written)) {
		v := written[name]
		if text, err := values.Text(v); err == nil {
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

// dnsLabel makes a label of DNS from names that may have anything in them.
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
