package kubernetes

import (
	"slices"

	"github.com/drover-io/drover/jobspecs/sops"
)

// needsKey reports whether SOPS has encrypted an object that would be converted.
func (c *converter) needsKey(o *object) bool {
	isUsed := !isReported(o.kind) && !slices.ContainsFunc(c.in.Skip, o.matchesSkip)

	found := o.root.field("sops").node != nil
	eachScalar(o.root.node, func(s string) {
		found = found || (isCiphertext(s) && sops.IsEncrypted([]byte(s)))
	})
	return found && isUsed
}

// decrypt returns the objects of an encrypted file. Only Secrets and ConfigMaps may have encrypted values, because
// theirs are stored as variables. If the user cannot decrypt the file, it returns encrypted, for omitEncrypted.
func (c *converter) decrypt(file position, text []byte, encrypted []*object) (objects []*object) {
	file.line = 0
	documents, err := c.in.Keys.DecryptDocuments(text)
	switch {
	case err == nil:
	case c.in.Keys.Recipient == "" && (sops.LacksKey(err) || isJoined(encrypted)):
		c.notes.Add(file.object.file, "is not decrypted: "+err.Error())
		return encrypted
	default:
		c.fail(file, "cannot decrypt it: "+err.Error(), "to do without it, leave it out")
		return nil
	}

	for _, n := range slices.DeleteFunc(documents.Roots, isEmpty) {
		objects = c.appendObjects(objects, file.object.file, n, nil)
	}
	return slices.DeleteFunc(objects, func(o *object) bool {
		o.decrypted = documents.HasDecrypted(o.root.node)
		isOmitted := isReported(o.kind) || slices.ContainsFunc(c.in.Skip, o.matchesSkip)
		if !o.decrypted || isOmitted || slices.Contains([]string{"Secret", "ConfigMap", "Namespace"}, o.kind) {
			return false
		}

		c.fail(o.unnamed(), "the object has encrypted values, which would be visible in a job", "move them to a "+
			"Secret, and encrypt only those with --encrypted-regex '^(data|stringData)$'")
		return true
	})
}

// isJoined reports whether objects come from several files, as in the output of Kustomize. No MAC covers them all.
func isJoined(objects []*object) bool {
	mac := func(o *object) string { return textAt(o.root.node, "sops", "mac") }
	return slices.ContainsFunc(objects, func(o *object) bool { return mac(o) != mac(objects[0]) })
}

// decryptedConfigMaps returns the variables of the ConfigMaps that were encrypted. Jobs read them like Secrets.
func (c *converter) decryptedConfigMaps() (all []Variable) {
	for o, m := range each[configMap](c, "ConfigMap") {
		if o.decrypted {
			all = append(all, c.variable(o, configMapsPrefix, c.configValues(m)))
		}
	}
	return all
}
