package templates

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"github.com/drover-io/drover/state/varref"
)

// The templates of secret blocks call the functions in this file, so stored jobs depend on their arguments. Each takes
// the variable's path and whether it is optional. Pairs consist of a name and the item that it gets.

const (
	// SecretOptional is the value of "secret.LABEL" in the environment file of an optional secret.
	SecretOptional = "optional"
	// SecretEnvAll precedes the names that env_all sets in that file, which have the lowest precedence.
	SecretEnvAll = "secret.."

	maxSecretFiles = 1000
)

// ErrBinary is returned for a binary item in the environment or in an argument.
var ErrBinary = errors.New("the item is binary, which only a file can hold; use the secret block's directory")

// secretItems returns the decoded items of a variable, and those that pairs select, under their new names.
func (r *rendering) secretItems(path string, optional bool, pairs []string) (all, named map[string][]byte, err error) {
	v, ref, err := r.namedVariable(path)
	switch {
	case err != nil, v == nil && optional:
		return nil, nil, err
	case v == nil:
		return nil, nil, missingVariable(ref)
	}
	if all, err = varref.DecodeItems(v.Items); err != nil {
		return nil, nil, fmt.Errorf("variable %s: %w", path, err)
	}

	named = map[string][]byte{}
	for i := 1; i < len(pairs); i += 2 {
		if value, ok := all[pairs[i]]; ok {
			named[pairs[i-1]] = value
		} else if !optional {
			return nil, nil, fmt.Errorf("item %q of variable %s %w; add it with `drover var set`", pairs[i],
				varref.Display(ref), ErrMissing)
		}
	}
	return all, named, nil
}

// secretEnv returns the environment file that provides ${secret.LABEL.ITEM} and the variables in pairs.
func (r *rendering) secretEnv(path string, optional bool, label string, pairs ...string) (string, error) {
	all, named, err := r.secretItems(path, optional, pairs)
	if err != nil {
		return "", err
	}

	block := "secret." + label
	env := map[string][]byte{block: nil}
	if optional {
		env[block] = []byte(SecretOptional)
	}
	for key, value := range all {
		if IsEnvName(key) { // no expression can refer to the others
			name, text := varref.EncodeItem(key, value)
			env[block+"."+name] = []byte(text)
		}
	}
	maps.Copy(env, named)
	return envLines("", env)
}

// secretEnvAll returns the lines of an environment file that set a variable for each item.
func (r *rendering) secretEnvAll(path string, optional bool, prefix string) (string, error) {
	all, _, err := r.secretItems(path, optional, nil)
	if err != nil {
		return "", err
	}
	return envLines(SecretEnvAll+prefix, all)
}

// IsEnvName reports whether a secret block can set an environment variable of that name.
func IsEnvName(name string) bool {
	return name != "" && !strings.ContainsFunc(name, func(r rune) bool { return r <= ' ' || r == '=' || r == '#' })
}

func envLines(prefix string, env map[string][]byte) (string, error) {
	var out strings.Builder
	for _, name := range slices.Sorted(maps.Keys(env)) {
		if !IsEnvName(name) {
			return "", fmt.Errorf("%q cannot be the name of an environment variable; rename the item", name)
		}
		if !varref.IsText(env[name]) {
			return "", fmt.Errorf("environment variable %s: %w", name, ErrBinary)
		}

		quoted, _ := json.Marshal(string(env[name])) // cannot fail for a string
		fmt.Fprintf(&out, "%s%s=%s\n", prefix, name, quoted)
	}
	return out.String(), nil
}

// FileList is what the template of a secret block's directory renders.
type FileList struct {
	Directory string            // relative to the task's secrets directory
	Files     map[string][]byte // by path in Directory
}

// secretFiles returns a FileList with the files in pairs or, without any, with all items. directory starts with "./",
// because a task may read every variable whose path is a string in its templates.
func (r *rendering) secretFiles(path string, optional bool, directory string, pairs ...string) (string, error) {
	all, named, err := r.secretItems(path, optional, pairs)
	if err != nil {
		return "", err
	}

	list := FileList{Directory: strings.TrimPrefix(directory, "./"), Files: all}
	if len(pairs) > 0 {
		list.Files = named
	}
	if err := list.Check(); err != nil {
		return "", fmt.Errorf("variable %s: %w; select and name its items with files", path, err)
	}

	text, err := json.Marshal(list)
	return string(text), err
}

// ParseFileList decodes and checks a rendered FileList.
func ParseFileList(text []byte) (list FileList, err error) {
	if json.Unmarshal(text, &list) != nil { // the error may quote a secret
		return FileList{}, errors.New("not a list of files")
	}
	if err := list.Check(); err != nil {
		return FileList{}, err
	}
	return list, nil
}

// Check returns an error unless all files can be created, and are inside the directory.
func (l FileList) Check() error {
	if len(l.Files) > maxSecretFiles {
		return fmt.Errorf("%d files exceed the limit of %d", len(l.Files), maxSecretFiles)
	}
	if err := checkFileName(l.Directory); err != nil {
		return err
	}

	for _, name := range slices.Sorted(maps.Keys(l.Files)) {
		if err := checkFileName(name); err != nil {
			return err
		}
		for i := range name {
			if _, isFile := l.Files[name[:i]]; isFile && name[i] == '/' {
				return fmt.Errorf("%q is both a file and a directory", name[:i])
			}
		}
	}
	return nil
}

func checkFileName(name string) error {
	const maxBytes = 255
	if !fs.ValidPath(name) || name == "." || len(name) > maxBytes || strings.ContainsRune(name, 0) {
		return fmt.Errorf(`%.80q must be a relative path of at most %d bytes, without ".."`, name, maxBytes)
	}
	return nil
}

// readSecretBlock analyzes a call of secretEnv or secretFiles.
func (a *analysis) readSecretBlock(args []value) {
	path, _ := args[0].constant.(string)
	if optional, known := args[1].constant.(bool); path == "" || !known || optional || a.guarded > 0 {
		return
	}

	use := &variableUse{optional: map[string]bool{}}
	use.Path, use.Namespace = splitNamespace(path)
	pairs := args[3:]
	for i := 1; i < len(pairs); i += 2 {
		if item, ok := pairs[i].constant.(string); ok {
			use.optional[item] = false
		}
	}
	a.reads = append(a.reads, use)
}
