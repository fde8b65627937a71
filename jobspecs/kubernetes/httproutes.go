package kubernetes

import (
	"cmp"
	"slices"
	"strings"

	"github.com/drover-io/drover/state/entrypoint"
)

func (c *converter) attachHTTPRoutes() {
	namespaces := map[dnsName]map[string]*object{} // of the Gateways with each name
	for o, spec := range each[httpRouteSpec](c, "HTTPRoute") {
		for _, parent := range spec.ParentRefs {
			if namespaces[parent.Name] == nil {
				namespaces[parent.Name] = map[string]*object{}
			}
			namespaces[parent.Name][parent.namespace()] = o
		}
	}

	for o, spec := range each[httpRouteSpec](c, "HTTPRoute") {
		if len(spec.ParentRefs) == 0 || len(spec.Rules) == 0 {
			c.note(o.root, "omitted, because it has no parentRefs or no rules")
			continue
		}

		var options routeOptions
		for _, parent := range spec.ParentRefs {
			namesakes := c.namesakes(parent, namespaces[parent.Name])
			name := parent.entryPoint(len(namesakes) > 0)
			options.causes = append(options.causes, namesakes...)
			options.entryPoints = append(options.entryPoints, name)
			options.scopes = append(options.scopes, entrypoint.ScopeTag(name, parent.namespace()))
			c.noteEntryPoint(o, name)
		}
		options.entryPoints = unique(options.entryPoints)
		options.tls = !slices.ContainsFunc(spec.ParentRefs, func(p parentReference) bool {
			return entrypoint.Class(string(p.SectionName)) != entrypoint.HTTPS
		})
		options.restrict(c.restrictionOf(o))

		if len(spec.Hostnames) == 0 {
			c.note(spec.field("hostnames"), "without them, the route matches every host of its entry point")
			spec.Hostnames = []string{""}
		}
		for _, rule := range spec.Rules {
			c.attachHTTPRule(rule, spec.Hostnames, options)
		}
	}
}

func (p parentReference) namespace() string { return cmp.Or(string(p.Namespace), p.object.namespace) }

// entryPoint returns the name of a Gateway's entry point. A listener with an unusual name may serve other clients than
// the rest of its Gateway, and so gets its own.
func (p parentReference) entryPoint(ambiguous bool) string {
	name := string(p.Name)
	if p.SectionName != "" && entrypoint.Class(string(p.SectionName)) == "" {
		name += "_" + string(p.SectionName)
	}
	if ambiguous {
		name += "." + p.namespace()
	}
	return entryPointName(name)
}

func (c *converter) attachHTTPRule(rule httpRouteRule, hosts []string, options routeOptions) {
	blocks := c.httpBackend(rule)
	if len(rule.Matches) == 0 {
		rule.Matches = []httpRouteMatch{{position: rule.position}}
	}

	for _, m := range rule.Matches {
		r := c.httpRoute(m)
		r.routeOptions = options

		for _, host := range hosts {
			// Unlike that of an Ingress, this wildcard matches several labels.
			r.host = strings.Replace(host, "*.", "**.", 1)
			c.addRoute(r, blocks)
		}
	}
}

func (c *converter) httpBackend(rule httpRouteRule) []*serviceBlock {
	o := rule.object
	refs := slices.DeleteFunc(rule.BackendRefs, func(b httpBackendRef) bool { return valueOr(b.Weight, 1) == 0 })

	switch {
	case len(refs) == 0: // without the rule, its requests would reach another one
		c.fail(rule.field("backendRefs"), "a rule needs a backend", "remove the rule, or "+o.skipHint())
	case len(refs) > 1:
		c.fail(rule.field("backendRefs"), "traffic cannot be split between Services",
			"use one Service that selects all workloads, or "+o.skipHint())
	case cmp.Or(string(refs[0].Namespace), o.namespace) != o.namespace:
		c.fail(refs[0].field("namespace"), "a route reaches only its own namespace", "move the route to the Service")
	default:
		return c.backend(refs[0].position, refs[0].Name, "", refs[0].Port)
	}
	return nil
}

func (c *converter) httpRoute(m httpRouteMatch) route {
	r := route{at: m.position, path: cmp.Or(m.Path.Value, "/")}
	switch m.Path.Type {
	case "Exact":
		r.pathType = pathExact
	case "RegularExpression":
		r.pathType, r.pattern = pathRegexp, "^(?:"+r.path+")$"
	}

	add := func(matcher string, values []httpValueMatch) {
		for _, v := range values {
			if v.Type == "RegularExpression" {
				r.matchers = append(r.matchers, c.matcher(v.position, matcher+"Regexp", v.Name, "^(?:"+v.Value+")$"))
			} else {
				r.matchers = append(r.matchers, c.matcher(v.position, matcher, v.Name, v.Value))
			}
		}
	}
	add("Header", m.Headers)
	add("Query", m.QueryParams)

	// The method takes precedence over the number of headers, and that over the number of parameters.
	r.rank = 5*min(len(m.Headers), 9) + min(len(m.QueryParams), 4)
	if m.Method != "" {
		r.matchers = append(r.matchers, c.matcher(m.position, "Method", string(m.Method)))
		r.rank += rankLimit / 2
	}
	return r
}
