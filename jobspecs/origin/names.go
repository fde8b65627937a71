package origin

import (
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
)

// NamespaceLabel is the prefix of a namespace's labels in state.Origin.Labels.
const NamespaceLabel = "namespace:"

// NoEffect is the digest of an object that changes no job.
const NoEffect = "none"

// Name returns the name of an object in an origin.
func Name(namespace, kind, name string) string { return namespace + "/" + kind + "/" + name }

// Key returns the key of a job in Manifests.Origins.
func Key(namespace, id string) string { return namespace + "/" + id }

func keyOf(j *state.Job) string { return Key(j.Namespace, j.ID) }

func namespaceOf(object string) string {
	namespace, _, _ := strings.Cut(object, "/")
	return namespace
}

func hasKind(object string, kinds ...string) bool {
	_, rest, _ := strings.Cut(object, "/")
	kind, _, _ := strings.Cut(rest, "/")
	return slices.Contains(kinds, kind)
}

// describe returns KIND/NAME, and the object's namespace unless it is that of the job.
func describe(object string, j *state.Job) string {
	namespace, name, _ := strings.Cut(object, "/")
	if namespace == "" || namespace == j.Namespace {
		return name
	}
	return name + " of namespace " + namespace
}
