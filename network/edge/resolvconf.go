package edge

import (
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
)

// ResolvConf returns the resolv.conf(5) for containers in a namespace, derived from the node's file.
//
// The edge is the only nameserver, because it forwards to the node's resolvers and a client that has several may query
// any of them. The service domains come first in the search list. Options are unchanged: with a larger ndots,
// github.com would be looked up in the node's search domains first, and would match a wildcard record there.
func ResolvConf(node, namespace string) string {
	search := []string{namespace + "." + Domain, shortDomain}
	omitted := func(s string) bool {
		s = strings.TrimSuffix(s, ".")
		return s == "" || strings.EqualFold(s, Domain) || slices.Contains(search, s)
	}

	var rest, options []string
	for line := range strings.Lines(node) {
		f := strings.Fields(line)
		if len(f) < 2 {
			continue
		}
		switch f[0] {
		case "search", "domain": // the last one wins
			rest = slices.DeleteFunc(f[1:], omitted)
		case "options":
			options = append(options, f[1:]...)
		}
	}
	text := "nameserver " + state.ResolverAddr + "\nsearch " + strings.Join(append(search, rest...), " ") + "\n"
	if len(options) > 0 {
		text += "options " + strings.Join(options, " ") + "\n"
	}
	return text
}
