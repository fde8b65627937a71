package state

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/drover-io/drover/state/internal/stabletext"
	"github.com/drover-io/drover/state/internal/traefik"
	"github.com/drover-io/drover/state/rule"
)

// RouteShare limits the routes of a namespace for which HasShares is true. From level 5 on.
const RouteShare = 5000

// RouteBytesShare limits the size of those routes, which every node holds in memory.
const RouteBytesShare = 16 << 20

const (
	// The limits on a job's services after interpolation, which can multiply their size.
	maxJobTagBytes      = 2 << 20
	maxServiceNameBytes = 1024
	// maxFoldedRanges limits the result of rule.CountFoldedRanges for all tags of a job.
	maxFoldedRanges = 1000
	// maxHostBytes is checked before a host is parsed, since encoding an international name takes quadratic time.
	maxHostBytes = 1024
)

// HasShares reports whether a namespace is limited to a share of the routes and certificates. The default namespace and
// the only namespace of a cluster are not.
func (s *Snapshot) HasShares(namespace string) bool {
	if namespace == NamespaceDefault {
		return false
	}
	for n := range tableOf[Namespace](s).all() {
		if n.Name != namespace && n.Name != NamespaceDefault {
			return true
		}
	}
	for range s.JobsByPrefix(NamespaceDefault, "") {
		return true
	}
	return false
}

// RouteCount returns how many routes count against a namespace's RouteShare.
func (s *Snapshot) RouteCount(namespace string) (n int) {
	for j := range s.JobsByPrefix(namespace, "") {
		n += j.routeCount()
	}
	return n
}

// routeCount counts the hosts of ingress blocks, the routers and the Fabio tags, without parsing them. j may be nil.
func (j *Job) routeCount() (n int) {
	if j == nil || j.Stop || j.IdentityID() != j.ID {
		return 0
	}
	for i := range j.TaskGroups {
		for _, def := range j.TaskGroups[i].sharedServices() {
			if def.Ingress != nil {
				n += max(1, len(def.Ingress.allHosts()))
			}
			n += max(countRouters(def.Tags), countRouters(def.CanaryTags))
		}
	}
	return n
}

func countRouters(tags []string) int {
	routers, implicit := map[string]bool{}, 0
	for _, tag := range tags {
		key, _, _ := strings.Cut(tag, "=")
		key = stabletext.ToLower(strings.TrimSpace(key))
		section, rest, isRouter := strings.Cut(key, ".routers.")
		name, _, _ := strings.Cut(rest, ".")

		switch {
		case traefik.IsFabioTag(tag), !isRouter && isInterpolated(key): // the latter can turn into any tag
			routers[tag] = true
		case isRouter:
			routers[section+"."+name] = true
		case strings.HasSuffix(key, ".enable"), strings.HasSuffix(key, ".frontend.rule"):
			implicit = 1
		}
	}
	return max(len(routers), implicit)
}

// checkRouteShare returns an error if a job adds routes beyond its namespace's share. incoming is as for checkIngress.
// counted keeps the total of each namespace for the later jobs of the same entry. It may be nil.
func (s *Snapshot) checkRouteShare(j *Job, incoming map[JobKey]*Job, counted map[string]int) error {
	if s.meta.Level < 5 || !s.HasShares(j.Namespace) {
		return nil
	}
	total := j.routeCount()
	if total <= s.Job(j.Namespace, j.ID).routeCount() {
		return nil
	}

	switch before, known := counted[j.Namespace]; {
	case known && s.Job(j.Namespace, j.ID) != nil: // already counted in its incoming version
		total = before
	case known:
		total += before
	default:
		for other := range s.JobsByPrefix(j.Namespace, "") {
			if other.ID != j.ID {
				total += cmp.Or(incoming[JobKey{other.Namespace, other.ID}], other).routeCount()
			}
		}
	}
	if counted != nil {
		counted[j.Namespace] = total
	}

	if total <= RouteShare {
		return nil
	}
	return fmt.Errorf("register job %q: ingress: namespace %q would have %d routes, and its share is %d; "+
		"stop jobs, or combine routers: %w", j.ID, j.Namespace, total, RouteShare, ErrConflict)
}

// UsesRouteShare reports whether a job has routes or middlewares that count against a share of its namespace.
func (s *Snapshot) UsesRouteShare(j *Job) bool {
	if !s.HasShares(j.Namespace) {
		return false
	}
	written := func(def *Service) []string { return def.Tags }
	return j.routeCount() > 0 || len(j.middlewareTags(s.meta.Ingress, written)) > 0 || s.UsesProxy(j)
}

// RouteBytes estimates the size of a namespace's routes with their middlewares. It stops counting beyond limit.
func (r *Routing) RouteBytes(namespace string, limit int) (n int) {
	for j := range r.snap.JobsByPrefix(namespace, "") {
		if j.Stop || j.ParentID != "" {
			continue
		}

		j.eachService(func(g *TaskGroup, def *Service) {
			if n > limit {
				return
			}
			if def.Ingress != nil {
				routes := def.Ingress.routes(0)
				encoded, _ := json.Marshal(routes) // never fails
				n += len(encoded) + len(routes)*r.tagContext(j, new(false)).storedChain(def.Name, def.Ingress).size
			}

			c := r.tagContext(j, new(false))
			available := *c.budget
			for _, tags := range [][]string{def.Tags, def.CanaryTags} {
				c.routes(def.Name, withPlaceholders(j.interpolateTags(g, def, tags)))
			}
			n += int(available - max(0, *c.budget))
		})
	}
	return n
}

// CheckRouteBytes returns an error if a namespace's routes exceed RouteBytesShare in next, and are larger than in s.
// Like CheckRouters, it reads too much to be part of applying a registration.
func (s *Snapshot) CheckRouteBytes(next *Snapshot, namespace string) error {
	after := next.Routing(next.Lent(), nil)
	if after.RouteBytes(namespace, RouteBytesShare) <= RouteBytesShare {
		return nil
	}

	before := s.Routing(s.Lent(), nil).RouteBytes(namespace, math.MaxInt)
	if before > RouteBytesShare && after.RouteBytes(namespace, before) <= before {
		return nil
	}
	return fmt.Errorf("ingress: the routes of namespace %q would exceed its share of %d MiB, in which a middleware "+
		"counts once for each router; stop jobs, combine routers, or shorten middlewares: %w",
		namespace, RouteBytesShare>>20, ErrConflict)
}

// tagCost rejects services whose routes would take long to derive.
func (v validation) tagCost(j *Job) {
	size, ranges := 0, 0
	j.eachService(func(g *TaskGroup, def *Service) {
		if len(def.Name) > maxServiceNameBytes {
			v.errorf("service.name", "%q is longer than %d bytes", truncate(def.Name, maxNameBytes),
				maxServiceNameBytes)
		}

		variables := j.ServiceVariables(g, def.TaskName, nil, nil)
		expanded := size
		lookup := func(name string) (string, bool) {
			if expanded > maxJobTagBytes {
				return "", false
			}
			value, known := variables(name)
			expanded += len(value)
			return value, known
		}
		for _, tag := range slices.Concat(def.Tags, def.CanaryTags) {
			tag = interpolate(tag, lookup)
			size += len(tag)
			ranges += rule.CountFoldedRanges(tag)
		}
	})

	if size > maxJobTagBytes {
		v.errorf("service.tags", "the tags of all services exceed %d bytes after interpolation", maxJobTagBytes)
	}
	if ranges > maxFoldedRanges {
		v.errorf("service.tags", "expressions that ignore case have more than %d ranges outside ASCII", maxFoldedRanges)
	}
}

func (in *Ingress) hasOversizedHost() bool {
	return slices.ContainsFunc(in.allHosts(), func(host string) bool { return len(host) > maxHostBytes })
}

// A budget limits the work of converting tags to routes, and the size of the result, in approximate bytes. Without it,
// a few tags could expand without limit: chains refer to chains, and every router of every allocation repeats its
// middlewares.
type budget int

const (
	maxServiceBudget = 2 << 20 // for the tags of all allocations of one service of a job
	maxJobBudget     = 8 << 20 // shared equally by the services of a job

	routeCost = 128
	visitCost = 32  // per middleware reference
	stepCost  = 16  // per instruction of a regular expression
	classCost = 512 // per Unicode class in a regular expression
	errorCost = 2048

	tooLarge = "the tags expand beyond the size limit for routers and middlewares"
)

// tagBudget returns the budget for each service of the job.
func (j *Job) tagBudget() *budget {
	n := 0
	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		n += len(g.Services)
		for k := range g.Tasks {
			n += len(g.Tasks[k].Services)
		}
	}
	return new(budget(min(maxServiceBudget, maxJobBudget/max(n, 1))))
}

func (b *budget) exhausted() bool { return *b < 0 }

// spend deducts cost and reports whether the budget covered it.
func (b *budget) spend(cost int) bool {
	*b -= budget(cost)
	return !b.exhausted()
}

// parse calls rule.Parse and charges the budget for it.
func (b *budget) parse(text string) (*rule.Rule, error) {
	if !b.spend(len(text) + classCost*rule.CountUnicodeClasses(text)) {
		return nil, errors.New(tooLarge)
	}
	r, err := rule.Parse(text)
	if err != nil {
		b.spend(errorCost)
		return nil, err
	}
	b.spend(stepCost * r.Steps())
	return r, nil
}

// checkRegexps validates the regular expressions of a middleware and charges the budget for them.
func (b *budget) checkRegexps(m *Middleware) error {
	var all []string
	switch {
	case m.Redirect != nil:
		all = []string{m.Redirect.Regex}
	case m.ReplacePath != nil:
		all = []string{m.ReplacePath.Regex}
	case m.Headers != nil:
		all = m.Headers.Origins
	case m.ForwardAuth != nil:
		all = []string{m.ForwardAuth.ResponseHeadersRegex}
	default:
		all = m.StripPrefixRegex
	}
	for _, text := range all {
		if !b.spend(classCost * rule.CountUnicodeClasses(text)) {
			return errors.New(tooLarge)
		}
		steps, err := rule.ProgramSize(text)
		b.spend(routeCost + stepCost*steps)
		if err != nil {
			return err
		}
	}
	return nil
}

// size returns the total size of the options in bytes. o may be nil.
func (o *tagObject) size() (n int) {
	if o == nil {
		return 0
	}
	for option, value := range o.options {
		n += len(option) + len(value)
	}
	return n
}
