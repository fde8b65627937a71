package netview

import (
	"fmt"
	"strings"

	"golang.org/x/net/publicsuffix"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

// MayBePublic reports whether a name, without a final dot, is below a top-level domain that other resolvers serve.
func MayBePublic(name string) bool {
	dot := strings.LastIndexByte(name, '.')
	if dot < 0 {
		return false
	}

	domain := strings.ToLower(name[dot+1:])
	switch domain {
	case "internal", "local", "localhost", "localdomain", "lan", "home", "corp", "intranet", "private",
		"consul", "nomad", "svc": // private networks and clouds, as in metadata.google.internal
		return true
	case "za": // the list has only its subdomains
		return true
	}

	_, listed := publicsuffix.PublicSuffix("-." + domain) // a label that only wildcard rules match
	return listed || strings.HasPrefix(domain, "xn--")
}

// ShortNamesWithheld reports whether a namespace has services whose short names resolve only inside it.
func ShortNamesWithheld(snap *state.Snapshot, n *state.Namespace) bool {
	if n.MayShadowPublicNames() || !MayBePublic("service."+n.Name) {
		return false
	}

	for range snap.ServiceNames(n.Name, "") {
		return true
	}
	return false
}

// DescribeWithheld returns what it means that the short names of a namespace are withheld.
func DescribeWithheld(n *state.Namespace) string {
	return fmt.Sprintf("the name SERVICE.%s could be a public one, so other namespaces and tasks in the host "+
		"network must use SERVICE.%[1]s.drover.internal", n.Name)
}

// AllowShortNamesCommand returns the command that allows the short names of a namespace.
func AllowShortNamesCommand(n *state.Namespace) string {
	return wording.Command("namespace apply --short-names", "", n.Name)
}
