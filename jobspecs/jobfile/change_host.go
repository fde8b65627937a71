package jobfile

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/drover-io/drover/api/deploy"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/rule"
)

var (
	hostName = regexp.MustCompile(`^(\*\.)?[a-z0-9_-]{1,63}(\.[a-z0-9_-]{1,63})*$`)
	// routingTag matches the tags that define routes, for any prefix of Traefik 2 and 3, for Traefik 1 and for Fabio.
	routingTag = regexp.MustCompile(`(?i)^[\w-]+\.(enable\s*=\s*true|\w+\.routers\.|frontend\.)|^urlprefix-`)
)

// hostChange adds a host name to the routes of another, or removes that other one. The names are normalized.
type hostChange struct{ added, existing string }

func (h hostChange) isExisting(host string) bool {
	name, _ := rule.ParseHost(host) // "" if it is invalid
	return name == h.existing
}

// apply returns the changed list.
func (h hostChange) apply(hosts []string) []string {
	switch {
	case h.added == "":
		return slices.DeleteFunc(slices.Clone(hosts), h.isExisting)
	case slices.ContainsFunc(hosts, h.isExisting):
		return append(slices.Clone(hosts), h.added)
	}
	return hosts
}

// writtenService is a service of the job, and a function that looks up its block in the file.
type writtenService struct {
	*state.Service
	block func() block
}

// services returns the services of e.group and of its tasks.
func (e *editor) services() (all []writtenService) {
	add := func(services []state.Service, parent func() block) {
		for i := range services {
			all = append(all, writtenService{&services[i], func() block {
				if written := parent().all("service"); len(written) == len(services) {
					return written[i]
				}
				return parent().fail("service")
			}})
		}
	}

	add(e.group.Services, func() block { return e.groupBlock })
	for _, t := range e.group.Tasks {
		add(t.Services, func() block { return e.groupBlock.existing("task", t.Name) })
	}
	return all
}

// changeHost adds or removes a host name of a group.
func (e *editor) changeHost(c *deploy.SettingChange) error {
	if e.group = e.job.Group(c.Group); e.group == nil {
		return fmt.Errorf("job %q has no group %.100q", e.job.ID, c.Group)
	}
	e.groupBlock = e.blockOfGroup(c.Group)

	var h hostChange
	h.added, _ = rule.ParseHost(c.AddHost) // "" if it is invalid
	switch {
	case c.AddHost == "":
	case !hostName.MatchString(h.added) || strings.Contains(c.AddHost, ":"):
		return fmt.Errorf("invalid host name %.100q: expected only a name, such as shop.example.com", c.AddHost)
	case slices.ContainsFunc(hostsOf(e.group), hostChange{existing: h.added}.isExisting):
		return fmt.Errorf("%s is already a host name of %s", h.added, c.Group)
	case c.Like == "":
		if err := e.addFirstHost(h.added, c.Port); err != nil {
			return err
		}
		e.moveCheckHosts(e.isRecordedHost)
		return nil
	}

	existing := cmp.Or(c.RemoveHost, c.Like)
	h.existing, _ = rule.ParseHost(existing)
	if h.existing == "" || !slices.ContainsFunc(hostsOf(e.group), h.isExisting) {
		return fmt.Errorf("%.100q is not a host name of %s", existing, c.Group)
	}

	for _, s := range e.services() {
		change := e.changeTags
		if s.Ingress != nil { // the tags are then ignored
			change = e.changeIngress
		}
		if err := change(s, h); err != nil {
			return err
		}
	}
	if h.added == "" {
		e.moveCheckHosts(func(host string) bool {
			return h.isExisting(host) || host == CheckHost([]string{h.existing})
		})
	}
	return nil
}

// hostsOf returns the host names in a group's ingress blocks and router rules.
func hostsOf(g *state.TaskGroup) (all []string) {
	for _, s := range g.AllServices() {
		all = append(all, servedHosts(&s)...)
		if s.Ingress != nil {
			all = append(all, s.Ingress.RedirectFrom...)
		}
	}
	return all
}

// servedHosts returns the host names whose requests reach a service.
func servedHosts(s *state.Service) (all []string) {
	if s.Ingress != nil {
		return s.Ingress.Hosts
	}
	for _, tag := range s.Tags {
		if m := ruleTag.FindStringSubmatch(tag); m != nil {
			all = append(all, hostsIn(m[2])...)
		}
	}
	return all
}

func (e *editor) changeIngress(s writtenService, h hostChange) error {
	old, next := *s.Ingress, s.Ingress
	next.Hosts, next.RedirectFrom = h.apply(old.Hosts), h.apply(old.RedirectFrom)
	if len(next.Hosts) == len(old.Hosts) && len(next.RedirectFrom) == len(old.RedirectFrom) {
		return nil
	}

	switch isAuto := old.TLS == state.TLSAuto; {
	case len(next.Hosts) == 0 && len(next.RedirectFrom)+len(next.Middlewares)+len(next.Path) > 0:
		return errLastHost(h.existing)
	case len(next.Hosts) == 0: // a route without hosts would match every request
		service := s.block()
		service.remove(service.existing("ingress"))
		s.Ingress = nil
		return nil
	case h.added == "":
	case isAuto && lacksCertificate(h.added) && !lacksCertificate(h.existing):
		return e.refuse("%s cannot get a certificate, unlike %s", h.added, h.existing)
	case !isAuto && old.TLS != state.TLSOff && !lacksCertificate(h.added):
		e.warnf(`no certificate is ordered for %s, because the route does not set tls = "auto"`, h.added)
	}

	b := s.block().existing("ingress")
	setList(b, "hosts", old.Hosts, next.Hosts)
	setList(b, "redirect_from", old.RedirectFrom, next.RedirectFrom)
	return nil
}

// errLastHost keeps a later host name from being served without the protection that the route had.
func errLastHost(host string) error {
	return fmt.Errorf("%s is the last host name of a route with a path, middlewares or redirects, which would be "+
		"lost\n  Add another host name first, or remove the route where the job is defined", host)
}

// addFirstHost gives a group without HTTP routes an ingress block, with the defaults of `drover deploy`.
func (e *editor) addFirstHost(host, port string) error {
	for _, s := range e.services() {
		if (s.Ingress != nil && s.Ingress.Port == 0) || slices.ContainsFunc(s.Tags, routingTag.MatchString) {
			return e.refuse("%s already has routes, and a new host name can only share those of an existing name",
				e.group.Name)
		}
	}

	s, err := e.serviceFor(port)
	if err != nil {
		return err
	}

	s.Ingress = &state.Ingress{Hosts: []string{host}}
	mode, redirect := defaultTLS(s.Ingress.Hosts)
	if mode == state.TLSAuto {
		s.Ingress.TLS, s.Ingress.Redirect = mode, redirect
	}

	b := s.block().ensure("ingress")
	b.set("hosts", quoteList(s.Ingress.Hosts))
	return e.editTLS(b, &state.Ingress{}, s.Ingress.Hosts)
}

// serviceFor returns the service for a port of the group, or for its only port. It adds one if the group has none.
func (e *editor) serviceFor(port string) (writtenService, error) {
	var ports []string
	services := slices.DeleteFunc(e.services(), func(s writtenService) bool {
		return s.PortLabel == "" || s.Ingress != nil
	})
	for _, s := range services {
		ports = append(ports, s.PortLabel)
	}
	if len(e.services()) == 0 && len(e.group.Networks) > 0 {
		for _, p := range slices.Concat(e.group.Networks[0].ReservedPorts, e.group.Networks[0].DynamicPorts) {
			ports = append(ports, p.Label)
		}
	}

	i, distinct := slices.Index(ports, port), slices.Compact(slices.Sorted(slices.Values(ports)))
	switch {
	case len(ports) == 0:
		return writtenService{}, e.refuse("%s has no port for a host name", e.group.Name)
	case port == "" && len(distinct) == 1:
		i = 0
	case i < 0:
		return writtenService{}, fmt.Errorf("choose one of the ports of %s: %s", e.group.Name,
			strings.Join(distinct, ", "))
	}
	if len(services) > 0 {
		return services[i], nil
	}

	name := e.job.ID
	if len(e.job.TaskGroups) > 1 {
		name += "-" + e.group.Name
	}
	e.group.Services = []state.Service{{Name: name, PortLabel: ports[i]}}
	b := e.groupBlock.add("service")
	b.set("name", quote(name))
	b.set("port", quote(ports[i]))
	return e.services()[0], nil
}
