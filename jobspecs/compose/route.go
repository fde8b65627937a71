package compose

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/drover-io/drover/api/deploy"
	"github.com/drover-io/drover/jobspecs/jobfile"
	"github.com/drover-io/drover/jobspecs/routers"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/rule"
)

// routeDelay is how long a container with host names keeps serving after its removal from the ingress, so that every
// node learns of that first.
const routeDelay = 2 * time.Second

// route is the result of the routing keys of x-drover.
type route struct {
	jobfile.Route
	port int
}

// flagsAsKeys rewrites the advice of `drover deploy`.
var flagsAsKeys = strings.NewReplacer("--tls ", "tls: ")

// listens reports whether x describes a port, with or without host names.
func (x extension) listens() bool { return x.port != 0 || x.checkPath != "" || len(x.hosts) > 0 }

// route returns the route of a service, or nil if it has none or is refused.
func (c *converter) route(s *service) *route {
	x, at := s.extension, s.Name+"."+extensionKey
	if !x.listens() || x.invalid || !c.checkRouteValues(s) || !c.checkRoutable(s) {
		return nil
	}

	port := c.routePort(s)
	if port == 0 {
		return nil
	}
	r, err := jobfile.NewRoute(deploy.JobSettings{
		Port: port, CheckPath: &x.checkPath, Hosts: x.hosts, Redirects: x.redirect, TLS: x.tls,
	})
	if err != nil {
		c.refusals.Add(at+".hosts", flagsAsKeys.Replace(err.Error()))
		return nil
	}

	for _, warning := range r.Warnings {
		c.note(at+".hosts", flagsAsKeys.Replace(warning))
	}
	return &route{r, port}
}

// checkRouteValues refuses each invalid value at its own line, and reports whether there is none.
func (c *converter) checkRouteValues(s *service) bool {
	x, at, valid := s.extension, s.Name+"."+extensionKey+".", true
	check := func(key, value string, err error) {
		switch {
		case secretMarker.MatchString(value):
			c.refuseSecret(at+key, value)
		case err != nil:
			c.refusals.Add(atElement(at+key, value), err.Error())
		default:
			return
		}
		valid = false
	}

	for _, host := range x.hosts {
		check("hosts", host, c.claimHost(s, host))
	}
	for _, host := range x.redirect {
		check("redirect", host, c.claimHost(s, host))
	}
	if len(x.redirect) > 0 && !state.Certifiable(x.hosts[0]) {
		check("hosts", x.hosts[0], errors.New("redirect targets the first host, so put a plain name first"))
	}
	check("tls", x.tls, jobfile.CheckRoute(deploy.JobSettings{TLS: x.tls}))
	check("check_path", x.checkPath, jobfile.CheckRoute(deploy.JobSettings{CheckPath: &x.checkPath}))
	return valid
}

// claimHost returns an error if a host name is invalid, or the project uses it already.
func (c *converter) claimHost(s *service, host string) error {
	if err := jobfile.CheckRoute(deploy.JobSettings{Hosts: []string{host}}); err != nil {
		return err
	}
	name, err := rule.ParseHost(host)
	if err != nil {
		return err
	}

	switch owner := c.hostOwners[name]; {
	case owner == s.Name:
		return fmt.Errorf("%s is listed twice; keep it in either hosts or redirect", host)
	case owner != "":
		return fmt.Errorf("%s is also a host name of %s; give it to one service, not to an anchor or a service that "+
			"others extend", host, owner)
	case s.extension.tls == state.TLSAuto && !state.Certifiable(name) && !state.CertifiableWildcard(name):
		return fmt.Errorf("%s cannot get a certificate; set tls to manual or off", host)
	}
	c.hostOwners[name] = s.Name
	return nil
}

// checkRoutable refuses a service that cannot take requests, and reports whether it can.
func (c *converter) checkRoutable(s *service) bool {
	at := s.Name + "." + extensionKey
	switch hasHosts := len(s.extension.hosts) > 0; {
	case s.extension.schedule != "":
		c.refuse(at+".schedule", "a scheduled service takes no requests", "remove hosts, port and check_path")
	case c.isAwaited(s.Name, types.ServiceConditionCompletedSuccessfully):
		c.refuse(at, "others wait for the service to exit", "remove hosts, port and check_path")
	case s.mode == state.NetworkNone:
		c.refuse(at, "the service has no network", "remove network_mode, or hosts, port and check_path")
	case hasHosts && s.hasTraefikRoutes(): // the ingress would ignore the labels, and so their passwords
		c.refuse(at+".hosts", "the service also has routes in Traefik labels", "keep either hosts or the labels")
	default:
		if hasHosts && len(c.guards) > 0 {
			c.note(at+".hosts", "are served without the restrictions of Traefik's entry points")
		}
		return true
	}
	return false
}

func (s *service) hasTraefikRoutes() bool {
	tags, _ := labels(s)
	return len(routers.In(tags)) > 0 || routers.HasStream(tags)
}

// routePort returns the key port, or else the only TCP port that the service declares. Otherwise it refuses the service
// and returns 0.
func (c *converter) routePort(s *service) int {
	if s.extension.port != 0 {
		return s.extension.port
	}

	var declared []int
	for _, p := range s.ports {
		if !p.inferred && p.protocol != state.PortUDP && !slices.Contains(declared, p.to) {
			declared = append(declared, p.to)
		}
	}
	if len(declared) == 1 {
		return declared[0]
	}

	c.refuse(s.Name+"."+extensionKey, "needs the container's port, because expose and ports do not name exactly one",
		"add a line such as port: "+strconv.Itoa(append(declared, 8000)[0]))
	return 0
}

// write adds to the task of a service what its route needs.
func (r *route) write(g *group, s *service, task *body) {
	if r == nil {
		return
	}

	if len(s.extension.hosts) > 0 && g.mayRunTwice() { // otherwise it would prolong the downtime
		task.Set("shutdown_delay", routeDelay)
	}
	task.AppendBlocks(r.Task)
}
