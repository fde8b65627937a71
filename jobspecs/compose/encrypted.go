package compose

import (
	"fmt"
	"maps"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/dotenv"
	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/types"
	"go.yaml.in/yaml/v3"

	"github.com/drover-io/drover/internal/sops"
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

// readEncryptedEnv returns the values of an encrypted env file. References are resolved by lookup, and then in earlier.
func (v *variables) readEncryptedEnv(file Source, format string, earlier types.Mapping, lookup dotenv.LookupFn) (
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
	withEarlier := func(name string) (string, bool) {
		_, replaced := own[name]
		if value, found := lookup(name); found || replaced {
			return value, found
		}
		return earlier.Resolve(name)
	}

	// The name of an unset variable could be a part of a password, so the error omits it.
	err = plain.readEnv(format, own, withEarlier)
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

// insertsEncrypted reports whether the Compose files insert an encrypted value into a service.
func (c *converter) insertsEncrypted(s types.ServiceConfig) bool {
	texts := slices.Concat(s.Entrypoint, s.Command)
	if s.HealthCheck != nil {
		texts = append(texts, s.HealthCheck.Test...)
	}
	for name, value := range s.Environment {
		if value != nil && !c.variables.fromFile[[2]string{s.Name, name}] {
			texts = append(texts, *value)
		}
	}
	for _, f := range c.files[s.Name] {
		texts = append(texts, f.texts...)
	}
	return slices.ContainsFunc(texts, c.variables.hasEncrypted)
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

// isEncryptedFile reports whether a path is an encrypted file of the project.
func (c *converter) isEncryptedFile(name string) bool {
	if name == "" || path.IsAbs(c.projectPath(name)) {
		return false
	}
	if info, err := os.Stat(name); err != nil || !info.Mode().IsRegular() || info.Size() > sops.MaxBytes {
		return false
	}

	text, _ := os.ReadFile(name) // the file's user reports the error
	return sops.IsEncrypted(text)
}

// checkEncryptedMounts refuses the encrypted files that a service would get as they are. A directory may have them for
// a service that decrypts them.
func (c *converter) checkEncryptedMounts(s types.ServiceConfig) {
	check := func(key, source string) {
		if c.isEncryptedFile(source) {
			c.refuseToApply(s.Name+"."+key, c.projectPath(source)+" is encrypted with SOPS", "it is not decrypted",
				"to have it decrypted, list it in the service's secrets; to keep it encrypted, use its directory")
		}
	}

	for _, v := range s.Volumes {
		if v.Type == types.VolumeTypeBind {
			check("volumes", v.Source)
		}
	}
	for _, config := range s.Configs {
		check("configs", c.project.Configs[config.Source].File)
	}
	if s.Build != nil {
		for _, secret := range s.Build.Secrets {
			check("build.secrets", c.project.Secrets[secret.Source].File)
		}
	}

	for _, f := range c.files[s.Name] {
		if f.dir && slices.ContainsFunc(f.texts, func(text string) bool { return sops.IsEncrypted([]byte(text)) }) {
			c.note(s.Name+"."+f.key, "the SOPS files in "+f.path+" stay encrypted; to have one decrypted, list it "+
				"in secrets")
		}
	}
}
