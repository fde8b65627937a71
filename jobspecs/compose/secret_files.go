package compose

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	"github.com/zclconf/go-cty/cty"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/jobspecs/internal/hclgen"
	"github.com/drover-io/drover/jobspecs/sops"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/varref"
)

// contentItem is the item of a variable that holds a file.
const contentItem = "value"

// readItem returns the template action that renders an item, without its delimiters.
func readItem(path, item string) string {
	if strings.HasSuffix(item, varref.BinarySuffix) {
		return fmt.Sprintf(" index (nomadVar %q) %q | print | base64Decode ", path, item)
	}
	return fmt.Sprintf(" (nomadVar %q).%s ", path, item)
}

// fileItems returns the one item of a variable that holds a file.
func fileItems(content string) map[string]string {
	item, value := varref.EncodeItem(contentItem, []byte(content))
	return map[string]string{item: value}
}

// storeFile stores the fileItems of a file in a variable, and returns the template that renders it.
func (c *converter) storeFile(at, path string, items map[string]string) (template string) {
	for item, value := range items {
		template = "{{" + readItem(path, c.store(at, path, item, value)) + "}}"
	}
	return template
}

// storeSecret stores an entry of the top-level key secrets, and returns the template that renders it.
func (c *converter) storeSecret(service, name string, o types.FileObjectConfig, decrypts bool) string {
	at := "secrets." + name
	variable := c.versionedPath("secret", name)

	switch {
	case !c.in.Apply: // the file is encrypted, so the job file cannot read it
		path := "compose/" + c.project.Name + "/secrets/" + name
		c.note(at, "is encrypted: its services wait until the variable "+path+" exists", "sops decrypt "+
			wording.ShellQuote(relative(".", o.File))+" | "+wording.Command("var put", "", path)+" "+contentItem+"=-")
		return "{{" + readItem(path, contentItem) + "}}"
	case o.File != "":
		return c.storeFile(at, variable, c.secretContent(at, o.File, decrypts))
	case o.Environment != "":
		value, found := c.project.Environment[o.Environment]
		if o.Content != "" { // an included project has its own environment
			value, found = o.Content, true
		}
		if value, found = c.variables.use(o.Environment, value, found); !found {
			c.refuse(at, "the variable "+o.Environment+" is not set", c.in.setAdvice(o.Environment))
		}
		return c.storeFile(at, variable, fileItems(c.variables.reveal(value)))
	}

	// Projects share an external secret.
	path := "secrets/" + cmp.Or(o.Name, name)
	c.note(at, "is external: its services wait until the variable "+path+" exists",
		wording.Command("var put", "", path)+" "+contentItem+"=@FILE")
	return "{{" + readItem(path, contentItem) + "}}"
}

// secretContent returns the fileItems of a secret's file, or the kept ones if the checkout lacks the file or its key.
func (c *converter) secretContent(at, file string, decrypts bool) map[string]string {
	v := c.variables
	if v.lacks(file) {
		if kept, found := v.keptFile(state.InputSecret, file); found {
			return kept.Items
		}
	}

	content, err := readSecret(file)
	if err != nil {
		c.refuse(at, err.Error(), "name a file that you can read")
	} else if v.lacks(file) {
		c.refuse(at, "the cluster has no copy of its file", "omit --no-local to apply yours")
	}

	var ciphertext []byte
	if decrypts {
		ciphertext = content
		saved := Source{Name: file, Text: content}
		if content, err = v.decrypted(saved); sops.LacksKey(err) && v.isUnchanged(state.InputSecret, saved) {
			kept, _ := v.keptFile(state.InputSecret, file)
			return kept.Items
		} else if err != nil {
			c.refuse(at, err.Error(), "the secret cannot be stored")
		}
	}

	items := fileItems(string(content))
	v.addFile(state.InputSecret, file, ciphertext, items)
	return items
}

func readSecret(name string) ([]byte, error) {
	info, err := os.Stat(name)
	switch {
	case os.IsNotExist(err):
		return nil, fmt.Errorf("%s does not exist", name)
	case err != nil:
		return nil, err
	case !info.Mode().IsRegular() || info.Size() > state.MaxVariableBytes:
		return nil, fmt.Errorf("%s is not a regular file of at most %d KiB", name, state.MaxVariableBytes>>10)
	}
	return os.ReadFile(name)
}

// isSecretFile reports whether a file is an env file or the source of a secret, which a service may also mount.
func (c *converter) isSecretFile(name string) bool {
	sources := slices.Clone(c.in.envFiles())
	for _, s := range c.project.AllServices() {
		for _, f := range s.EnvFiles {
			sources = append(sources, f.Path)
		}
	}
	for _, s := range c.project.Secrets {
		sources = append(sources, s.File)
	}

	info, _ := os.Stat(name) // nil is the same as no file
	named := filepath.Ext(name) == ".env" || strings.HasPrefix(filepath.Base(name), ".env.")
	return named || slices.ContainsFunc(sources, func(source string) bool {
		other, _ := os.Stat(source)
		return os.SameFile(info, other)
	})
}

// hasSecrets reports whether a part of a file or directory must be read from a variable.
func (c *converter) hasSecrets(f embeddedFile) bool {
	inline := f.path == "" && slices.ContainsFunc(f.texts, secretMarker.MatchString)
	return c.in.Apply && (inline || slices.ContainsFunc(f.sources, c.isSecretFile) ||
		slices.ContainsFunc(f.texts, f.isStoredKey))
}

// keepInMemory moves a service's files that have secrets to its secrets directory, unless they are copied to a volume.
func (c *converter) keepInMemory(s types.ServiceConfig) {
	for i, f := range c.files[s.Name] {
		copied := slices.ContainsFunc(s.Volumes, func(v types.ServiceVolumeConfig) bool {
			return v.Target == f.target && slices.Contains(c.stored, c.boundPath(s.Name, v))
		})
		switch {
		case !c.hasSecrets(f):
		case copied:
			c.note(s.Name+".volumes", "the secrets in "+f.path+" are written to the node's disk; to keep them in "+
				"memory, add :ro to all mounts that contain them")
		default:
			c.files[s.Name][i].dest = "secrets/" + f.dest
		}
	}
}

// templates writes the template blocks of a file or directory, and stores its secrets.
func (c *converter) templates(s *service, f embeddedFile, task *body) {
	encodes := f.path != "" && slices.ContainsFunc(f.texts, isChangedByHCL)

	switch {
	case f.kept != nil:
		f.keptTemplates(task)
	case !c.hasSecrets(f) && !f.partial && !(encodes && c.in.Apply):
		f.template(task)
	case f.path == "":
		f.data = c.inlineTemplate(s, f.texts[0])
		f.template(task)
	default:
		for i, source := range f.sources {
			one := f
			one.dir, one.path, one.texts = false, relative(c.in.JobDir, source), f.texts[i:i+1]
			one.dest = path.Join(f.dest, relative(filepath.Join(c.in.JobDir, f.path), source))
			if c.isSecretFile(source) || f.isStoredKey(f.texts[i]) {
				variable := c.versionedPath("file", one.path)
				one.data, one.texts = c.storeFile(s.Name+"."+f.key, variable, fileItems(f.texts[i])), nil
				c.addMountedSecret(source, f.texts[i])
			} else if isChangedByHCL(f.texts[i]) {
				encoded := base64.StdEncoding.EncodeToString([]byte(f.texts[i]))
				one.data, one.texts = fmt.Sprintf("{{ base64Decode %q }}", encoded), nil
			}
			one.template(task)
		}
	}
}

// addMountedSecret records a mounted file as an input, unless a secret of the project has done so.
func (c *converter) addMountedSecret(file, text string) {
	key := inputKey{state.InputSecret, c.variables.nameOf(file)}
	if c.variables.given[key] == nil && !c.variables.usedKept[key] && !sops.IsEncrypted([]byte(text)) {
		c.variables.addFile(key.kind, file, nil, fileItems(text))
	}
}

// noteNormalized reports a file whose bytes a job file does not preserve.
func (c *converter) noteNormalized(s *service, f embeddedFile) {
	if !c.in.Apply && slices.ContainsFunc(f.texts, isChangedByHCL) {
		c.note(s.Name+"."+f.key, "a job file normalizes the Unicode text of "+f.target+" to NFC: to keep its bytes, "+
			"mount it as a file of the project and use `drover apply`")
	}
}

// isChangedByHCL reports whether text has Unicode sequences that HCL would normalize.
func isChangedByHCL(text string) bool { return cty.NormalizeString(text) != text }

// inlineTemplate returns the template for the content of a config, which reads its secrets from the service's variable.
func (c *converter) inlineTemplate(s *service, content string) string {
	left, right := hclgen.Delimiters(content)
	out := c.storeMarked(s.Name, content)

	// The space keeps a bracket before the action out of the delimiter, and the hyphen removes the space.
	out = strings.ReplaceAll(out, left[:1]+markerStart, left[:1]+" "+left+`- ""`+right+markerStart)
	return secretMarker.ReplaceAllStringFunc(out, func(marked string) string {
		return left + readItem(c.passwordPath(s.Name), secretMarker.FindStringSubmatch(marked)[1]) + right
	})
}
