package origin

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
)

// checkLostAccess refuses the changes of a job without an origin that a left-out object could have caused.
func (c *checker) checkLostAccess(j *job) {
	old := j.stored
	refuse := func(effect string) {
		c.refuse("Include all objects of the application. If the change is intended, "+c.pruneCommand(j),
			"%s would %s", j, effect)
	}

	for _, effect := range c.openings(j, j.has("NetworkPolicy")) {
		refuse(effect)
	}
	for _, name := range sorted(old.services) {
		if j.services[name] == nil && c.lacks(name) && !old.added[name] {
			refuse("lose " + describe(name, j.Job))
		}
	}
	for _, name := range sorted(old.routers) {
		_, kept := j.routers[name]
		lacksObject := c.lacks(Name(j.Namespace, "Ingress", routeName(name))) &&
			c.lacks(Name(j.Namespace, "HTTPRoute", routeName(name)))
		if !kept && lacksObject && strings.HasPrefix(name, "http.") && old.routers[name].guard == "" {
			refuse("lose the route " + routeName(name))
		}
	}

	autoscales := func(g state.TaskGroup) bool { return g.Scaling.Automatic() }
	if slices.ContainsFunc(old.TaskGroups, autoscales) && !j.has("HorizontalPodAutoscaler") {
		refuse("lose its autoscaler")
	}
}

// openings describes what a job would open that its stored version closes.
func (c *checker) openings(j *job, hasPolicy bool) (effects []string) {
	old := j.stored

	// Policies only add to each other, so leaving out some of them opens nothing.
	if !hasPolicy && old.hasPolicy {
		effects = append(effects, "lose its network policy")
	}
	if !hasPolicy && (!old.isRecorded() || old.has("NetworkPolicy")) {
		for _, port := range j.newPorts() {
			effects = append(effects, "publish "+port+", which a NetworkPolicy may have closed")
		}
	}

	for _, name := range sorted(old.routers) {
		if effect := c.routeLoss(j, name); effect != "" {
			effects = append(effects, effect+" "+routeName(name))
		}
	}
	return effects
}

func (j *job) newPorts() []string {
	return slices.DeleteFunc(sorted(j.ports), func(port string) bool { return j.stored != nil && j.stored.ports[port] })
}

// identityService matches the services that the converter adds for network policies, which checkClients covers.
var identityService = regexp.MustCompile(`-pods(-[0-9a-f]{8})?$`)

func (j *job) has(kind string) bool {
	return slices.ContainsFunc(j.Origin.Objects, func(o state.OriginObject) bool {
		return hasKind(o.Name, kind) && !isIdle(o)
	})
}

// routeLoss describes which restriction a job would lose of one of its stored routers, or returns "".
func (c *checker) routeLoss(j *job, name string) string {
	before, after := j.stored.routers[name], j.routers[name]
	if !c.spend(len(j.routers)) {
		return ""
	}

	// An object's routers are numbered, so their names change when a path is added.
	stillGuarded := slices.ContainsFunc(slices.Collect(maps.Values(j.routers)), func(r router) bool {
		return r.rule == before.rule && r.guard != ""
	})
	_, excluded, _ := strings.Cut(before.rule, " && !(")

	switch {
	case before.guard != "" && after.guard == "" && !stillGuarded:
		return "lose the restricted route"
	case !strings.Contains(after.rule, excluded):
		return "serve the requests of other routes through the route"
	}
	return ""
}

// checkSharedAccess refuses the changes of Services and routes that another job without an origin also has.
func (c *checker) checkSharedAccess(j, other *job) {
	var old access
	if previous := j.previous(); previous != nil {
		old = previous.access
	}
	if !c.spend(len(j.services) + len(j.routers)*(1+len(other.routers))) {
		return
	}

	for _, name := range sorted(j.services) {
		changes := !slices.Equal(j.services[name], old.services[name]) || j.hasPolicy != old.hasPolicy ||
			j.admitsIngress != old.admitsIngress
		if changes && other.services[name] != nil {
			c.refuse(c.includeOrStop(other), "%s is also part of %s, which is not in the input",
				describe(name, j.Job), other)
		}
	}
	c.checkRivals(j, other, true)
}

// checkRivals refuses the changed routers that may bypass those of another job, or the reverse. With namesakes, it also
// refuses those that the other job has too.
func (c *checker) checkRivals(j, other *job, namesakes bool) {
	old := cmp.Or(j.previous(), &job{})
	theirs := sorted(other.routers)
	for _, name := range sorted(j.routers) {
		own := j.routers[name]
		for _, rival := range theirs {
			r := other.routers[rival]
			competes := namesakes && name == rival || own != r && (own.mayBypass(r) || r.mayBypass(own))
			if own != old.routers[name] && competes {
				c.refuse(c.includeOrStop(other), "the route %s competes with one of %s, which is not in the input",
					routeName(name), other)
			}
		}
	}
}

// host returns the host of an HTTP router, or "" if it has none.
func (r router) host() string {
	rest, found := strings.CutPrefix(r.rule, "Host(`")
	if !found {
		return ""
	}
	host, _, _ := strings.Cut(rest, "`")
	return host
}

// mayBypass reports whether a router may get requests that Kubernetes gives to a guarded one.
func (r router) mayBypass(guarded router) bool {
	// The converter expresses the order of Kubernetes with 0, and with priorities from this one on.
	const firstOrdered = 1000

	isHTTP := func(r router) bool { return r.rule != "" && !strings.HasPrefix(r.rule, "HostSNI") }
	if guarded.guard == "" || !isHTTP(r) || !isHTTP(guarded) || !CoversHost(r.host(), guarded.host()) {
		return false
	}

	effective := func(r router) int { return cmp.Or(r.priority, len(r.rule)) }
	unordered := guarded.priority != 0 && guarded.priority < firstOrdered
	return effective(r) >= effective(guarded) && (unordered || len(r.rule) <= len(guarded.rule))
}
