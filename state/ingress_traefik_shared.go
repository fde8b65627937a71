package state

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Lent holds the shared middlewares, by namespace and name. As in Traefik, a middleware that is defined in the tags of
// one service can be used by others.
type Lent map[string]map[string]*tagObject

const (
	middlewareTagPrefix = "traefik.http.middlewares."
	maxMiddlewareTags   = 2000 // tags per job
)

// Lends returns the tags with which a job defines shared middlewares. Most jobs have none.
func (s *Snapshot) Lends(k JobKey) []string {
	j := s.Job(k.Namespace, k.ID)
	if j == nil || j.Stop {
		return nil
	}
	return j.middlewareTags(func(def *Service) []string {
		for _, o := range s.offersOf(j.Namespace, j.ID, def.Name) {
			return s.tagsOf(&o)
		}
		return def.Tags
	})
}

// middlewareTags returns the job's tags that define middlewares. interpolated returns a service's tags with variables
// replaced.
func (j *Job) middlewareTags(interpolated func(*Service) []string) (out []string) {
	seen := map[string]bool{}
	for i := range j.TaskGroups {
		for _, def := range j.TaskGroups[i].AllServices() {
			if len(out) > maxMiddlewareTags {
				return out // stop between services, so that no middleware is incomplete
			}
			tags := def.Tags
			if !slices.ContainsFunc(tags, isMiddlewareTag) || slices.ContainsFunc(tags, isDisableTag) {
				continue
			}
			if strings.Contains(strings.Join(tags, ""), "${") {
				tags = interpolated(&def)
			}
			for _, tag := range tags {
				if isMiddlewareTag(tag) && !seen[tag] {
					out, seen[tag] = append(out, tag), true
				}
			}
		}
	}
	return out
}

func isMiddlewareTag(tag string) bool {
	return len(tag) > len(middlewareTagPrefix) && strings.EqualFold(tag[:len(middlewareTagPrefix)], middlewareTagPrefix)
}

func isDisableTag(tag string) bool {
	return strings.EqualFold(strings.ReplaceAll(tag, " ", ""), "traefik.enable=false")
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

// Unlent returns a warning for each undefined middleware that the job's tags refer to.
func (s *Snapshot) Unlent(j *Job) (out []string) {
	var lent Lent
	for i := range j.TaskGroups {
		for _, def := range j.TaskGroups[i].AllServices() {
			t := readTags(def.Name, def.Tags)
			if t == nil {
				continue
			}
			for _, name := range t.referencedMiddlewares() {
				if lent == nil {
					lent = s.Lent()
					lent.add(j.Namespace, j.middlewareTags(func(def *Service) []string { return def.Tags }))
				}
				t.namespace, t.lent = j.Namespace, lent
				if t.find(name) == nil {
					out = append(out, fmt.Sprintf("service %q: %s", def.Name,
						rejectionWarning(undefinedMiddleware(name))))
				}
			}
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// referencedMiddlewares returns the middleware names that the tags refer to, except interpolated and internal ones.
func (t *tagParser) referencedMiddlewares() (out []string) {
	for _, g := range t.routers {
		out = append(out, g.list("middlewares")...)
	}
	for _, g := range t.middlewares {
		out = append(out, g.list("chain.middlewares")...)
	}
	return slices.DeleteFunc(out, func(name string) bool {
		return strings.Contains(name, "${") || strings.HasSuffix(name, "@internal")
	})
}
