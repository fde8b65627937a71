package kubernetes

import (
	"cmp"
	"fmt"
	"iter"
	"reflect"
	"slices"
	"strings"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/jobspecs/internal/hclgen"
)

type objectKey struct{ kind, namespace, name string }

// object is one document of the input.
type object struct {
	objectKey
	file, apiVersion string
	root             position

	meta  objectMeta
	value any // a pointer to the struct of its spec, or of the whole object if the kind has no spec

	backends []string // the Services of a route, by their names in origins

	used   bool // by a workload
	failed bool // it has an error

	decrypted bool // SOPS had encrypted some of its values
}

// String returns KIND/NAME.
func (o *object) String() string { return strings.Trim(shorten(o.kind)+"/"+shorten(o.name), "/") }

func (o *object) skipHint() string { return "omit it with --skip " + wording.ShellQuote(o.String()) }

func (o *object) matchesSkip(skip string) bool {
	return strings.EqualFold(skip, o.String()) || strings.EqualFold(skip, o.kind+"/*")
}

// decoder decodes an object of one kind.
type decoder func(*converter, *object)

func decoders() map[string]decoder {
	return map[string]decoder{
		"Pod": withSpec[podSpec], "Deployment": withSpec[deploymentSpec], "ReplicaSet": withSpec[deploymentSpec],
		"ReplicationController": withSpec[deploymentSpec], "StatefulSet": withSpec[statefulSetSpec],
		"DaemonSet": withSpec[daemonSetSpec], "Job": withSpec[jobSpec], "CronJob": withSpec[cronJobSpec],

		"Service": withSpec[serviceSpec], "Ingress": withSpec[ingressSpec], "HTTPRoute": withSpec[httpRouteSpec],
		"NetworkPolicy": withSpec[networkPolicySpec],

		"PersistentVolumeClaim":   withSpec[persistentVolumeClaimSpec],
		"PersistentVolume":        withSpec[persistentVolumeSpec],
		"PodDisruptionBudget":     withSpec[podDisruptionBudgetSpec],
		"HorizontalPodAutoscaler": withSpec[horizontalPodAutoscalerSpec],

		"ConfigMap": withoutSpec[configMap], "Secret": withoutSpec[secret], "Namespace": withoutSpec[namespace],
		"ServiceAccount": withoutSpec[serviceAccount], "Role": withoutSpec[role], "ClusterRole": withoutSpec[role],
		"RoleBinding": withoutSpec[roleBinding], "ClusterRoleBinding": withoutSpec[roleBinding],
	}
}

func withSpec[T any](c *converter, o *object) {
	var m manifest[T]
	c.decode(o.root, reflect.ValueOf(&m).Elem())
	o.meta, o.value = m.Metadata, &m.Spec
}

func withoutSpec[T any](c *converter, o *object) {
	o.value = new(T)
	v := reflect.ValueOf(o.value).Elem()
	c.decode(o.root, v)
	o.meta = v.FieldByName("Metadata").Interface().(objectMeta)
}

// load decodes and indexes the objects.
func (c *converter) load(objects []*object) {
	present := map[objectKey]bool{}
	for _, o := range objects {
		if !slices.Contains([]string{"Namespace", "PersistentVolume", "ClusterRole", "ClusterRoleBinding"}, o.kind) {
			written := textAt(o.root.node, "metadata", "namespace")
			o.namespace = cmp.Or(written, c.in.Namespace)
			c.namespaces[written] = true
		}
		present[o.objectKey] = true
	}

	// The result must not depend on the order of files and documents.
	slices.SortStableFunc(objects, compareObjects)

	decoderOf := decoders()
	for _, o := range objects {
		reason := c.reasonToOmit(o, present)
		c.omitted[o.objectKey] = reason != ""
		c.recordStaticClass(o)
		if reason != "" {
			c.note(o.root, reason)
			continue
		}

		if c.checkKind(o) && decoderOf[o.kind] != nil && c.checkName(o) {
			decoderOf[o.kind](c, o)
			c.objects[o.objectKey] = o
			c.byKind[o.kind] = append(c.byKind[o.kind], o)
		}
	}
}

// namespaceHint continues a message about a missing object, if that may be in another namespace.
func (c *converter) namespaceHint(o *object) string {
	switch {
	case len(c.namespaces) == 1:
		return ""
	case len(c.namespaces) == 2 && c.namespaces[""] && !c.namespaces[c.in.Namespace]:
		return fmt.Sprintf("'s namespace %s (some objects name no namespace: try --namespace %s)", o.namespace,
			wording.ShellQuote(shorten(sorted(c.namespaces)[1])))
	}
	return "'s namespace " + o.namespace
}

func compareObjects(a, b *object) int {
	return cmp.Or(cmp.Compare(a.namespace, b.namespace), cmp.Compare(a.name, b.name), cmp.Compare(a.kind, b.kind))
}

// reasonToOmit returns the note for an object that is not converted although its kind may be, or "".
func (c *converter) reasonToOmit(o *object, present map[objectKey]bool) string {
	for _, skip := range c.in.Skip {
		if o.matchesSkip(skip) {
			c.usedSkips[skip] = true
			return "omitted by --skip"
		}
	}

	hook := textAt(o.root.node, "metadata", "annotations", helmHook)
	switch {
	case strings.HasPrefix(hook, "test") && !strings.Contains(hook, ","):
		return "omitted, because it is a Helm test"
	case o.objectKey == objectKey{"Service", defaultNamespace, "kubernetes"}:
		return "omitted, because Drover has no Kubernetes API"
	case o.kind == "Secret" && isEncrypted(o):
		return "omitted: " + sectionOf(kindsSection).ByName["SealedSecret"].Text
	case o.kind == "Secret" && isClusterSecret(o):
		return "omitted, because it belongs to Kubernetes or Helm"
	case isOwned(o, present):
		return "omitted, because its owner in the input creates it"
	}
	return ""
}

// isOwned reports whether an object was created by another one in the input, as in the output of kubectl get all.
func isOwned(o *object, present map[objectKey]bool) bool {
	owners := o.root.field("metadata", "ownerReferences").node
	if owners == nil || !slices.Contains([]string{"Pod", "ReplicaSet", "Job", "EndpointSlice"}, o.kind) {
		return false
	}

	for _, owner := range owners.Content {
		if present[objectKey{textAt(owner, "kind"), o.namespace, textAt(owner, "name")}] {
			return true
		}
	}
	return false
}

// isReported reports whether the objects of a kind are omitted with a note.
func isReported(kind string) bool {
	f := sectionOf(kindsSection).ByName[kind]
	return f != nil && f.Treatment == hclgen.Reported
}

// checkKind classifies the kind of an object, and reports whether to decode it.
func (c *converter) checkKind(o *object) bool {
	kinds := sectionOf(kindsSection).ByName
	f := kinds[o.kind]
	isChart := o.kind == "" && textAt(o.root.node, "name") != "" && textAt(o.root.node, "version") != ""

	switch {
	case isChart || strings.HasPrefix(o.apiVersion, "kustomize.config.k8s.io/"):
		c.fail(o.root, "this is a chart or a kustomization, not a manifest", renderHint)
	case o.apiVersion == "":
		c.fail(o.root.field("apiVersion"), "is required", "set it, or remove the document")
	case o.kind == "":
		c.fail(o.root.field("kind"), "is required", "set it, or remove the document")
	case f == nil:
		alternative := "remove it"
		if near := wording.Nearest(shorten(o.kind), sorted(kinds)); near != "" {
			alternative = "write " + near + " if that is meant"
		}
		c.fail(o.root.field("kind"), "Drover has no equivalent of this kind, and runs no controllers for custom "+
			"resources", alternative+", or "+o.skipHint())
	case f.Values != nil && !slices.Contains(f.Values, o.apiVersion):
		c.fail(o.root.field("apiVersion"), shorten(o.apiVersion)+" is not supported for this kind",
			"rewrite the object for "+f.Values[0]+", or "+o.skipHint())
	case f.Treatment == hclgen.Refused:
		c.fail(o.root.field("kind"), "not supported: "+f.Text, f.Remedy+", and "+o.skipHint())
	case f.Treatment == hclgen.Reported:
		c.note(o.root, "omitted: "+f.Text)
	}
	return !o.failed
}

// checkName reports whether an object has a valid name that no earlier object has.
func (c *converter) checkName(o *object) bool {
	at := o.root.field("metadata", "name")
	isRBAC := strings.Contains(o.kind, "Role") // its names may contain colons

	switch other := c.objects[o.objectKey]; {
	case o.name == "":
		c.fail(at, "is required", "set it; generateName is not supported")
	case !isName(o.name) && !isRBAC:
		c.fail(at, "invalid name", "use up to 253 letters, digits, hyphens and dots")
	case o.namespace != "" && o.namespace != c.in.Namespace && !isName(o.namespace):
		c.fail(o.root.field("metadata", "namespace"), "invalid name", "use letters, digits and hyphens")
	case other == nil:
		return true
	case o.kind != "Namespace" && (isWorkload(o.kind) || !slices.Equal(scalarsOf(o), scalarsOf(other))):
		c.fail(at, fmt.Sprintf("is already defined at %s:%d", other.file, other.root.line), "rename or remove one")
	}
	return false
}

func scalarsOf(o *object) (all []string) {
	eachScalar(o.root.node, func(text string) { all = append(all, text) })
	return all
}

// find returns the decoded value of an object and marks it as used. It returns nil if the input lacks the object.
func find[T any](c *converter, kind, namespace string, name dnsName) *T {
	o := c.objects[objectKey{kind, namespace, string(name)}]
	if o == nil {
		return nil
	}

	o.used = true
	return o.value.(*T)
}

// each yields the objects of a kind with their decoded values.
func each[T any](c *converter, kind string) iter.Seq2[*object, *T] {
	return func(yield func(*object, *T) bool) {
		for _, o := range c.byKind[kind] {
			if c.work > maxWork || !yield(o, o.value.(*T)) {
				return
			}
		}
	}
}
