package hostaccess

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
)

var tagVariable = regexp.MustCompile(`\$\{[^{}]*\}`)

// tagUses lists the tags of a group that could make the ingress send requests with the node's network access,
// and return the responses. In a restricted namespace, the ingress prevents that itself.
func tagUses(snap *state.Snapshot, job *state.Job, g *state.TaskGroup) (uses []string) {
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
			mayBeStored := strings.Contains(value, "@file") || strings.Contains(value, "${")
			switch {
			case strings.Contains(key, ".forwardauth.address"):
				uses = append(uses, fmt.Sprintf("a forwardauth address in service %q that is reached with the node's "+
					"network access (use a stored middleware, or restrict the namespace)", s.Name))
			case strings.Contains(key, ".errors.service") && mayBeStored:
				uses = append(uses, fmt.Sprintf("error pages in service %q that could read any path of a stored "+
					"service (use a stored middleware, or name a service of the namespace)", s.Name))
			case mayBecomeMiddleware(snap.IngressConfig(), key):
				uses = append(uses, fmt.Sprintf("the tag %.100q, whose variable could turn it into any middleware "+
					"(start it with other text, or restrict the namespace)", tag))
			}
		}
	}
	return uses
}

// mayBecomeMiddleware reports whether a tag's key has a variable whose value could make it define a middleware.
func mayBecomeMiddleware(config *state.IngressConfig, key string) bool {
	literal, _, variable := strings.Cut(strings.TrimSpace(key), "${")
	return variable && slices.ContainsFunc(config.TagPrefixes(), func(p state.TagPrefix) bool {
		start := strings.ToLower(p.Name) + ".http.middlewares."
		return strings.HasPrefix(literal, start) || strings.HasPrefix(start, literal)
	})
}
