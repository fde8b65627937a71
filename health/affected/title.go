package affected

import (
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

// Title joins the subject and the summary of a problem, as in "Server m1 is unreachable", "example.com has no
// certificate" or "db: its allocation cannot be placed".
func Title(p *state.Problem) string {
	name, kind := Name(p.Subject.Namespace, p.Subject.Name), p.Subject.Type
	first, _, _ := strings.Cut(p.What, " ")
	switch {
	case kind != "" && strings.TrimSuffix(first, "'s") == kind:
		return wording.Capitalize(kind) + " " + name + p.What[len(kind):]
	case slices.Contains([]string{"is", "has", "gets"}, first):
		return name + " " + p.What
	}
	return name + ": " + p.What
}

// Name returns the name of an object, with its namespace unless that is the default namespace.
func Name(namespace, name string) string {
	if namespace == "" || namespace == state.NamespaceDefault {
		return name
	}
	return fmt.Sprintf("%s (namespace %s)", name, namespace)
}
