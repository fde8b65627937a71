package compose

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/template"
	"github.com/compose-spec/compose-go/v2/types"
	"github.com/drover-io/drover/internal/values"
	"go.yaml.in/yaml/v3"
)

// The library reads the env files of included projects itself. So they are checked with readEnv first, and those that
// the library would misread are replaced with temporary copies.

// includedEnv prepares those files.
type includedEnv struct {
	variables *variables

	tempDir string   // "" until a copy is needed
	seen    []string // the included Compose files
}

func (e *includedEnv) close() {
	if e.tempDir != "" {
		_ = os.RemoveAll(e.tempDir) // only its owner can read it
	}
}

// prepare returns the text of a Compose file, changed if its includes need copies. The library reports invalid ones.
func (e *includedEnv) prepare(text []byte, dir string, env types.Mapping) ([]byte, error) {
	var documents []*yaml.Node
	changed := false
	for decoder := yaml.NewDecoder(bytes.NewReader(text)); bytes.Contains(text, []byte("include")); {
		doc := new(yaml.Node)
		if err := decoder.Decode(doc); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return text, nil
		}
		documents = append(documents, doc)

		var top struct{ Include yaml.Node }
		_ = doc.Decode(&top) // it then has no entries
		for _, entry := range top.Include.Content {
			replaced, err := e.prepareEntry(entry, dir, env)
			if err != nil {
				return nil, err
			}
			changed = changed || replaced
		}
	}
	if !changed {
		return text, nil
	}

	var out bytes.Buffer
	encoder := yaml.NewEncoder(&out)
	for _, doc := range documents {
		if err := encoder.Encode(doc); err != nil {
			return nil, err
		}
	}
	err := encoder.Close()
	return out.Bytes(), err
}

// prepareEntry checks the env files of an entry of include, and reports whether it has made the entry name copies.
func (e *includedEnv) prepareEntry(entry *yaml.Node, dir string, env types.Mapping) (replaced bool, err error) {
	keys := map[string]any{"path": entry.Value}
	if entry.Kind == yaml.MappingNode && entry.Decode(&keys) != nil {
		return false, nil
	}
	paths, envFiles := pathsOf(keys["path"], dir, env), pathsOf(keys["env_file"], dir, env)
	if len(paths) == 0 {
		return false, nil
	}
	projectDir := append(pathsOf(keys["project_directory"], dir, env), filepath.Dir(paths[0]))[0]
	if len(envFiles) == 0 {
		envFiles = []string{filepath.Join(projectDir, ".env")}
	}

	own := types.Mapping{}
	for i, name := range envFiles {
		text, err := os.ReadFile(name)
		if err != nil { // it is optional, or the library reports it
			continue
		}
		plain, err := e.read(Source{Name: name, Text: text}, own, env)
		if err != nil {
			return false, err
		}
		for variable := range own {
			if _, known := e.variables.sources[variable]; !known {
				e.variables.sources[variable] = source{file: name}
			}
		}

		// The library skips the byte order mark of UTF-8 itself.
		if !bytes.Equal(plain, bytes.TrimPrefix(text, []byte("\ufeff"))) {
			if envFiles[i], err = e.copy(plain); err != nil {
				return false, err
			}
			replaced = true
		}
	}

	if err := e.checkNested(paths, projectDir, env.Clone().Merge(own)); err != nil || !replaced {
		return false, err
	}
	keys["env_file"] = envFiles
	return true, entry.Encode(keys)
}

// read adds the values of an env file to own, and returns the text for the library. In that of an encrypted file, the
// secrets are placeholders, so none is written to a disk.
func (e *includedEnv) read(file Source, own, env types.Mapping) (text []byte, err error) {
	values, err := e.variables.readEncryptedEnv(file, "", own, env.Resolve)
	if values == nil && err == nil {
		if e.variables.unattended {
			e.variables.require(file.Name, file.unsetReferences("", own, env.Resolve)...)
		}
		return normalizeEnv(file.Text), file.readEnv("", own, env.Resolve)
	}

	escape := strings.NewReplacer(`\`, `\\`, `"`, `\"`, "$", "$$")
	for name, value := range values {
		own[name] = value
		text = fmt.Appendf(text, "%s=\"%s\"\n", name, escape.Replace(value))
	}
	return text, err
}

// checkNested checks the includes of included files, whose text the library also reads itself.
func (e *includedEnv) checkNested(paths []string, dir string, env types.Mapping) error {
	for _, name := range paths {
		text, err := os.ReadFile(name)
		if err != nil || slices.Contains(e.seen, name) {
			continue
		}
		e.seen = append(e.seen, name)

		prepared, err := e.prepare(text, dir, env)
		if err != nil {
			return err
		}
		if !bytes.Equal(prepared, text) {
			return fmt.Errorf("%s: save the env files of the projects that it includes in UTF-8, with LF or CRLF, "+
				"and without SOPS", name)
		}
	}
	return nil
}

func (e *includedEnv) copy(text []byte) (name string, err error) {
	if e.tempDir == "" {
		if e.tempDir, err = os.MkdirTemp("", "drover-env-"); err != nil {
			return "", err
		}
	}

	f, err := os.CreateTemp(e.tempDir, "")
	if err != nil {
		return "", err
	}
	_, err = f.Write(text)
	return f.Name(), cmp.Or(err, f.Close())
}

// pathsOf returns the absolute paths in a string or a list.
func pathsOf(value any, dir string, env types.Mapping) (paths []string) {
	names, _ := values.List(value) // the library reports another type
	if name, isOne := value.(string); isOne {
		names = []string{name}
	}

	for _, name := range names {
		name, _ = template.SubstituteWithOptions(name, env.Resolve, template.WithoutLogging) // likewise
		if !filepath.IsAbs(name) {
			name = filepath.Join(dir, name)
		}
		paths = append(paths, name)
	}
	return paths
}
