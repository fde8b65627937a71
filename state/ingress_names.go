package state

import (
	"slices"
	"strconv"
	"strings"

	"github.com/drover-io/drover/state/internal/stabletext"
	"github.com/drover-io/drover/state/internal/traefik"
	"github.com/drover-io/drover/state/rule"
)

const (
	// maxClaimed limits the number of host names and ports of one job.
	maxClaimed = 5000
	// allocBudget limits how much of the allocations' tags one Raft entry parses per job.
	allocBudget = 128 << 10

	portPrefix = "port " // stored in claims, so it must not change; host names contain no spaces
)

func portName(port int) string { return portPrefix + strconv.Itoa(port) }

// wantedNames is the set of host names, wildcards and ports that a job requests. The value is true for explicit names,
// and false for a router's default host and for names derived from patterns or per-allocation variables.
type wantedNames map[string]bool

// add adds names to the set. It skips wildcards for a public suffix, with which one job could claim all names.
func (w wantedNames) add(explicit bool, names ...string) {
	for _, name := range names {
		if name[0] != '*' || !isPublicSuffix(name) {
			w[name] = w[name] || explicit
		}
	}
}

// isPublicSuffix reports whether a wildcard covers a top-level domain or a suffix like co.uk. The public suffix list
// would be more accurate, but it changes, and all servers must reach the same result.
func isPublicSuffix(wildcard string) bool {
	labels := strings.Split(wildcard, ".")[1:]
	return len(labels) < 2 || len(labels) == 2 && len(labels[1]) == 2 &&
		slices.Contains([]string{"ac", "co", "com", "edu", "gov", "ne", "net", "or", "org"}, labels[0])
}

// addTags adds the hosts of the routers in the tags of a service.
func (w wantedNames) addTags(c tagContext, service string, tags []string, explicit bool) {
	c.rulesOnly = !c.level4
	for _, t := range c.parsers(service, tags) {
		for _, g := range t.allRouters() {
			if len(t.placement(g).served) == 0 {
				continue
			}
			if r, err := c.budget.parse(t.ruleOf(g)); err == nil {
				w.add(explicit && g.get("rule") != "", r.Hosts()...)
				w.add(false, r.Patterns()...)
			}
		}
		for _, r := range t.streamRoutes() {
			if parsed, err := r.ParseRule(); err == nil && r.unserved == "" {
				w.add(explicit, parsed.Hosts()...)
				w.add(false, parsed.Patterns()...)
				w.add(false, exclusivePorts(c.config, &r.Route, parsed)...)
			}
		}
	}
}

// requestedNames returns the names in the job's ingress blocks and tags. perAlloc reports whether any rule interpolates
// per-allocation variables.
func (j *Job) requestedNames(c tagContext) (w wantedNames, perAlloc bool) {
	w = wantedNames{}
	c.budget = new(budget(maxServiceBudget))
	j.eachService(func(g *TaskGroup, def *Service) {
		if in := def.Ingress; in != nil {
			if in.Port != 0 {
				w.add(true, portName(in.Port))
			}
			for _, host := range in.allHosts() {
				if name, err := rule.ParseHost(host); err == nil {
					w.add(true, name)
				}
			}
		}
		for _, tags := range [][]string{def.Tags, def.CanaryTags} {
			if len(tags) > 0 {
				tags = j.interpolateTags(g, def, tags)
				w.addTags(c, def.Name, tags, true)
				perAlloc = perAlloc || slices.ContainsFunc(tags, isInterpolatedRule) || isInterpolated(def.Name)
			}
		}
	})
	return w, perAlloc
}

func isInterpolatedRule(tag string) bool {
	key, value, _ := strings.Cut(tag, "=")
	return traefik.IsFabioTag(tag) && strings.Contains(tag, "${") ||
		strings.Contains(value, "${") && strings.HasSuffix(stabletext.ToLower(strings.TrimSpace(key)), ".rule")
}

// addAllocs adds the hosts in the interpolated rules of the given allocations.
func (w wantedNames) addAllocs(s *Snapshot, allocs []*Alloc) {
	b := budget(allocBudget)
	c := s.tagRules()
	c.budget = &b
	for _, a := range allocs {
		if a.TerminalDesired() {
			continue
		}
		for o := range s.OffersOf(a) {
			if !b.spend(visitCost + len(strings.Join(slices.Concat(o.Service.Tags, o.Service.CanaryTags), ""))) {
				return
			}
			w.addTags(c, o.Service.Name, s.tagsOf(&o), false)
		}
	}
}

// eachService visits the job's services. Their names are interpolated as far as the job determines them.
func (j *Job) eachService(visit func(*TaskGroup, *Service)) {
	for i := range j.TaskGroups {
		for _, def := range j.TaskGroups[i].sharedServices() {
			if isInterpolated(def.Name) {
				def.Name = interpolate(def.Name, j.ServiceVariables(&j.TaskGroups[i], def.TaskName, nil, nil))
			}
			visit(&j.TaskGroups[i], &def)
		}
	}
}

// interpolateTags replaces the variables that are the same for all allocations of a group.
func (j *Job) interpolateTags(g *TaskGroup, def *Service, tags []string) []string {
	lookup := j.ServiceVariables(g, def.TaskName, nil, nil)
	tags = slices.Clone(tags)
	for i := range tags {
		tags[i] = interpolate(tags[i], lookup)
	}
	return tags
}
