package compose

import (
	"regexp"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
)

// service writes the service block of a Compose service.
func (c *converter) service(g *group, s *service, b *body) {
	tags, meta := labels(s)
	names := c.hostNames(s)
	if s.hook == prestart || len(names) == 0 && len(s.ports) == 0 && len(tags) == 0 && len(meta) == 0 {
		return
	}
	v := b.Block("service")
	v.Set("name", dnsName(s.Name))
	v.SetNonEmpty("port", c.servicePort(g, s, tags))
	if len(g.services) > 1 {
		v.Set("task", s.Name)
	}
	v.SetNonEmpty("aliases", names)
	v.SetNonEmpty("tags", tags)
	v.SetMap("meta", meta)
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

// dnsName converts a name to a DNS label, as service names require.
func dnsName(name string) string {
	clean := regexp.MustCompile(`[^A-Za-z0-9]+`).ReplaceAllString(name, "-")
	return strings.Trim(clean[:min(len(clean), 63)], "-")
}
