package jobfile

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/api/deploy"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/rule"
)

func (e *editor) changesIngress() bool {
	lists := slices.Concat(e.Hosts, e.RemoveHosts, e.Redirects, e.RemoveRedirects, e.Middlewares, e.RemoveMiddlewares)
	return len(lists) > 0 || e.TLS != ""
}

// editIngress changes the route of a service. route is nil if the service has none.
func (e *editor) editIngress(service block, route *state.Ingress) error {
	if !e.changesIngress() {
		return nil
	}

	old := cmp.Or(route, &state.Ingress{})
	next := &state.Ingress{
		Hosts:        e.editedList("hosts", old.Hosts, e.Hosts, e.RemoveHosts),
		RedirectFrom: e.editedList("redirects", old.RedirectFrom, e.Redirects, e.RemoveRedirects),
		Middlewares:  e.editedList("middlewares", old.Middlewares, e.Middlewares, e.RemoveMiddlewares),
	}
	matchesAnyHost := route != nil && len(old.Hosts) == 0
	if err := e.checkIngress(next, matchesAnyHost); err != nil {
		return err
	}
	if len(next.Hosts) == 0 && !matchesAnyHost {
		if route != nil { // a route without hosts would match every request
			service.remove(service.existing("ingress"))
		}
		return nil
	}

	b := service.ensure("ingress")
	setList(b, "hosts", old.Hosts, next.Hosts)
	setList(b, "redirect_from", old.RedirectFrom, next.RedirectFrom)
	setList(b, "middlewares", old.Middlewares, next.Middlewares)
	return e.editTLS(b, old, slices.Concat(next.Hosts, next.RedirectFrom))
}

// editedList returns a list of the ingress block with the names added and removed.
func (e *editor) editedList(kind string, old, added, removed []string) []string {
	for _, name := range without(removed, old) {
		e.warnf("%s is not among the %s of the service's ingress block, so it is not removed", name, kind)
	}

	list := without(old, removed)
	for _, name := range added {
		if !slices.Contains(list, name) {
			list = append(list, name)
		}
	}
	return list
}

// checkIngress rejects lists that contradict each other, and settings that would be lost for lack of a host.
func (e *editor) checkIngress(next *state.Ingress, matchesAnyHost bool) error {
	for _, host := range next.RedirectFrom {
		if slices.Contains(next.Hosts, host) {
			return fmt.Errorf("%s cannot be both served and redirected: add --remove-host or --remove-redirect for it",
				host)
		}
	}

	switch {
	case len(next.Hosts) > 0:
	case e.TLS != "":
		return errors.New("--tls needs a host name: add --host")
	case len(next.RedirectFrom) > 0:
		return fmt.Errorf("the redirect of %s needs a host name: add --host, or remove the redirect",
			next.RedirectFrom[0])
	case len(next.Middlewares) > 0 && !matchesAnyHost:
		return fmt.Errorf("middleware %s needs a host name: add --host, or remove the middleware", next.Middlewares[0])
	}
	return nil
}

// setList writes a list attribute if it has changed.
func setList(b block, name string, old, list []string) {
	switch {
	case slices.Equal(old, list):
	case len(list) == 0:
		b.unset(name)
	default:
		b.set(name, quoteList(list))
	}
}

// editTLS applies the TLS mode. Without one, a route follows the default for its hosts, unless it has deviated from it.
func (e *editor) editTLS(ingress block, old *state.Ingress, hosts []string) error {
	mode, redirect := e.TLS, e.TLS != state.TLSOff
	if mode == "" {
		oldHosts := slices.Concat(old.Hosts, old.RedirectFrom)
		oldMode, oldRedirect := defaultTLS(oldHosts)
		chosen := cmp.Or(old.TLS, deploy.TLSManual) != oldMode || old.Redirect != oldRedirect
		if chosen || slices.Equal(hosts, oldHosts) {
			return nil
		}

		mode, redirect = defaultTLS(hosts)
		i := slices.IndexFunc(hosts, lacksCertificate)
		if i >= 0 && mode == state.TLSAuto {
			return fmt.Errorf("%s cannot get a certificate by default, unlike the other host names: "+
				"choose --tls auto, manual or off for all of them", hosts[i])
		}
		for _, host := range without(hosts, oldHosts) {
			if lacksCertificate(host) && !strings.HasSuffix("."+host, ".localhost") { // browsers trust it without HTTPS
				e.warnf("no certificate is ordered for %s; with a private CA or a DNS provider, add --tls auto", host)
				break
			}
		}
	}

	if mode == deploy.TLSManual {
		ingress.unset("tls")
	} else {
		ingress.set("tls", quote(mode))
	}
	if redirect {
		ingress.set("redirect", true)
	} else {
		ingress.unset("redirect")
	}
	return nil
}

// defaultTLS orders certificates where that can work. It does not redirect example names, for which it works only with
// a private CA.
func defaultTLS(hosts []string) (mode string, redirect bool) {
	mode = deploy.TLSManual
	for _, host := range hosts {
		if !lacksCertificate(host) {
			mode = state.TLSAuto
			redirect = redirect || !rule.IsExampleHost(host)
		}
	}
	return mode, redirect
}

func lacksCertificate(host string) bool {
	return rule.IsLocalHost(host) || strings.HasPrefix(host, "*")
}
