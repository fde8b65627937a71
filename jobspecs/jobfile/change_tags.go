package jobfile

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/drover-io/drover/state/rule"
)

const (
	hostMatcher  = `\bHost\s*\([^()]*\)`
	hostMatchers = hostMatcher + `(?:\s*\|\|\s*` + hostMatcher + `)*`
)

var (
	// ruleTag captures the start that all tags of an HTTP router have, and its rule.
	ruleTag = regexp.MustCompile(`(?is)^([\w-]+\.http\.routers\.[^.=]+\.)rule\s*=\s*(.*?)\s*$`)
	// hostSet matches alternative host names that can be replaced without regard to the precedence of operators.
	hostSet = regexp.MustCompile(`(?i)^` + hostMatchers + `$|\(\s*` + hostMatchers + `\s*\)|` + hostMatcher)
	// inexactHost matches the routes that may cover a host name without naming it in a Host matcher.
	inexactHost = regexp.MustCompile(`(?i)Host(Regexp|Header)\s*\(|\bHost\s*\([^()]*[*{]|\.frontend\.rule|^urlprefix-`)

	quotedValue = regexp.MustCompile("[`\"]([^`\"]*)[`\"]")
	enableTag   = regexp.MustCompile(`(?i)^[\w-]+\.enable\s*=\s*true`)
)

// hostsIn returns the values of a rule's Host matchers.
func hostsIn(text string) (all []string) {
	for _, set := range hostSet.FindAllString(text, -1) {
		for _, m := range quotedValue.FindAllStringSubmatch(set, -1) {
			all = append(all, m[1])
		}
	}
	return all
}

// changeTags changes the routers in a service's tags, and in those of its canaries.
func (e *editor) changeTags(s writtenService, h hostChange) error {
	for name, tags := range map[string]*[]string{"tags": &s.Tags, "canary_tags": &s.CanaryTags} {
		// Such a route may protect a path of the existing name, and would not protect it for the new one.
		if i := slices.IndexFunc(*tags, inexactHost.MatchString); i >= 0 && h.added != "" {
			return e.refuse("the tag %.200q does not list its host names", (*tags)[i])
		}

		next, err := e.changeRouters(*tags, h)
		if err != nil {
			return err
		}
		if slices.Equal(next, *tags) {
			continue
		}

		var lines strings.Builder
		for _, tag := range next {
			lines.WriteString(quote(tag) + ",\n")
		}
		s.block().set(name, "[\n"+lines.String()+"]")
		*tags = next
	}
	return nil
}

// changeRouters returns the tags with the changed rules, and without the routers that have no host name left.
func (e *editor) changeRouters(tags []string, h hostChange) ([]string, error) {
	next := slices.Clone(tags)
	for _, tag := range tags {
		m := ruleTag.FindStringSubmatch(tag)
		if m == nil || !slices.ContainsFunc(hostsIn(m[2]), h.isExisting) {
			continue
		}
		router, old := m[1], m[2]
		option := func(name string) func(string) bool {
			prefix := strings.ToLower(router + name)
			return func(tag string) bool { return strings.HasPrefix(strings.ToLower(tag), prefix) }
		}

		text, ok := h.applyToRule(old)
		switch i := slices.Index(next, tag); {
		case i < 0: // a duplicate
		case ok && slices.ContainsFunc(next, option("priority")):
			next[i] = router + "rule=" + text
		case ok: // the default priority is the length of the rule, so a longer one would take others' paths
			next = slices.Replace(next, i, i+1, router+"rule="+text, fmt.Sprint(router, "priority=", len(old)))
		case requiresHost(old, h.existing):
			next = slices.DeleteFunc(next, option(""))
		default:
			return nil, e.refuse("%s cannot be removed from the rule %.200q", h.existing, old)
		}

		if h.added != "" && slices.ContainsFunc(next, option("tls.domains")) {
			e.warnf("check that %stls.domains covers %s", router, h.added)
		}
	}

	if len(next) >= len(tags) || slices.ContainsFunc(next, ruleTag.MatchString) {
		return next, nil
	}
	if slices.ContainsFunc(tags, isChosenMiddleware) {
		return nil, errLastHost(h.existing)
	}
	if slices.ContainsFunc(next, func(tag string) bool { return strings.Contains(tag, ".routers.") }) {
		return next, nil
	}
	return slices.DeleteFunc(next, enableTag.MatchString), nil // which alone would create a default router
}

// isChosenMiddleware reports whether a tag defines or uses a middleware, except a converted Ingress's HTTPS redirect.
func isChosenMiddleware(tag string) bool {
	key, _, _ := strings.Cut(strings.ToLower(tag), "=")
	return strings.Contains(key, ".middlewares") && !strings.Contains(key, "_redirect.")
}

// applyToRule returns the changed rule, and false if one of its matchers has no host name left.
func (h hostChange) applyToRule(old string) (text string, ok bool) {
	ok = true
	text = hostSet.ReplaceAllStringFunc(old, func(set string) string {
		if !slices.ContainsFunc(hostsIn(set), h.isExisting) {
			return set
		}

		hosts := h.apply(hostsIn(set))
		ok = ok && len(hosts) > 0
		joined := "Host(`" + strings.Join(hosts, "`) || Host(`") + "`)"
		if len(hosts) > 1 && set != old {
			return "(" + joined + ")"
		}
		return joined
	})
	return text, ok
}

// requiresHost reports whether a rule matches only requests for one host name.
func requiresHost(text, host string) bool {
	r, err := rule.Parse(text)
	return err == nil && slices.Equal(slices.Compact(r.ExactHosts()), []string{host})
}
