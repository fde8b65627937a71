package kubernetes

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/drover-io/drover/state/entrypoint"
)

const nginxPrefix, traefikPrefix = "nginx.ingress.kubernetes.io/", "traefik.ingress.kubernetes.io/"

// These patterns classify the keys of annotations. Every controller has its own, so they match words, and err on the
// side of closing a route.
var (
	bookkeeping = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`^(kubectl\.kubernetes\.io|(meta\.)?helm\.sh|argocd\.argoproj\.io|` +
			`[a-z.]*fluxcd\.io|gethomepage\.dev|[a-z.]*cert-manager\.io|app\.kubernetes\.io)/|^[^/.]*$`)
	})
	restrictsAccess = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`(?i)auth($|[^o]|oriz)|(allow|white|deny|black|block)-?list|source-?range|` +
			`cidr|middleware|plugin|polic(y|ies)|jwt|oidc|\bsso\b|waf|security|satisfy|\bacl|access($|-[^l])|` +
			`client-ca|client-cert|verify-client|mtls|backend-config|pomerium|tailscale|\binternal$|private|` +
			`(allow|deny|block)(ed)?-(ip|user|refer)|entry-?points|frontend-rule`)
	})
	changesRequests = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`(?i)snippet|rewrite|strip-?(path|prefix)|replace-?path|path-prefix|` +
			`/config-(backend|frontend)|/(permanent|temporal)-redirect$|/canary$|/(actions|conditions)\.|` +
			`pathmatcher|rule-type`)
	})
)

// classScope is the scope of an ingress class's entry point. No Gateway has such a namespace.
const classScope = "ingress_class"

func (c *converter) ingressOptions(o *object, spec *ingressSpec) (options routeOptions) {
	annotations := o.meta.field("annotations")

	var restrictions []string
	for _, key := range c.annotationKeys(o) {
		at, value := annotations.field(key), strings.TrimSpace(o.meta.Annotations[key])

		switch {
		case value == "" || bookkeeping().MatchString(key) || options.set(c, at, key, value):
		case changesRequests().MatchString(key) && value != "false":
			c.refuse(at, "snippets, rewrites, redirects and canary rules are not converted, and may restrict access",
				"add Traefik middlewares to the converted job")
		case isRestriction(key, value):
			restrictions = append(restrictions, key)
		default:
			c.note(at, "omitted: the ingress uses its defaults")
		}
	}
	options.restrict(c.restriction(o, restrictions))

	// The entry points of another controller are not those of the public one, even if their names are the same.
	for _, class := range []string{spec.IngressClassName, o.meta.Annotations["kubernetes.io/ingress.class"]} {
		if class != "" && class != "nginx" && class != "traefik" {
			options.entryPoints = []string{entryPointName(class)}
			options.scopes = []string{entrypoint.ScopeTag(entryPointName(class), classScope)}
			c.classes[entryPointName(class)] = o
		}
	}

	for _, name := range options.entryPoints {
		if entrypoint.Class(name) == "" {
			c.noteEntryPoint(o, name)
		}
	}
	return options
}

// annotationKeys returns the sorted keys of an object's annotations, and accounts for matching them with patterns.
func (c *converter) annotationKeys(o *object) []string {
	keys := sorted(o.meta.Annotations)
	if !c.spend(o.root, 2*nodeCost*len(strings.Join(keys, ""))) {
		return nil
	}
	return keys
}

func isRestriction(key, value string) bool {
	restricts := restrictsAccess().MatchString(key) || strings.EqualFold(value, "internal")
	return restricts && value != "false" && !bookkeeping().MatchString(key)
}

// set applies an annotation, and reports whether it has an equivalent.
func (r *routeOptions) set(c *converter, at position, key, value string) bool {
	switch key {
	case "kubernetes.io/ingress.class", "kubernetes.io/tls-acme", nginxPrefix + "use-regex",
		nginxPrefix + "rewrite-target", "ingress.kubernetes.io/rewrite-target":
	case nginxPrefix + "ssl-redirect":
		return value == "true"
	case nginxPrefix + "force-ssl-redirect", traefikPrefix + "router.tls", traefikPrefix + "router.tls.certresolver":
		r.tls = r.tls || value != "false"
	case nginxPrefix + "ssl-passthrough":
		r.passthrough = value == "true"
	case nginxPrefix + "backend-protocol":
		r.scheme = schemeOf(value)
		return r.scheme != "" || strings.EqualFold(value, "http")
	case traefikPrefix + "router.priority":
		r.priority, _ = strconv.Atoi(value) // an invalid one is reported
		return r.priority != 0
	case traefikPrefix + "router.entrypoints":
		r.entryPoints = c.names(at, value)
	case traefikPrefix + "router.tls.options":
		r.tls, r.tlsOptions = true, c.storedName(at, "TLS options", c.names(at, value)[0])
	case traefikPrefix + "router.middlewares":
		for _, name := range c.names(at, value) {
			r.middlewares = append(r.middlewares, c.storedName(at, "middleware", name))
		}
	default:
		return false
	}
	return true
}

func schemeOf(protocol string) string {
	switch strings.TrimPrefix(strings.ToLower(protocol), "kubernetes.io/") {
	case "https", "grpcs", "wss":
		return "https"
	case "h2c", "grpc":
		return "h2c"
	}
	return ""
}

// names splits a list of Traefik's names, and removes their providers. The result is not empty.
func (c *converter) names(at position, list string) (all []string) {
	const maxNames = 50
	for _, element := range strings.SplitN(strings.Trim(list, ","), ",", maxNames) {
		name, provider, _ := strings.Cut(strings.TrimSpace(element), "@")
		if !isKey(name) || name[0] == '-' || !isKey(cmp.Or(provider, "file")) {
			c.fail(at, "invalid name", "write names of letters, digits and hyphens, separated by commas")
		}
		all = append(all, shorten(name))
	}
	return all
}

// storedName returns a reference to a part of a stored Traefik configuration.
func (c *converter) storedName(at position, kind, name string) string {
	c.note(at, "the route is closed until you store an equivalent as the "+kind+" "+name,
		"drover ingress config put FILE")
	return name + "@file"
}

// restriction returns the stored middleware with which an operator reproduces some annotations, or "" without any. Its
// name depends on their values, so that a definition for earlier ones cannot open the route. Names of objects have no
// underscores, so no two share a middleware.
func (c *converter) restriction(o *object, keys []string) (stored string) {
	var values []string
	for _, key := range keys {
		values = append(values, key, o.meta.Annotations[key])
	}
	name := fmt.Sprintf("%s_%s_%08x", strings.ReplaceAll(o.namespace+"_"+o.name, ".", "_"), strings.ToLower(o.kind),
		checksum(strings.Join(values, "\n")))

	for _, key := range keys {
		stored = c.storedName(o.meta.field("annotations").child(key, nil, nil), "middleware", name)
	}
	return stored
}

// restrictionOf calls restriction for a Service or an HTTPRoute.
func (c *converter) restrictionOf(o *object) string {
	return c.restriction(o, slices.DeleteFunc(c.annotationKeys(o), func(key string) bool {
		ofBalancer := strings.Contains(strings.ReplaceAll(strings.ToLower(key), "-", ""), "loadbalancer")
		return ofBalancer || !isRestriction(key, o.meta.Annotations[key])
	}))
}

func (r *routeOptions) restrict(middleware string) {
	if middleware != "" {
		r.middlewares = slices.Concat([]string{middleware}, r.middlewares)
	}
}

// addServiceOptions applies the settings that controllers read from a backend.
func (r *routeOptions) addServiceOptions(c *converter, backend *serviceBlock) {
	service := backend.spec.object
	annotated := service.meta.Annotations[traefikPrefix+"service.serversscheme"]

	r.scheme = cmp.Or(r.scheme, schemeOf(annotated), schemeOf(backend.port.AppProtocol))

	if backend.spec.restriction == nil {
		backend.spec.restriction = new(c.restrictionOf(service))
	}
	r.restrict(*backend.spec.restriction)
}
