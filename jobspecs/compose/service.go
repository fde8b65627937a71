package compose

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"regexp"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/drover-io/drover/jobspecs/routers"
)

// service writes the service block of a Compose service.
func (c *converter) service(g *group, s *service, b *body) {
	tags, meta := labels(s)
	names := c.hostNames(s)
	nameless := len(names) == 0 && s.ContainerName == "" && s.route == nil
	hasRules := len(s.extension.allowJobs)+len(c.guards) > 0 || c.isInternal(s)
	if s.hook == prestart || (nameless && !hasRules && len(s.ports)+len(tags)+len(meta) == 0) {
		return
	}
	maps.Copy(meta, c.scope(s))
	maps.Copy(meta, routers.Meta(c.guards)) // on every service, because Traefik may be in another profile

	v := b.Block("service")
	v.Set("name", c.serviceName(s))
	v.SetNonEmpty("port", c.servicePort(g, s, tags))
	if len(g.services) > 1 {
		v.Set("task", s.Name)
	}
	v.SetNonEmpty("aliases", names)
	v.SetNonEmpty("tags", c.closeGuarded(s, tags))
	v.SetMap("meta", meta)
	if s.route != nil {
		v.AppendBlocks(s.route.Service)
	}
}

// serviceName returns the name of a service in the cluster, which differs for my_db and my-db.
func (c *converter) serviceName(s *service) string {
	name := dnsName(s.Name)
	for other := range c.project.Services {
		if name != s.Name && other != s.Name && dnsName(other) == name {
			unique := fmt.Sprintf("%.54s-%.4x", name, sha256.Sum256([]byte(s.Name)))
			c.note(s.Name, "other jobs reach it as "+unique+", because "+name+" is ambiguous")
			return unique
		}
	}
	return name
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

var notInDNSName = regexp.MustCompile(`[^A-Za-z0-9]+`)

// dnsName converts a name to a DNS label, as service names require.
func dnsName(name string) string {
	clean := notInDNSName.ReplaceAllString(name, "-")
	return strings.Trim(clean[:min(len(clean), 63)], "-")
}
