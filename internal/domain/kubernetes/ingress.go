package kubernetes

import (
	"cmp"
	"slices"
	"strings"
)

func (c *converter) attachIngresses() {
	for o, spec := range each[ingressSpec](c, "Ingress") {
		options := c.ingressOptions(o, spec)
		add := func(r route, to ingressBackend) {
			r.routeOptions = options
			r.tls = r.tls || spec.usesTLS(r.host)
			c.checkRewrite(o, r)
			c.addRoute(r, c.backend(to.Service.position, to.Service.Name, to.Service.Port.Name, to.Service.Port.Number))
		}

		// A default backend serves the hosts of its own Ingress, and all hosts only if that names none.
		hasRoot := map[string]bool{}
		for _, rule := range spec.Rules {
			hasRoot[rule.Host] = hasRoot[rule.Host] || slices.ContainsFunc(rule.HTTP.Paths, httpIngressPath.isRoot)
			for _, p := range rule.HTTP.Paths {
				add(c.ingressRoute(rule.Host, p), p.Backend)
			}
		}
		if len(hasRoot) == 0 {
			hasRoot[""] = false
		}

		if to := spec.DefaultBackend; to != nil {
			for _, host := range sorted(hasRoot) {
				if !hasRoot[host] {
					add(route{at: to.position, host: host, path: "/", fallback: true}, *to)
				}
			}
			if len(spec.Rules) > 0 {
				c.note(to.position, "serves only the hosts of this Ingress")
			}
		} else if !slices.ContainsFunc(spec.Rules, func(r ingressRule) bool { return len(r.HTTP.Paths) > 0 }) {
			c.note(o.root, "omitted, because it has no backend")
		}
	}
}

func (p httpIngressPath) isRoot() bool { return cmp.Or(p.Path, "/") == "/" && p.PathType != "Exact" }

func (s *ingressSpec) usesTLS(host string) bool {
	_, parent, _ := strings.Cut(host, ".")
	return slices.ContainsFunc(s.TLS, func(t ingressTLS) bool {
		return len(t.Hosts) == 0 || slices.Contains(t.Hosts, host) || slices.Contains(t.Hosts, "*."+parent)
	})
}

func (c *converter) ingressRoute(host string, p httpIngressPath) route {
	r := route{at: p.position, host: host, path: cmp.Or(p.Path, "/")}
	usesRegexp := p.object.meta.Annotations[nginxPrefix+"use-regex"] == "true"

	switch {
	case p.PathType == "Exact":
		r.pathType = pathExact
	case p.isRoot():
	case usesRegexp:
		r.pathType = pathRegexp
		r.pattern = "(?i)^" + r.path
	case strings.ContainsAny(strings.TrimSuffix(r.path, "/*"), `*()[]|^$?\`):
		c.fail(p.field("path"), "looks like a pattern, whose meaning depends on the ingress controller",
			"write a plain prefix, or set the annotation "+nginxPrefix+"use-regex")
	case p.PathType != "Prefix" || strings.HasSuffix(r.path, "*"):
		r.pathType, r.path = pathPrefix, strings.TrimSuffix(r.path, "*")
	}
	return r
}

// checkRewrite refuses a rewrite, unless it leaves the path unchanged.
func (c *converter) checkRewrite(o *object, r route) {
	for _, key := range []string{nginxPrefix + "rewrite-target", "ingress.kubernetes.io/rewrite-target"} {
		target := o.meta.Annotations[key]
		keepsPath := target == r.path || target == "/$1" && (r.path == "/(.*)" || r.path == "/?(.*)")
		if target != "" && !keepsPath {
			c.refuse(o.meta.field("annotations", key), "rewrites that change the path are not converted",
				"add a stripprefix or replacepathregex middleware to the converted job")
		}
	}
}
