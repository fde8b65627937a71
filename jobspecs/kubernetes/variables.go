package kubernetes

import (
	"encoding/base64"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/varref"
)

// The paths of variables start with these prefixes.
const secretsPrefix, configMapsPrefix, registriesPrefix = "secrets/", "configmaps/", "registries/"

var keyPattern = regexp.MustCompile(`^[\w.-]+$`)

func isKey(key string) bool {
	return len(key) <= 253 && keyPattern.MatchString(key) && key != "." && !strings.HasPrefix(key, "..")
}

// Variables returns the Secrets and ConfigMaps of the input, and ignores its other objects. Its error is of type
// Errors.
func Variables(in Input) ([]Variable, error) {
	c := newConverter(in)
	objects, _ := c.read() // an incomplete input has an error

	const decrypt = "decrypt it first, as in `sops decrypt FILE | drover var import -`"
	objects = slices.DeleteFunc(objects, func(o *object) bool {
		switch {
		case isWhollyEncrypted(o) && holdsOnlyValues(o):
			c.fail(o.unnamed(), "the object is encrypted", decrypt)
		case o.kind != "Secret" && o.kind != "ConfigMap":
		case isEncrypted(o):
			c.fail(o.root, "is encrypted", decrypt)
		default:
			return false
		}
		return true
	})
	c.load(objects)

	all := c.secretVariables()
	for o, m := range each[configMap](c, "ConfigMap") {
		all = append(all, c.variable(o, configMapsPrefix, c.configValues(m)))
	}

	if err := c.err(); err != nil {
		return nil, err
	}
	return all, nil
}

func isClusterSecret(o *object) bool {
	kind := textAt(o.root.node, "type")
	return kind == "kubernetes.io/service-account-token" || strings.HasPrefix(kind, "helm.sh/release")
}

// secretVariables decodes the Secrets.
func (c *converter) secretVariables() (all []Variable) {
	for o, s := range each[secret](c, "Secret") {
		s.values = map[string]string{}
		c.addValues(s.values, s.field("data"), s.Data, true)
		c.addValues(s.values, s.field("stringData"), s.StringData, false)
		all = append(all, c.variable(o, secretsPrefix, s.values))

		if s.logins = c.registryLogins(s); len(s.logins) > 0 {
			all = append(all, c.variable(o, registriesPrefix, s.logins))
		}
	}
	return all
}

func (c *converter) configValues(m *configMap) map[string]string {
	if m.values == nil {
		m.values = map[string]string{}
		c.addValues(m.values, m.field("binaryData"), m.BinaryData, true)
		c.addValues(m.values, m.field("data"), m.Data, false)
	}
	return m.values
}

func (c *converter) addValues(to map[string]string, at position, values map[string]string, encoded bool) {
	for _, key := range sorted(values) {
		if !isKey(key) {
			// The message omits the key, which includes the value if the space after the colon is missing.
			at.line = at.field(key).line
			c.fail(at, "invalid key", "use letters, digits, and the characters - _ .")
			return
		}

		to[key] = values[key]
		if !encoded {
			continue
		}

		data, err := base64.StdEncoding.DecodeString(values[key])
		if err != nil {
			c.fail(at.field(key), "is not valid base64",
				"encode the value; a Secret also accepts plain text in stringData")
		}
		to[key] = string(data)
	}
}

func (c *converter) variable(o *object, prefix string, values map[string]string) Variable {
	v := Variable{Namespace: o.namespace, Path: prefix + o.name, Items: map[string]string{}, Decrypted: o.decrypted}
	if err := state.CheckVariablePath(v.Path); err != nil {
		c.fail(o.meta.field("name"), "cannot be stored as a variable: "+err.Error(), "rename it")
	}

	size := 0
	for key, value := range values {
		name, encoded := varref.EncodeItem(key, []byte(value))
		v.Items[name] = encoded
		size += len(name) + len(encoded)
	}
	if len(values) == 0 {
		v.Items[varref.Placeholder] = ""
	}

	if size > state.MaxVariableBytes {
		c.fail(o.root.field("data"), fmt.Sprintf("a variable holds at most %d KiB", state.MaxVariableBytes>>10),
			"split the object")
	}
	return v
}
