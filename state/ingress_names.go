package state

import (
	"slices"
	"strconv"
	"strings"

	"github.com/drover-io/drover/internal/rule"
)

const (
	// maxClaimed bounds the host names and ports of one job.
	maxClaimed = 5000
	// allocBudget bounds the tags of allocations that one entry reads for one job.
	allocBudget = 128 << 10

	portPrefix = "port " // no host name has a space
)

func portName(port int) string { return portPrefix + strconv.Itoa(port) }

// wantedNames are the host names, wildcards and ports that a job asks for. The value is true for those that it spells
// out, and false for the default host of a router, and for what an expression or an allocation's variables come to.
type wantedNames map[string]bool

// add leaves out wildcards for a whole registry: one job could otherwise claim all names.
func (w wantedNames) add(explicit bool, names ...string) {
	for _, name := range names {
		if name[0] != '*' || !isRegistry(name) {
			w[name] = w[name] || explicit
		}
	}
}

// isRegistry reports whether a wildcard covers a top-level domain, or one like co.uk. The public suffix list would be
// more exact, but it changes, and all servers must decide alike.
func isRegistry(wildcard string) bool {
	labels := strings.Split(wildcard, ".")[1:]
	return len(labels) < 2 || len(labels) == 2 && len(labels[1]) == 2 &&
		slices.Contains([]string{"ac", "co", "com", "edu", "gov", "ne", "net", "or", "org"}, labels[0])
}

// addTags adds the hosts of the routers in the tags of a service.
func (w wantedNames) addTags(service string, tags []string, b *budget, explicit bool) {
	t := readTags(service, tags)
	if t == nil {
		return
	}
	for _, g := range t.allRouters() {
		if _, known := t.entry(g); !known {
			continue
		}
		if r, err := b.parse(t.ruleOf(g)); err == nil {
			w.add(explicit && g.get("rule") != "", r.Hosts()...)
			w.add(false, r.Patterns()...)
		}
	}
}

// wants returns what the job's blocks and tags name. perAlloc reports whether rules have variables of allocations.
func (j *Job) wants() (w wantedNames, perAlloc bool) {
	w = wantedNames{}
	b := budget(maxServiceBudget)
	j.eachService(func(g *TaskGroup, def *Service) {
		if in := def.Ingress; in != nil {
			if in.Port != 0 {
				w.add(true, portName(in.Port))
			}
			for _, host := range in.Hosts {
				if name, err := rule.Host(host); err == nil {
					w.add(true, name)
				}
			}
		}
		for _, tags := range [][]string{def.Tags, def.CanaryTags} {
			if len(tags) > 0 {
				tags = j.fillTags(g, def, tags)
				w.addTags(def.Name, tags, &b, true)
				perAlloc = perAlloc || slices.ContainsFunc(tags, variableRule)
			}
		}
	})
	return w, perAlloc
}

func variableRule(tag string) bool {
	key, value, _ := strings.Cut(tag, "=")
	return strings.Contains(value, "${") && strings.HasSuffix(strings.ToLower(strings.TrimSpace(key)), ".rule")
}

// addAllocs adds the hosts that the rules of some allocations come to.
func (w wantedNames) addAllocs(s *Snapshot, allocs []*Alloc) {
	b := budget(allocBudget)
	for _, a := range allocs {
		if a.TerminalDesired() {
			continue
		}
		for o := range s.OffersOf(a) {
			if !b.spend(visitCost + len(strings.Join(slices.Concat(o.Service.Tags, o.Service.CanaryTags), ""))) {
				return
			}
			w.addTags(o.Service.Name, s.tagsOf(&o), &b, false)
		}
	}
}

func (j *Job) eachService(visit func(*TaskGroup, *Service)) {
	for i := range j.TaskGroups {
		for _, def := range j.TaskGroups[i].AllServices() {
			visit(&j.TaskGroups[i], &def)
		}
	}
}

// fillTags replaces the variables that are the same for all allocations of a group.
func (j *Job) fillTags(g *TaskGroup, def *Service, tags []string) []string {
	words := func(name string) (value string, known bool) {
		switch prefix, own, _ := strings.Cut(name, "_"); {
		case prefix != "NOMAD" && prefix != "DROVER":
		case own == "JOB_ID":
			value = j.ID
		case own == "GROUP_NAME":
			value = g.Name
		case own == "NAMESPACE":
			value = j.Namespace
		case own == "TASK_NAME":
			value = def.TaskName
		default:
			return j.word(g, def.TaskName, own)
		}
		return value, value != ""
	}
	tags = slices.Clone(tags)
	for i := range tags {
		tags[i] = fillIn(tags[i], words)
	}
	return tags
}
