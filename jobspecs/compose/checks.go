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

// service writes the service block of a Compose service, including its health check.
func (c *converter) service(g *group, s *service, b *body) {
	tags, meta := labels(s)
	check := s.HealthCheck
	if check != nil && (check.Disable || len(check.Test) == 0 || check.Test[0] == "NONE") {
		if !check.Disable && len(check.Test) == 0 {
			c.note(s.Name+".healthcheck", "the image's HEALTHCHECK is not run: add its command to the Compose file, "+
				"or add a check to the job file")
		}
		check = nil
	}
	names := c.hostNames(s)
	if s.hook == prestart || len(names) == 0 && len(s.ports) == 0 && check == nil && len(tags) == 0 && len(meta) == 0 {
		return
	}
	v := b.Block("service")
	v.Set("name", dnsName(s.Name))
	if len(s.ports) > 0 {
		v.Set("port", s.ports[0].label)
	}
	if len(g.services) > 1 {
		v.Set("task", s.Name)
	}
	v.SetNonEmpty("aliases", names)
	v.SetNonEmpty("tags", tags)
	v.SetMap("meta", meta)
	if check != nil {
		s.check(check, v.Block("check"))
	}
}

// labels splits a service's labels into tags, which reverse proxies read, and metadata.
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
	args := []string(h.Test[1:])
	shell := h.Test[0] == "CMD-SHELL"
	if label, path, ok := s.httpProbe(args, shell); ok {
		b.Set("type", "http")
		b.Set("path", path)
		if label != s.ports[0].label {
			b.Set("port", label)
		}
	} else {
		b.Set("type", "script")
		if shell {
			args = []string{"/bin/sh", "-c", strings.Join(args, " ")}
		}
		b.Set("command", args[0])
		b.SetNonEmpty("args", args[1:])
	}
	b.Set("interval", atLeastSecond(h.Interval))
	b.Set("timeout", atLeastSecond(h.Timeout))
	if h.Retries != nil && *h.Retries > 1 {
		b.Set("failures_before_critical", int(min(*h.Retries, 1000))) // capped by min
	}
}

// atLeastSecond returns a check's interval or timeout: Compose's default if d is unset, and at least the minimum of one
// second.
func atLeastSecond(d *types.Duration) time.Duration {
	if d == nil || *d == 0 {
		return 30 * time.Second
	}
	return max(time.Duration(*d), time.Second)
}

// simpleHTTPCommand matches a curl or wget command that only sends a request to localhost.
var simpleHTTPCommand = regexp.MustCompile(`^(?:curl|wget)((?: -[-\w=]+| /dev/null)*) ["']?(?:http://)?(localhost[:/][^\s"'$]*|127\.0\.0\.1[:/][^\s"'$]*)["']?` +
	`(?: -[-\w=]+| /dev/null)*(?: (?:\|\| exit 1|>/dev/null|> /dev/null|2>&1))*$`)

// httpProbe returns the port and path of a health check command that can be replaced by an HTTP check, which needs no
// program in the image.
func (s *service) httpProbe(args []string, shell bool) (label, path string, ok bool) {
	text := strings.Join(args, " ")
	m := simpleHTTPCommand.FindStringSubmatch(text)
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

// dnsName converts a name to a DNS label, as service names require.
func dnsName(name string) string {
	clean := regexp.MustCompile(`[^A-Za-z0-9]+`).ReplaceAllString(name, "-")
	return strings.Trim(clean[:min(len(clean), 63)], "-")
}
