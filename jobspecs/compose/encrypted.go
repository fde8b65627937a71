package compose

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/dotenv"
	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/types"
	"go.yaml.in/yaml/v3"

	"github.com/drover-io/drover/jobspecs/sops"
)

// The values of an env file that SOPS has encrypted become placeholders as soon as they are read, whatever their names.
// They therefore reach the job only as references, and no message.

const unencryptedAdvice = "if the value is not secret, leave it unencrypted with unencrypted_regex in .sops.yaml"

// decrypted returns the plain text of an encrypted file.
func (v *variables) decrypted(file Source) ([]byte, error) {
	if v.decrypt == nil {
		return nil, fmt.Errorf("%s: the file is encrypted with SOPS; decrypt it first", file.Name)
	}
	return v.decrypt(file.Name, file.Text)
}

// isDotenv reports whether an encrypted env file has the only format that can be read without a key.
func isDotenv(text []byte) bool { return !sops.IsYAML(text) && !bytes.HasPrefix(text, []byte("{")) }

// readEncryptedEnv returns the values of an encrypted env file, or nil if the file is to be read like a plain one.
// References are resolved by lookup, and then in earlier.
func (v *variables) readEncryptedEnv(file Source, format string, earlier types.Mapping, lookup dotenv.LookupFn) (
	types.Mapping, error,
) {
	if len(sops.EnvCiphertexts(file.Text)) == 0 {
		return nil, nil
	}

	own, err := v.decryptEnv(file, format, earlier, lookup)
	if err == nil {
		return own, nil
	}

	// The project may not need the file, as under `sops exec-env`.
	if v.unattended || !isDotenv(file.Text) || !(v.decrypt == nil || sops.LacksKey(err) || v.isOverridden(file)) {
		return nil, err
	}
	v.undecrypted[file.Name] = err
	return nil, nil
}

// isOverridden reports whether the environment of the process sets all variables of an encrypted env file.
func (v *variables) isOverridden(file Source) bool {
	for name, isPublic := range unencryptedNames(file.Text) {
		_, isSet := v.environ[name]
		if !isPublic && !isSet && !strings.HasPrefix(name, "sops_") {
			return false
		}
	}
	return true
}

func (v *variables) decryptEnv(file Source, format string, earlier types.Mapping, lookup dotenv.LookupFn) (
	types.Mapping, error,
) {
	if sops.IsYAML(file.Text) {
		return nil, fmt.Errorf("%s: SOPS has encrypted the file as YAML; encrypt an env file with --input-type dotenv "+
			"--output-type dotenv", file.Name)
	}
	text, err := v.decrypted(file)
	if err != nil {
		return nil, err
	}

	plain, own := Source{Name: file.Name, Text: text}, types.Mapping{}

	// The name of an unset variable could be a part of a password, so the error omits it.
	err = plain.readEnv(format, own, withEarlier(lookup, own, earlier))
	if unset := plain.unsetReferences(format, earlier, lookup); err != nil || len(unset) > 0 {
		return nil, fmt.Errorf("%s: a decrypted value is invalid, or has a $NAME that is not set; close all quotes, "+
			"and put a value that contains $ in single quotes", file.Name)
	}

	public := unencryptedNames(file.Text)
	for _, name := range sorted(own) {
		if own[name] != "" && !public[name] {
			own[name] = v.mark(name, own[name])
			v.encrypted[own[name]] = true
		}
	}
	return own, nil
}

// unencryptedNames returns the variables whose whole values an encrypted env file shows.
func unencryptedNames(text []byte) map[string]bool {
	names := map[string]bool{}
	for line := range strings.Lines(string(normalizeEnv(text))) {
		name, value, _ := strings.Cut(strings.TrimPrefix(line, "export "), "=")
		names[strings.TrimSpace(name)] = !strings.Contains(value, "$") && !sops.IsEncrypted([]byte(value))
	}
	return names
}

// hasEncrypted reports whether a text has the placeholder of a value that was encrypted.
func (v *variables) hasEncrypted(text string) bool {
	return slices.ContainsFunc(shownMarker.FindAllStringSubmatch(text, -1), func(m []string) bool {
		return v.encrypted[placeholder(m[1])]
	})
}

// checkSettings rejects encrypted variables that select or name the project, which cannot be secret.
func (v *variables) checkSettings(env types.Mapping) error {
	for _, name := range []string{"FILE", "PATH_SEPARATOR", "PROFILES", "PROJECT_NAME"} {
		if v.hasEncrypted(env["COMPOSE_"+name]) {
			return fmt.Errorf("the variable COMPOSE_%s is encrypted, but its value is visible in the job; %s", name,
				unencryptedAdvice)
		}
	}
	return nil
}

// refuseEncryptedNames refuses encrypted values in the names of the project and its networks.
func (c *converter) refuseEncryptedNames() {
	for _, text := range sorted(c.variables.expanded) {
		// The library has removed the marks of a placeholder from the name.
		isName := loader.NormalizeProjectName(text) == c.project.Name && c.setsName()
		if isName && c.variables.hasEncrypted(text) {
			c.refuseSecret("name", text)
		}
	}
	for _, key := range sorted(c.project.Networks) {
		if name := c.project.Networks[key].Name; c.variables.hasEncrypted(name) {
			c.refuseSecret("networks."+key+".name", name)
		}
	}
}

// setsName reports whether a Compose file inserts a variable into the project's name.
func (c *converter) setsName() bool {
	return slices.ContainsFunc(c.in.Files, func(f Source) bool {
		return slices.ContainsFunc(documentsIn(f.Text), func(root *yaml.Node) bool {
			return strings.Contains(fmt.Sprint(valueAt(root, "name")), "$")
		})
	})
}

// dropUnusedValues forgets the encrypted values that the project does not use, so that they become no input variables.
func (c *converter) dropUnusedValues() {
	used := slices.Collect(maps.Values(c.variables.inserted))
	for name, s := range c.project.Services {
		used = append(used, s.Environment.ToMapping().Values()...)
		for _, f := range c.files[name] {
			used = append(used, f.texts...)
		}
	}

	unused := maps.Clone(c.variables.encrypted)
	for _, marked := range secretMarker.FindAllString(strings.Join(used, ""), -1) {
		delete(unused, marked)
	}
	maps.DeleteFunc(c.variables.secrets, func(name, _ string) bool { return unused[placeholder(name)] })
}

// isDecrypted reports whether a secret is an encrypted file with the key decrypt. Other files arrive as they are,
// because the service may decrypt them.
func (c *converter) isDecrypted(name string, o types.FileObjectConfig) bool {
	at, written, requested := "secrets."+name, o.Extensions[extensionKey], false
	c.decodeExtension(at+"."+extensionKey, written, map[string]any{"decrypt": &requested}, "decrypt: true")

	text, _ := readSecret(o.File) // the file's user reports the error
	if !sops.IsEncrypted(text) {
		return false
	}

	const advice = "to have it decrypted, add x-drover: {decrypt: true} to the secret"
	switch keys, _ := written.(map[string]any); {
	case keys["decrypt"] != nil:
	case c.in.Recipient != "" && bytes.Contains(text, []byte(c.in.Recipient)):
		c.refuse(at, "its file is encrypted for the stack's key, but the service would get it encrypted", advice)
	default:
		c.note(at, "its file stays encrypted with SOPS; "+advice)
	}
	return requested
}

// noteUndecrypted reports the env files that were read without a key.
func (c *converter) noteUndecrypted(job []byte) {
	for _, name := range sorted(c.variables.undecrypted) {
		c.note(c.variables.nameOf(name), "is not decrypted, so a service that uses its values gets ciphertext: "+
			strings.TrimPrefix(c.variables.undecrypted[name].Error(), name+": "))
	}

	const problem, advice = "a value stays encrypted with SOPS", "to have it decrypted, move it to an env file"
	switch {
	case len(c.variables.undecrypted) > 0 || !sops.IsEncrypted(job):
	case c.variables.unattended: // as from extends or label_file, which the library reads
		c.refuse("services", problem, advice)
	default:
		c.note("services", problem+"; "+advice)
	}
}
