package state

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/drover-io/drover/state/internal/stabletext"
)

// Lent holds the shared middlewares, by namespace and name. As in Traefik, a middleware that is defined in the tags of
// one service can be used by others. The definitions of stored configurations are under keys that start with "@".
type Lent map[string]map[string]*tagObject

const (
	middlewareTagPrefix = "traefik.http.middlewares."
	maxMiddlewareTags   = 2000   // tags per job
	maxReferences       = 10_000 // that MissingDefinitions follows for one service
)

// Lends returns the tags with which a job defines shared middlewares. Most jobs have none.
func (s *Snapshot) Lends(k JobKey) []string {
	j := s.servingJob(k.Namespace, k.ID)
	if j == nil || !j.InService() {
		return nil
	}
	return j.middlewareTags(s.meta.Ingress, func(def *Service) []string {
		offers := s.offersOf(j.Namespace, j.ID, def.Name)
		if len(offers) == 0 {
			return def.Tags
		}
		// Prefer a ready allocation, because a tag may contain its address.
		return s.tagsOf(&offers[max(0, slices.IndexFunc(offers, func(o Offer) bool { return o.Why == "" }))])
	})
}

// middlewareTags returns the job's tags that define middlewares. interpolated returns a service's tags with variables
// replaced.
func (j *Job) middlewareTags(config *IngressConfig, interpolated func(*Service) []string) (out []string) {
	seen := map[string]bool{}
	for i := range j.TaskGroups {
		for _, def := range j.TaskGroups[i].sharedServices() {
			if len(out) > maxMiddlewareTags {
				return out // stop between services, so that no middleware is incomplete
			}
			tags := definingTags(config, def.Tags)
			if strings.Contains(strings.Join(tags, ""), "${") {
				tags = definingTags(config, interpolated(&def))
			}
			for _, tag := range tags {
				if !seen[tag] {
					out, seen[tag] = append(out, tag), true
				}
			}
		}
	}
	return out
}

// definingTags returns those tags of a service that define middlewares, with the default prefix.
func definingTags(config *IngressConfig, tags []string) (out []string) {
	if len(tags) == 0 {
		return nil
	}
	for _, set := range config.Split(tags) {
		if slices.ContainsFunc(set.Tags, isMiddlewareTag) && !slices.ContainsFunc(set.Tags, isDisableTag) {
			out = append(out, set.Tags...)
		}
	}
	return slices.DeleteFunc(out, func(tag string) bool { return !isMiddlewareTag(tag) })
}

func isMiddlewareTag(tag string) bool {
	return len(tag) > len(middlewareTagPrefix) &&
		stabletext.EqualFold(tag[:len(middlewareTagPrefix)], middlewareTagPrefix)
}

func isDisableTag(tag string) bool {
	return stabletext.EqualFold(strings.ReplaceAll(tag, " ", ""), "traefik.enable=false")
}

// Lent returns the shared middlewares of all jobs. If several have the same name, the oldest job's wins.
func (s *Snapshot) Lent() Lent {
	type lender struct {
		*Job
		tags []string
	}
	var all []lender
	for j := range s.Jobs() {
		if tags := s.Lends(JobKey{j.Namespace, j.ID}); len(tags) > 0 {
			all = append(all, lender{j, tags})
		}
	}
	slices.SortStableFunc(all, func(a, b lender) int { return cmp.Compare(a.CreateIndex, b.CreateIndex) })
	out := Lent{}
	out.store(slices.Collect(s.TraefikConfigs()))
	for _, l := range all {
		out.add(l.Namespace, l.tags)
	}
	return out
}

func (l Lent) add(namespace string, tags []string) {
	if l[namespace] == nil {
		l[namespace] = map[string]*tagObject{}
	}
	for name, g := range parseTags("", tags).middlewares {
		if l[namespace][name] == nil {
			l[namespace][name] = g
		}
	}
}

// find returns the named middleware from the given namespace or the default namespace, or nil.
func (l Lent) find(namespace, name string) *tagObject {
	for _, space := range []string{namespace, "default"} {
		if g := l[space][name]; g != nil {
			// Return a copy, because other goroutines may be reading the original.
			return &tagObject{name: g.name, tag: g.tag, options: g.options, borrowed: space != namespace}
		}
	}
	return nil
}

// Kinds of a MissingDefinition.
const (
	DefinitionMiddleware = "middleware"
	DefinitionTLSOptions = "TLS options"
)

// MissingDefinition is a reference from a service's tags to a middleware or TLS options that nothing defines.
type MissingDefinition struct {
	Kind      string // DefinitionMiddleware or DefinitionTLSOptions
	Name      string // as written, such as "auth@file"
	Namespace string
	JobID     string
	Service   string
}

// MissingDefinitions returns the middlewares and TLS options that the given jobs refer to, directly or through chains,
// and that neither the cluster nor one of these jobs defines. The jobs need not be registered. The result is sorted by
// kind and name.
func (s *Snapshot) MissingDefinitions(jobs []*Job) (out []MissingDefinition) {
	lent := sync.OnceValue(func() Lent {
		all := s.lentFor(jobs...)
		for _, j := range jobs {
			j.eachService(func(g *TaskGroup, def *Service) {
				all.add(j.Namespace, definingTags(s.meta.Ingress, j.interpolateTags(g, def, def.Tags)))
			})
		}
		return all
	})
	for _, j := range jobs {
		j.eachService(func(g *TaskGroup, def *Service) {
			for _, tags := range [][]string{def.Tags, def.CanaryTags} {
				c := s.tagRules()
				c.namespace, c.budget = j.Namespace, new(budget(maxServiceBudget))
				for _, t := range c.parsers(def.Name, j.interpolateTags(g, def, tags)) {
					t.visitUndefined(lent, func(kind, name string) {
						out = append(out, MissingDefinition{kind, name, j.Namespace, j.ID, def.Name})
					})
				}
			}
		})
	}
	slices.SortFunc(out, func(a, b MissingDefinition) int {
		return slices.Compare([]string{a.Kind, a.Name, a.Namespace, a.JobID, a.Service},
			[]string{b.Kind, b.Name, b.Namespace, b.JobID, b.Service})
	})
	return slices.Compact(out)
}

// visitUndefined calls visit for each undefined name that the tags refer to, except interpolated and internal ones.
func (t *tagParser) visitUndefined(lent func() Lent, visit func(kind, name string)) {
	visitOptions := func(g *tagObject) {
		written := g.get("tls.options")
		if name := tlsOptionsName(written); name != DefaultTLSOptions && !strings.Contains(name, "${") &&
			lent().stored(storedTLSOptions, name) == nil {
			visit(DefinitionTLSOptions, written)
		}
	}
	for _, g := range t.streams["tcp.routers"] {
		if !g.isTrue("tls.passthrough") {
			visitOptions(g)
		}
		for _, name := range g.list("middlewares") {
			t.lent = lent()
			if t.findTCP(name) == nil && !strings.Contains(name, "${") {
				visit(DefinitionMiddleware, name)
			}
		}
	}
	var names []string
	for _, g := range t.routers {
		names = append(names, g.list("middlewares")...)
		visitOptions(g)
	}
	for _, g := range t.middlewares {
		names = append(names, g.chained()...)
	}
	seen := map[string]bool{}
	for i := 0; i < len(names) && i < maxReferences; i++ {
		name := names[i]
		if seen[name] || strings.Contains(name, "${") || strings.HasSuffix(name, "@internal") {
			continue
		}
		seen[name], t.lent = true, lent()
		if g := t.find(name); g != nil {
			names = append(names, g.chained()...)
		} else {
			visit(DefinitionMiddleware, name)
		}
	}
}

// Unlent returns a warning for each undefined middleware and TLS options that the job's tags refer to.
func (s *Snapshot) Unlent(j *Job) (out []string) {
	for _, d := range s.MissingDefinitions([]*Job{j}) {
		reason := undefinedMiddleware(d.Name)
		if d.Kind == DefinitionTLSOptions {
			reason = undefinedTLSOptions(d.Name)
		}
		out = append(out, fmt.Sprintf("service %q: %s", d.Service, rejectionWarning(reason)))
	}
	slices.Sort(out)
	return out
}
