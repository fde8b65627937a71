package traefik

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state/entrypoint"
	"github.com/drover-io/drover/state/internal/stabletext"
)

const (
	fabioPrefix      = "urlprefix-"
	maxFabioWarnings = 10 // per tag
)

// Routes without an exact host rank below all others, and by the length of their path among themselves.
const wildcardPriority, anyHostPriority = -10_000, -20_000

// IsFabioTag reports whether a tag defines a Fabio route.
func IsFabioTag(tag string) bool { return strings.HasPrefix(strings.TrimSpace(tag), fabioPrefix) }

// FabioRoute is the translation of one tag.
type FabioRoute struct {
	Tags    []string // Traefik tags that define one router; nil if the tag is invalid
	Deny    []string // the client networks that the router rejects
	Closed  string   // why the route must reject all requests
	Ignored []string // what has no effect, and why
}

// fabioTranslator builds a FabioRoute.
type fabioTranslator struct {
	FabioRoute
	name        string
	protocol    string // http or tcp
	middlewares []string
	allowed     *complement // replaces Deny, unless it is nil
}

// TranslateFabio translates a tag such as "urlprefix-example.com/api strip=/api" to a router with the given name.
func TranslateFabio(name, tag string) FabioRoute {
	return (&fabioTranslator{name: name, protocol: "http"}).translate(tag)
}

// TranslateFabioLevel4 is like TranslateFabio, but expresses a deny list as an allow list, which can be a thousand
// times longer. If the tags of the result have more than limit bytes, they are incomplete.
func TranslateFabioLevel4(name, tag string, limit int) FabioRoute {
	return (&fabioTranslator{name: name, protocol: "http", allowed: &complement{limit: limit}}).translate(tag)
}

func (t *fabioTranslator) translate(tag string) FabioRoute {
	source, rest, _ := strings.Cut(strings.TrimPrefix(strings.Join(strings.Fields(tag), " "), fabioPrefix), " ")
	options := map[string]string{}
	for option := range strings.FieldsSeq(rest) {
		key, value, _ := strings.Cut(option, "=")
		if before, repeated := options[key]; repeated && before != value && (key == "allow" || key == "deny") {
			t.Closed = "option " + key + " is repeated"
		}
		options[key] = value
		t.checkOption(key, value)
	}
	if strings.HasPrefix(options["proto"], "tcp") || options["proto"] == "https+tcp+sni" {
		t.protocol = "tcp"
	}
	if err := t.source(source); err != nil {
		return FabioRoute{Ignored: []string{"the tag defines no route: " + err.Error()}}
	}
	t.access(options)
	if t.protocol == "http" {
		t.httpOptions(options)
	} else if options["pxyproto"] == "true" {
		t.set("services", t.name, "loadbalancer.proxyprotocol.version", "1")
	}
	if t.middlewares != nil {
		t.set("routers", t.name, "middlewares", strings.Join(t.middlewares, ","))
	}
	return t.FabioRoute
}

func (t *fabioTranslator) set(section, name, option, value string) {
	t.Tags = append(t.Tags, fmt.Sprintf("traefik.%s.%s.%s.%s=%s", t.protocol, section, name, option, value))
}

func (t *fabioTranslator) use(kind, option, value string) {
	name := t.name + "-" + kind
	t.set("middlewares", name, kind+"."+option, value)
	if !slices.Contains(t.middlewares, name) {
		t.middlewares = append(t.middlewares, name)
	}
}

// checkOption closes the route or adds a warning if an option is not supported.
func (t *fabioTranslator) checkOption(key, value string) {
	guards := []string{"auth", "allow", "deny", "allowlist", "denylist", "whitelist", "blacklist", "basicauth"}
	word, _, _ := strings.Cut(stabletext.ToLower(key), ":")
	protocols := []string{"http", "https", "grpc", "grpcs", "tcp", "tcp+sni", "https+tcp+sni"}
	switch {
	case key == "proto" && !slices.Contains(protocols, value):
		t.Closed = fmt.Sprintf("option proto=%.64s is not supported", value)
	case slices.Contains([]string{"strip", "prepend", "proto", "host", "redirect", "allow", "deny", "tlsskipverify",
		"pxyproto"}, key):
	case wording.Nearest(word, guards) != "" || strings.Contains(value, "ip:"):
		t.Closed = fmt.Sprintf("option %.64s is not supported and may restrict access", key)
	case len(t.Ignored) < maxFabioWarnings:
		t.Ignored = append(t.Ignored, fmt.Sprintf("option %.64s is ignored", key))
	}
}

// source translates host:port/path, in which every part is optional.
func (t *fabioTranslator) source(source string) error {
	host, path, _ := strings.Cut(source, "/")
	host, portText, hasPort := strings.Cut(stabletext.ToLower(host), ":")
	port, err := strconv.ParseUint(portText, 10, 16)
	switch {
	case source == "" || strings.Contains(source, "`"):
		return errors.New("expected a host and a path, such as urlprefix-example.com/api")
	case hasPort && (err != nil || port == 0):
		return fmt.Errorf("invalid port %.16q", portText)
	case port == entrypoint.HTTPPort || port == entrypoint.HTTPSPort:
		t.set("routers", t.name, "entrypoints", portText)
	case hasPort:
		t.set("routers", t.name, "entrypoints", entrypoint.PortName(int(port)))
	}
	if t.protocol == "http" {
		t.httpRule(host, "/"+path, hasPort)
		return nil
	}
	if hasPort && (host == "" || port != entrypoint.HTTPSPort) {
		t.set("routers", t.name, "rule", "HostSNI(`*`)")
		return nil
	}
	if host == "" {
		return errors.New("proto=tcp requires a port or a host")
	}
	t.set("routers", t.name, "rule", hostMatcher("HostSNI", host))
	t.set("routers", t.name, "tls.passthrough", "true")
	return nil
}

func (t *fabioTranslator) httpRule(host, path string, hasPort bool) {
	rule := "PathPrefix(`" + path + "`)"
	priority := anyHostPriority + len(path)
	if host != "" && host != "*" {
		rule = strings.TrimSuffix(hostMatcher("Host", host)+" && "+rule, " && PathPrefix(`/`)")
		priority = len(rule)
		if strings.Contains(host, "*") {
			priority = wildcardPriority + len(host) + len(path)
		}
	}
	if hasPort { // more specific than the same route without a port
		priority++
	}
	t.set("routers", t.name, "priority", strconv.Itoa(priority))
	t.set("routers", t.name, "rule", rule)
}

// hostMatcher returns the matcher for a host in which * stands for any text.
func hostMatcher(matcher, host string) string {
	switch {
	case strings.LastIndex(host, "*") == 0 && strings.HasPrefix(host, "*."):
		return matcher + "(`*" + host + "`)"
	case strings.Contains(host, "*"):
		return matcher + "Regexp(`^" + strings.ReplaceAll(regexp.QuoteMeta(host), `\*`, ".*") + "$`)"
	}
	return matcher + "(`" + host + "`)"
}

func (t *fabioTranslator) httpOptions(options map[string]string) {
	if target, redirects := options["redirect"]; redirects {
		t.redirect(target, options["strip"], options["prepend"])
		return
	}
	if strip := options["strip"]; strip != "" {
		t.use("stripprefix", "prefixes", strip)
	}
	if prepend := options["prepend"]; prepend != "" {
		t.use("addprefix", "prefix", prepend)
	}
	if host := options["host"]; host == "dst" {
		t.set("services", t.name, "loadbalancer.passhostheader", "false")
	} else if host != "" {
		t.use("headers", "customrequestheaders.host", host)
	}
	if scheme := map[string]string{"https": "https", "grpcs": "https", "grpc": "h2c"}[options["proto"]]; scheme != "" {
		t.set("services", t.name, "loadbalancer.server.scheme", scheme)
	}
	if options["pxyproto"] == "true" {
		t.Ignored = append(t.Ignored, "option pxyproto is ignored without proto=tcp")
	}
}

// redirect translates the value of redirect=301,https://$host$path.
func (t *fabioTranslator) redirect(value, strip, prepend string) {
	code, target, _ := strings.Cut(value, ",")
	u, err := url.Parse(strings.NewReplacer("$host", "host", "$path", "/").Replace(target))
	if status, _ := strconv.Atoi(code); status/100 != 3 || err != nil || u.Host == "" {
		t.Closed = cmp.Or(t.Closed, "option redirect must have the form 301,https://example.com$path")
		return
	}
	t.use("redirectregex", "regex", "^https?://([^/:]+|\\[[^/]+\\])(?::\\d+)?(?:"+
		regexp.QuoteMeta(strings.TrimSuffix(strip, "/"))+")?/?(.*)$")
	path := strings.ReplaceAll(strings.TrimSuffix(prepend, "/"), "$", "$$") + "/${2}"
	t.use("redirectregex", "replacement",
		strings.NewReplacer("$host", "${1}", "/$path", path, "$path", path, "$", "$$").Replace(target))
	t.use("redirectregex", "permanent", strconv.FormatBool(code == "301" || code == "308"))
}
