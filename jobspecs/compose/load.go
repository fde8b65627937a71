package compose

import (
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/dotenv"
	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/types"
	"github.com/sirupsen/logrus"
	"go.yaml.in/yaml/v3"
)

// load reads and merges the project's files, interpolating variables and resolving extends and include.
func (in Input) load(ctx context.Context, v *variables) (*types.Project, error) {
	logrus.SetOutput(io.Discard) // silence the library; variables reports the warnings that matter
	env, err := in.environment()
	if err != nil {
		return nil, err
	}
	dir, err := filepath.Abs(in.Dir)
	if err != nil {
		return nil, err
	}
	details := types.ConfigDetails{WorkingDir: dir, Environment: env}
	for _, f := range in.Files {
		if err := f.check(); err != nil {
			return nil, err
		}
		details.ConfigFiles = append(details.ConfigFiles, types.ConfigFile{Filename: f.Name, Content: f.Text})
	}
	p, err := loadProject(ctx, details, loader.WithProfiles(in.profiles(env)), func(o *loader.Options) {
		o.Interpolate.Substitute = v.substitute
		o.SetProjectName(loader.NormalizeProjectName(filepath.Base(dir)), false)
		if name := env["COMPOSE_PROJECT_NAME"]; name != "" {
			o.SetProjectName(name, true)
		}
	})
	if err != nil {
		return nil, in.explain(err)
	}
	return p, nil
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
func (in Input) environment() (types.Mapping, error) {
	env := types.NewMapping(in.Environ)
	files := in.EnvFiles
	defaultFile := filepath.Join(in.Dir, ".env")
	if len(files) == 0 {
		if info, err := os.Stat(defaultFile); err == nil && info.Mode().IsRegular() {
			files = []string{defaultFile}
		}
	}
	fromFiles, err := dotenv.GetEnvFromFile(env, files)
	if err != nil {
		return nil, err
	}
	return env.Merge(fromFiles), nil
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
