package compose

import (
	"cmp"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/compose-spec/compose-go/v2/types"
)

// service writes what a service offers, with the check that says whether it works.
func (c *converter) service(g *group, s *service, b *body) {
	tags, meta := labels(s)
	check := s.HealthCheck
	if check != nil && (check.Disable || len(check.Test) == 0 || check.Test[0] == "NONE") {
		if !check.Disable && len(check.Test) == 0 {
			c.note(s.Name+".healthcheck", "the image's own check is not run: write its command into the Compose "+
				"file, or a check into the job file")
		}
		check = nil
	}
	names := c.hostNames(s)
	if s.hook == prestart || len(names) == 0 && len(s.ports) == 0 && check == nil && len(tags) == 0 && len(meta) == 0 {
		return
	}
	v := b.block("service")
	v.put("name", dnsName(s.Name))
	if len(s.ports) > 0 {
		v.put("port", s.ports[0].label)
	}
	if len(g.services) > 1 {
		v.put("task", s.Name)
	}
	v.set("aliases", names)
	v.set("tags", tags)
	v.pairs("meta", meta)
	if check != nil {
		s.check(check, v.block("check"))
	}
}

// labels are the tags of a service, which proxies read, and what else is known of it.
func labels(s *service) (tags []string, meta map[string]string) {
	meta = map[string]string{}
	for _, all := range []types.Labels{s.Labels, deployOf(s).Labels} {
		for _, name := range sorted(all) {
			if strings.HasPrefix(name, "traefik.") || strings.HasPrefix(name, "caddy") {
				tags = append(tags, name+"="+all[name])
			} else {
				meta[name] = all[name]
			}
		}
	}
	return tags, meta
}

func (s *service) check(h *types.HealthCheckConfig, b *body) {
	words := []string(h.Test[1:])
	shell := h.Test[0] == "CMD-SHELL"
	if label, path, ok := s.request(words, shell); ok {
		b.put("type", "http")
		b.put("path", path)
		if label != s.ports[0].label {
			b.put("port", label)
		}
	} else {
		b.put("type", "script")
		if shell {
			words = []string{"/bin/sh", "-c", strings.Join(words, " ")}
		}
		b.put("command", words[0])
		b.set("args", words[1:])
	}
	b.put("interval", atLeastSecond(h.Interval))
	b.put("timeout", atLeastSecond(h.Timeout))
	if h.Retries != nil && *h.Retries > 1 {
		b.put("failures_before_critical", int(min(*h.Retries, 1000))) //nolint:gosec // it is small
	}
}

// atLeastSecond is the time of a check: what Compose takes where there is none, and nothing shorter than checks have.
func atLeastSecond(d *types.Duration) time.Duration {
	if d == nil || *d == 0 {
		return 30 * time.Second
	}
	return max(time.Duration(*d), time.Second)
}

// plainRequest is a command that asks a web server and does nothing else.
var plainRequest = regexp.MustCompile(`^(?:curl|wget)((?: -[-\w=]+| /dev/null)*) ["']?(?:http://)?(localhost[:/][^\s"'$]*|127\.0\.0\.1[:/][^\s"'$]*)["']?` +
	`(?: -[-\w=]+| /dev/null)*(?: (?:\|\| exit 1|>/dev/null|> /dev/null|2>&1))*$`)

// request finds the port and the path that a check asks for, where the node can do so itself: then the image needs no
// program for it.
func (s *service) request(words []string, shell bool) (label, path string, ok bool) {
	text := strings.Join(words, " ")
	m := plainRequest.FindStringSubmatch(text)
	if m == nil || !shell && strings.ContainsAny(text, "|>") || regexp.MustCompile(` -(X|d|H|-data|-header|-request)`).
		MatchString(m[1]) {
		return "", "", false
	}
	u, err := url.Parse("http://" + m[2])
	if err != nil {
		return "", "", false
	}
	number, err := strconv.Atoi(cmp.Or(u.Port(), "80"))
	for _, p := range s.ports {
		if err == nil && p.to == number {
			return p.label, cmp.Or(u.RequestURI(), "/"), true
		}
	}
	return "", "", false
}

// dnsName makes a name that a service may have: it is a part of a host's.
func dnsName(name string) string {
	clean := regexp.MustCompile(`[^A-Za-z0-9]+`).ReplaceAllString(name, "-")
	return strings.Trim(clean[:min(len(clean), 63)], "-")
}
