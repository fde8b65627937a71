package kubernetes

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
)

func (c *converter) attachIngresses() {
	c.classes = map[string]*object{}
	ignoresCase := c.regexpHosts()
	for o, spec := range each[ingressSpec](c, "Ingress") {
		options, usesTLS := c.ingressOptions(o, spec), spec.tlsMatcher()
		add := func(r route, to ingressBackend) {
			r.routeOptions = options
			r.tls = r.tls || usesTLS(r.host)
			c.checkRewrite(o, r)

			isPrefix := r.pathType == pathElements || r.pathType == pathPrefix
			if cause := ignoresCase[r.host]; cause != nil && r.isProtected() && isPrefix && r.prefix() != "" {
				r.pathType, r.pattern = pathRegexp, "(?i)^"+regexp.QuoteMeta(r.prefix())
				r.causes = []*object{cause}
			}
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

// regexpHosts returns an Ingress that sets use-regex, by host. ingress-nginx then ignores case in the paths.
func (c *converter) regexpHosts() map[string]*object {
	hosts := map[string]*object{}
	for o, spec := range each[ingressSpec](c, "Ingress") {
		for _, rule := range spec.Rules {
			if usesRegexp(o) {
				hosts[rule.Host] = o
			}
		}
	}
	return hosts
}

func usesRegexp(o *object) bool { return o.meta.Annotations[nginxPrefix+"use-regex"] == "true" }

// tlsMatcher returns a function that reports whether a host uses TLS.
func (s *ingressSpec) tlsMatcher() func(host string) bool {
	all, hosts := false, map[string]bool{}
	for _, t := range s.TLS {
		all = all || len(t.Hosts) == 0
		for _, host := range t.Hosts {
			hosts[host] = true
		}
	}

	return func(host string) bool {
		_, parent, _ := strings.Cut(host, ".")
		return all || hosts[host] || hosts["*."+parent]
	}
}

func (c *converter) ingressRoute(host string, p httpIngressPath) route {
	r := route{at: p.position, host: host, path: cmp.Or(p.Path, "/")}

	switch {
	case p.PathType == "Exact":
		r.pathType = pathExact
	case p.isRoot():
	case usesRegexp(p.object):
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
