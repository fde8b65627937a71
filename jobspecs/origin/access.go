package origin

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/entrypoint"
)

// access describes who can reach a job, according to its specification alone.
type access struct {
	services map[string][]string // the ports and tags of each, by Name
	routers  map[string]router   // by PROTOCOL.NAME
	ports    map[string]bool     // that are published other than by HTTP routers
	added    map[string]bool     // the services that only identify the job to network policies

	hasPolicy     bool
	admitsIngress bool
	callers       []string // the admitted services, by Name
}

// router is a router in the tags that the converter writes.
type router struct {
	rule     string
	priority int
	guard    string // the options that may reject clients
}

// routerSuffix matches what the converter appends to an object's name to tell its routers apart.
var routerSuffix = regexp.MustCompile(`(-route)?(_\d+)?(_redirect)?$`)

// routeName returns the name of the object that a router came from.
func routeName(router string) string {
	_, name, _ := strings.Cut(router, ".")
	return routerSuffix.ReplaceAllString(name, "")
}

// isConverted reports whether a job has an origin, or else the shape of a converted workload that others affect.
func isConverted(j *state.Job) bool {
	g := j.Group(j.ID)
	if j.Origin != nil || g == nil || len(j.TaskGroups) > 1 {
		return j.Origin != nil
	}

	isClient := func(s state.Service) bool { return isIdentity(&s) && identityService.MatchString(s.Name) }
	return g.Update.ImmediateAccess || g.Pod != nil || slices.ContainsFunc(g.Services, isClient)
}

func accessOf(j *state.Job) access {
	a := access{services: map[string][]string{}, routers: map[string]router{}, ports: map[string]bool{}}
	a.added = map[string]bool{}
	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		for _, s := range g.AllServices() {
			a.addService(Name(j.Namespace, "Service", s.Name), &s)
		}
		for _, n := range g.Networks {
			for _, p := range n.ReservedPorts {
				a.ports[fmt.Sprint("port ", p.Value)] = true
			}
		}

		if callers := g.Callers(j.Namespace); callers != nil {
			a.hasPolicy, a.admitsIngress = true, callers.Outside
			for _, k := range callers.Services {
				a.callers = append(a.callers, Name(k.Namespace, "Service", k.Name))
			}
		}
	}

	for name := range a.routers {
		if !strings.HasPrefix(name, "http.") {
			a.ports["the route "+routeName(name)] = true
		}
	}
	return a
}

func (a *access) addService(name string, s *state.Service) {
	a.services[name] = append(a.services[name], fmt.Sprint(s.PortLabel, " ", s.Listen))
	a.added[name] = isIdentity(s)
	if s.Ingress != nil {
		port := fmt.Sprint("port ", cmp.Or(s.Ingress.Port, 80))
		a.ports[port], a.services[name] = true, append(a.services[name], port)
	}

	for _, tag := range s.Tags {
		key, value, _ := strings.Cut(tag, "=")
		parts := strings.SplitN(key, ".", 5) // traefik.PROTOCOL.routers.NAME.OPTION
		if len(parts) == 5 && parts[0] == "traefik" {
			a.services[name] = append(a.services[name], tag)
			a.setOption(parts[1]+"."+parts[3], parts[4], value)
		}
	}
}

func (a *access) setOption(name, option, value string) {
	r := a.routers[name]
	isPublic := func(entryPoint string) bool { return entrypoint.Class(entryPoint) != "" }

	switch {
	case option == "rule":
		r.rule = value
	case option == "priority":
		r.priority, _ = strconv.Atoi(value) // the converter writes a number
	case strings.HasSuffix(name, "_redirect"):
	case option == "middlewares", option == "tls.options", option == "ipallowlist.sourcerange",
		option == "entrypoints" && !slices.ContainsFunc(strings.Split(value, ","), isPublic):
		r.guard += option + "=" + value + " "
	}
	a.routers[name] = r
}

func (a *access) equal(b *access) bool { return reflect.DeepEqual(a, b) }

// restricts reports whether a job takes over traffic from an old one, and closes something that is open there.
func (a *access) restricts(old *access) bool {
	rules, guarded := map[string]bool{}, map[[2]string]bool{}
	for _, r := range old.routers {
		rules[r.rule], guarded[[2]string{r.rule, r.guard}] = true, true
	}

	succeeds, guards := false, false
	for name := range a.services {
		succeeds = succeeds || old.services[name] != nil
	}
	for name, r := range a.routers {
		succeeds = succeeds || rules[r.rule] && strings.HasPrefix(name, "http.")
		guards = guards || r.guard != "" && !guarded[[2]string{r.rule, r.guard}]
	}

	wasPublished := len(old.routers)+len(old.ports) > 0
	isolates := a.hasPolicy && (!old.hasPolicy || old.admitsIngress && !a.admitsIngress)
	closes := slices.ContainsFunc(sorted(old.ports), func(port string) bool { return !a.ports[port] })
	return succeeds && (guards && wasPublished || isolates || closes)
}

// findClosed lists the pruned jobs that would keep something open while they wait for their successors.
func (c *checker) findClosed() {
	for _, old := range c.pruned {
		restricts := func(j *job) bool {
			return j.Namespace == old.Namespace && c.spend(1+len(j.services)+len(j.routers)+len(old.routers)) &&
				j.restricts(&old.access)
		}
		if slices.ContainsFunc(c.applied, restricts) {
			c.result.Close = append(c.result.Close, state.JobKey{Namespace: old.Namespace, ID: old.ID})
		}
	}
}

func sorted[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }
