package server

import (
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
)

var (
	tagVariable = regexp.MustCompile(`\$\{[^{}]*\}`)
	// serviceHost matches names that the ingress resolves only to services, never through DNS.
	serviceHost = regexp.MustCompile(`^[\w.-]+\.(service\.(consul|nomad)|drover\.internal)$`)
)

// tagPrivileges lists the tags of a group that could make the ingress send requests with the node's network access,
// and return the responses. In a restricted namespace, the ingress prevents that itself.
func tagPrivileges(snap *state.Snapshot, job *state.Job, g *state.TaskGroup) (uses []string) {
	if snap.ConfinesDownloads(job.Namespace) {
		return nil
	}

	for _, s := range g.AllServices() {
		lookup := job.ServiceVariables(g, s.TaskName, nil, nil)
		expand := func(expression string) string {
			if value, known := lookup(strings.TrimSpace(expression[2 : len(expression)-1])); known {
				return value
			}
			return expression
		}

		for _, tag := range slices.Concat(s.Tags, s.CanaryTags) {
			key, value, _ := strings.Cut(strings.ToLower(tagVariable.ReplaceAllStringFunc(tag, expand)), "=")
			switch {
			case strings.Contains(key, ".forwardauth.address") && !namesService(key, value):
				uses = append(uses, fmt.Sprintf("a forwardauth address in service %q that is reached with the node's "+
					"network access (name a service, such as auth.service.consul, or restrict the namespace)", s.Name))
			case mayBecomeMiddleware(snap.IngressConfig(), key):
				uses = append(uses, fmt.Sprintf("the tag %.100q, whose variable could turn it into any middleware "+
					"(start it with other text, or restrict the namespace)", tag))
			}
		}
	}
	return uses
}

// namesService reports whether a tag's value is the whole URL of a service.
func namesService(key, value string) bool {
	u, err := url.Parse(strings.TrimSpace(value))
	isPart := strings.Contains(key, "[") // the values of indexed keys are joined
	return err == nil && !isPart && serviceHost.MatchString(u.Hostname())
}

// mayBecomeMiddleware reports whether a tag's key has a variable whose value could make it define a middleware.
func mayBecomeMiddleware(config *state.IngressConfig, key string) bool {
	literal, _, variable := strings.Cut(strings.TrimSpace(key), "${")
	return variable && slices.ContainsFunc(config.TagPrefixes(), func(p state.TagPrefix) bool {
		start := strings.ToLower(p.Name) + ".http.middlewares."
		return strings.HasPrefix(literal, start) || strings.HasPrefix(start, literal)
	})
}
