package state

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Lent are the middlewares that services' tags define, by namespace and name. Traefik's users define one in the tags of
// any service and name it in those of others.
type Lent map[string]map[string]*tagged

const (
	definesMiddleware = "traefik.http.middlewares."
	maxLent           = 2000 // tags of one job
)

// Lends are the tags by which a job defines middlewares; none for most.
func (s *Snapshot) Lends(k JobKey) []string {
	j := s.Job(k.Namespace, k.ID)
	if j == nil || j.Stop {
		return nil
	}
	return j.lends(func(def *Service) []string {
		for _, o := range s.offersOf(j.Namespace, j.ID, def.Name) {
			return s.tagsOf(&o)
		}
		return def.Tags
	})
}

// lends are those tags; filled has what tags refer to in its place.
func (j *Job) lends(filled func(*Service) []string) (out []string) {
	seen := map[string]bool{}
	for i := range j.TaskGroups {
		for _, def := range j.TaskGroups[i].AllServices() {
			if len(out) > maxLent {
				return out // between services, so that no middleware loses some of its options
			}
			tags := def.Tags
			if !slices.ContainsFunc(tags, lends) || slices.ContainsFunc(tags, hides) {
				continue
			}
			if strings.Contains(strings.Join(tags, ""), "${") {
				tags = filled(&def)
			}
			for _, tag := range tags {
				if lends(tag) && !seen[tag] {
					out, seen[tag] = append(out, tag), true
				}
			}
		}
	}
	return out
}

func lends(tag string) bool {
	return len(tag) > len(definesMiddleware) && strings.EqualFold(tag[:len(definesMiddleware)], definesMiddleware)
}

func hides(tag string) bool {
	return strings.EqualFold(strings.ReplaceAll(tag, " ", ""), "traefik.enable=false")
}

// Lent are those of all jobs. Of several with one name, that of the oldest job counts.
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
		l[namespace] = map[string]*tagged{}
	}
	for name, g := range sortTags("", tags).middlewares {
		if l[namespace][name] == nil {
			l[namespace][name] = g
		}
	}
}

// find is a middleware for a service of a namespace, which may use its own and those of the namespace default.
func (l Lent) find(namespace, name string) *tagged {
	for _, space := range []string{namespace, "default"} {
		if g := l[space][name]; g != nil {
			// A copy, since others may be reading g.
			return &tagged{name: g.name, tag: g.tag, options: g.options, borrowed: space != namespace}
		}
	}
	return nil
}

// Unlent says which middlewares the tags of a job name and nobody defines.
func (s *Snapshot) Unlent(j *Job) (out []string) {
	var lent Lent
	for i := range j.TaskGroups {
		for _, def := range j.TaskGroups[i].AllServices() {
			t := readTags(def.Name, def.Tags)
			if t == nil {
				continue
			}
			for _, name := range t.names() {
				if lent == nil {
					lent = s.Lent()
					lent.add(j.Namespace, j.lends(func(def *Service) []string { return def.Tags }))
				}
				t.namespace, t.lent = j.Namespace, lent
				if t.find(name) == nil {
					out = append(out, fmt.Sprintf("service %q: %s", def.Name, refused(nobodyDefines(name))))
				}
			}
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// names are the middlewares that tags refer to, as far as that is known before anything runs.
func (t *tagParser) names() (out []string) {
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
