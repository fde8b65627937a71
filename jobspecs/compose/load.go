package compose

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/template"
	"github.com/compose-spec/compose-go/v2/types"
	"github.com/sirupsen/logrus"
	"go.yaml.in/yaml/v3"
)

// load reads and merges the project's files, interpolating variables and resolving extends and include.
func (in Input) load(ctx context.Context, v *variables) (*types.Project, error) {
	logrus.SetOutput(io.Discard) // silence the library; variables reports the warnings that matter
	registerRawFormat()
	env, err := in.environment(v)
	if err != nil {
		return nil, err
	}
	dir, err := filepath.Abs(in.Dir)
	if err != nil {
		return nil, err
	}

	included := includedEnv{variables: v}
	defer included.close()
	details := types.ConfigDetails{WorkingDir: dir, Environment: env}
	for _, f := range in.Files {
		if err := f.check(); err != nil {
			return nil, err
		}
		if err := f.checkLimits(); err != nil {
			return nil, err
		}
		text, err := included.prepare(f.Text, dir, env)
		if err != nil {
			return nil, err
		}
		details.ConfigFiles = append(details.ConfigFiles, types.ConfigFile{Filename: f.Name, Content: text})
	}
	if err := in.checkPortRanges(); err != nil {
		return nil, err
	}

	v.isNamed = in.isNamed(env)
	p, err := loadProject(ctx, details, loader.WithProfiles(in.profiles(env)), func(o *loader.Options) {
		o.SkipResolveEnvironment = true
		o.Interpolate.Substitute = func(text string, lookup template.Mapping) (string, error) {
			value, err := v.substitute(text, lookup)
			v.paths.add(dir, env, text, value)
			return value, err
		}
		o.SetProjectName(loader.NormalizeProjectName(filepath.Base(dir)), false)
		if name := env["COMPOSE_PROJECT_NAME"]; name != "" {
			o.SetProjectName(name, true)
		}
	})
	if err == nil {
		if err := in.scaleServices(p); err != nil {
			return nil, err
		}
		if err := in.checkSize(p); err != nil {
			return nil, err
		}
		err = v.resolveEnvironment(p)
	}
	if err := in.missingError(v.missing, included.seen); err != nil {
		return nil, err
	}
	if err != nil && v.hasEncrypted(err.Error()) {
		return nil, fmt.Errorf("%w\n  This key is visible in the job, and its variable is encrypted; %s",
			in.explain(err), unencryptedAdvice)
	}
	if err != nil && len(v.unset) > 0 {
		return nil, fmt.Errorf("%w\n  These variables are not set, so they are empty: %s", in.explain(err),
			strings.Join(sorted(v.unset), ", "))
	}
	if err != nil {
		return nil, in.explain(err)
	}
	return p, nil
}

// isNamed reports whether the environment or a file gives the project its name.
func (in Input) isNamed(env types.Mapping) bool {
	return env["COMPOSE_PROJECT_NAME"] != "" || slices.ContainsFunc(in.Files, Source.hasName)
}

// hasName reports whether a document of a file has the key name.
func (s Source) hasName() bool {
	for documents := yaml.NewDecoder(bytes.NewReader(s.Text)); ; {
		var doc struct{ Name string }
		if err := documents.Decode(&doc); err != nil || doc.Name != "" { // loading reports an error
			return err == nil
		}
	}
}

// loadProject calls the Compose library, which panics on some values of the wrong type.
func loadProject(ctx context.Context, d types.ConfigDetails, o ...func(*loader.Options)) (p *types.Project, err error) {
	defer func() {
		if problem := recover(); problem != nil {
			err = fmt.Errorf("a value has the wrong type, perhaps in configs, secrets, volumes or extends: %v", problem)
		}
	}()
	return loader.LoadWithContext(ctx, d, o...)
}

// environment returns the values for interpolation. The process environment takes precedence over .env or the given env
// files.
func (in Input) environment(v *variables) (types.Mapping, error) {
	v.decrypt, v.unattended = in.Decrypt, in.SetCommand != ""
	v.environ = types.NewMapping(in.Environ)
	env := v.environ.Clone()
	fromFiles, err := v.readProjectEnv(env, in.envFiles())
	if err != nil {
		return nil, err
	}
	if err := v.checkSettings(env.Clone().Merge(fromFiles)); err != nil {
		return nil, err
	}

	v.findStored(env, fromFiles)
	if !in.Apply {
		return env.Merge(fromFiles), nil
	}

	// Read the files again, so that values that are built from a password contain its placeholder.
	all := env.Clone().Merge(fromFiles)
	for _, name := range sorted(all) {
		if hasPassword(name, all[name]) {
			env[name] = v.hide(name, all[name])
		}
	}
	if fromFiles, err = v.readProjectEnv(env, in.envFiles()); err != nil {
		return nil, err
	}
	return env.Merge(fromFiles), nil
}

// ListedFiles returns the files that the variable COMPOSE_FILE names for the directory in.Dir, or nil if it is not set.
func (in Input) ListedFiles() ([]string, error) {
	env, err := in.environment(newVariables(in.Apply))
	if err != nil || env["COMPOSE_FILE"] == "" {
		return nil, err
	}

	files := strings.Split(env["COMPOSE_FILE"], cmp.Or(env["COMPOSE_PATH_SEPARATOR"], string(os.PathListSeparator)))
	for i, name := range files {
		if !filepath.IsAbs(name) {
			files[i] = filepath.Join(in.Dir, name)
		}
	}
	return files, nil
}

// envFiles returns the files with the values for interpolation.
func (in Input) envFiles() []string {
	defaultFile := filepath.Join(in.Dir, ".env")
	if info, err := os.Stat(defaultFile); len(in.EnvFiles) == 0 && err == nil && info.Mode().IsRegular() {
		return []string{defaultFile}
	}
	return in.EnvFiles
}

func (in Input) profiles(env types.Mapping) []string {
	if len(in.Profiles) > 0 {
		return in.Profiles
	}
	return strings.FieldsFunc(env["COMPOSE_PROFILES"], func(r rune) bool { return r == ',' || r == ' ' })
}

// order returns the enabled services in file order, which the library does not preserve.
func (in Input) order(p *types.Project) []string {
	var names []string
	add := func(name string) {
		if _, active := p.Services[name]; active && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	for _, f := range in.Files {
		var doc struct {
			Services yaml.Node `yaml:"services"`
		}
		if yaml.Unmarshal(f.Text, &doc) != nil || doc.Services.Kind != yaml.MappingNode {
			continue // the library accepts more than this parser; the rest is sorted by name
		}
		for i := 0; i < len(doc.Services.Content); i += 2 {
			add(doc.Services.Content[i].Value)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(p.Services)) {
		add(name)
	}
	return names
}
