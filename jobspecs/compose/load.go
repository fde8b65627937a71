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

	"github.com/drover-io/drover/internal/errs"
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
	if err := errs.First(in.checkPortRanges(), in.checkChains()); err != nil {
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
		v.recordKeys(o.Interpolate.TypeCastMapping)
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
	return env["COMPOSE_PROJECT_NAME"] != "" || slices.ContainsFunc(in.Files, func(f Source) bool {
		return f.name() != ""
	})
}

// name returns the last value of the key name in the documents of a file, or "".
func (s Source) name() (name string) {
	for documents := yaml.NewDecoder(bytes.NewReader(s.Text)); ; {
		var doc struct{ Name string }
		if err := documents.Decode(&doc); err != nil { // loading reports an error
			return name
		}
		name = cmp.Or(doc.Name, name)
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

// settings returns the variables that select and name a project. They are needed before its kept inputs are known, so
// missing env files are skipped.
func (in Input) settings() (types.Mapping, error) {
	in.KeptEnvFiles = in.EnvFiles
	return in.environment(in.newVariables())
}

// ProjectName returns the name that Convert would give a project, if that succeeds.
func (in Input) ProjectName() string {
	env, err := in.settings()
	if err != nil { // the env files may need a kept variable
		env = types.NewMapping(in.Environ)
	}

	dir, _ := filepath.Abs(in.Dir) // Convert reports the error
	name := filepath.Base(dir)
	for _, f := range in.Files {
		_ = f.decode() // likewise
		if written, _ := template.SubstituteWithOptions(f.name(), env.Resolve, template.WithoutLogging); written != "" {
			name = written
		}
	}
	return cmp.Or(env["COMPOSE_PROJECT_NAME"], loader.NormalizeProjectName(name))
}

// ListedFiles returns the files that the variable COMPOSE_FILE names for the directory in.Dir, or nil if it is not set.
func (in Input) ListedFiles() []string {
	env, _ := in.settings() // Convert reports the error, unless a kept variable resolves it
	if env["COMPOSE_FILE"] == "" {
		return nil
	}

	files := strings.Split(env["COMPOSE_FILE"], cmp.Or(env["COMPOSE_PATH_SEPARATOR"], string(os.PathListSeparator)))
	for i, name := range files {
		if !filepath.IsAbs(name) {
			files[i] = filepath.Join(in.Dir, name)
		}
	}
	return files
}

func (in Input) profiles(env types.Mapping) []string {
	listed, isSet := env["COMPOSE_PROFILES"]
	switch {
	case len(in.Profiles) > 0:
		return slices.DeleteFunc(slices.Clone(in.Profiles), func(name string) bool { return name == "" })
	case !isSet:
		return in.KeptProfiles
	}
	return strings.FieldsFunc(listed, func(r rune) bool { return r == ',' || r == ' ' })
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
