package kubernetes

import (
	"slices"
	"strings"
)

func isCiphertext(s string) bool { return strings.HasPrefix(s, "ENC[AES") }

// isEncrypted reports whether SOPS has encrypted an object's values.
func isEncrypted(o *object) (found bool) {
	for _, name := range []string{"data", "stringData"} {
		eachScalar(o.root.field(name).node, func(s string) { found = found || isCiphertext(s) })
	}
	return found || o.root.field("sops").node != nil
}

// isWhollyEncrypted reports whether SOPS has also encrypted what identifies an object, as it does by default.
func isWhollyEncrypted(o *object) bool {
	return slices.ContainsFunc([]string{o.apiVersion, o.kind, o.name}, isCiphertext)
}

// hasEncryptedSettings reports whether SOPS has encrypted values that would be copied into a job.
func hasEncryptedSettings(o *object) (found bool) {
	if o.root.field("sops").node == nil || o.kind != "ConfigMap" && !isWorkload(o.kind) {
		return false
	}

	for _, name := range []string{"data", "binaryData", "spec"} {
		eachScalar(o.root.field(name).node, func(s string) { found = found || isCiphertext(s) })
	}
	return found
}

// holdsOnlyValues reports whether an object has the fields of a Secret or a ConfigMap. SOPS does not encrypt keys.
func holdsOnlyValues(o *object) bool {
	has := func(name string) bool { return o.root.field(name).node != nil }
	return !has("spec") && slices.ContainsFunc([]string{"data", "stringData", "binaryData"}, has)
}

// unnamed returns the position of an object without its kind and name.
func (o *object) unnamed() position {
	return position{object: &object{file: o.file}, line: o.root.line}
}

// omitEncrypted removes the encrypted objects. Jobs wait for an absent Secret or ConfigMap, but any other object
// could be a workload, or a policy that protects one.
func (c *converter) omitEncrypted(objects []*object) []*object {
	return slices.DeleteFunc(objects, func(o *object) bool {
		switch {
		case !isWhollyEncrypted(o) && !hasEncryptedSettings(o), slices.ContainsFunc(c.in.Skip, o.matchesSkip):
			return false
		case holdsOnlyValues(o):
			c.notes.Add(o.file, "a Secret or ConfigMap is omitted, because it is encrypted with SOPS; import its "+
				"values with `sops decrypt FILE | drover var import -`")
		case isReported(o.kind):
			return false
		default:
			c.fail(o.unnamed(), "the object is encrypted with SOPS, and is not a Secret or a ConfigMap",
				"decrypt it first, as in `-f <(sops decrypt FILE)`, or leave out the file")
		}
		return true
	})
}
