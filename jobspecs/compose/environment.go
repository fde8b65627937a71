package compose

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/compose-spec/compose-go/v2/dotenv"
	"github.com/compose-spec/compose-go/v2/types"
)

// gaps records the values that lack a part because a variable is not set. The values of its maps name that variable.
type gaps struct {
	unset       map[string]string            // by the same name
	inVariables map[string]string            // by the name in .env
	inTexts     map[string]string            // by the result of an interpolation
	inServices  map[string]map[string]string // by service, and by the name in its environment
}

func newGaps() gaps {
	return gaps{map[string]string{}, map[string]string{}, map[string]string{}, map[string]map[string]string{}}
}

func (g gaps) variables() map[string]string {
	all := maps.Clone(g.unset)
	maps.Copy(all, g.inVariables)
	return all
}

const gapStart, gapEnd = "\ue002", "\ue003"

// gapMarker matches the place of an unset variable.
var gapMarker = regexp.MustCompile(gapStart + `([^` + gapEnd + `]*)` + gapEnd)

// readEnvFiles returns the values of env files on top of start, and for those with a gap, the unset variable.
func (v *variables) readEnvFiles(files []types.EnvFile, start types.Mapping, lookup dotenv.LookupFn) (
	env types.Mapping, unset map[string]string, err error,
) {
	// A second reading marks the gaps. It follows the first one, which a required variable fails.
	env, marked := types.Mapping{}, types.Mapping{}
	maps.Copy(env, start)
	maps.Copy(marked, start)
	marking := func(name string) (string, bool) {
		value, found := lookup(name)
		if gap := v.gaps.inVariables[name]; found && gap != "" {
			return value + gapStart + gap + gapEnd, true
		}
		if _, earlier := marked[name]; !found && !earlier {
			return gapStart + name + gapEnd, true
		}
		return value, found
	}

	for _, f := range files {
		text, err := os.ReadFile(f.Path)
		switch {
		case os.IsNotExist(err) && !bool(f.Required):
			continue
		case os.IsNotExist(err):
			return nil, nil, fmt.Errorf("env file %s not found: %w", f.Path, err)
		case err != nil:
			return nil, nil, err
		}

		source := Source{Name: f.Path, Text: text}
		own, err := v.readEncryptedEnv(source, f.Format, env, lookup)
		if err != nil {
			return nil, nil, err
		}
		if own != nil {
			maps.Copy(env, own)
			maps.Copy(marked, own)
			continue
		}

		if v.unattended {
			v.require(f.Path, source.unsetReferences(f.Format, env, lookup)...)
		}
		if err := source.readEnv(f.Format, env, lookup); err != nil {
			return nil, nil, err
		}
		if err := source.readEnv(f.Format, marked, marking); err != nil {
			return nil, nil, err
		}
	}

	unset = map[string]string{}
	for name, value := range marked {
		// A value differs in more than the marks if a default has filled the gap.
		if m := gapMarker.FindStringSubmatch(value); m != nil && gapMarker.ReplaceAllString(value, "") == env[name] {
			unset[name] = m[1]
		}
	}
	return env, unset, nil
}

// OptionalEnvFile is an env file that a service reads if it exists.
type OptionalEnvFile struct {
	Service string
	Name    string // the same in every checkout
	Missing bool
}

func (c *converter) optionalEnvFiles() (all []OptionalEnvFile) {
	for _, name := range sorted(c.project.Services) {
		for _, f := range c.project.Services[name].EnvFiles {
			if !f.Required {
				all = append(all, OptionalEnvFile{Service: name, Name: c.envFileName(f), Missing: isMissing(f)})
			}
		}
	}
	return all
}

func isMissing(f types.EnvFile) bool {
	_, err := os.Stat(f.Path)
	return os.IsNotExist(err)
}

// envFileName returns the path of an env file in the project, or the base name of another.
func (c *converter) envFileName(f types.EnvFile) string {
	if rel, err := filepath.Rel(c.project.WorkingDir, f.Path); err == nil && filepath.IsLocal(rel) {
		return filepath.ToSlash(rel)
	}
	return filepath.Base(f.Path)
}

// readProjectEnv reads .env, or the files that replace it.
func (v *variables) readProjectEnv(environ types.Mapping, paths []string) (types.Mapping, error) {
	var files []types.EnvFile
	for _, path := range paths {
		files = append(files, types.EnvFile{Path: path, Required: true})
	}

	env, unset, err := v.readEnvFiles(files, nil, environ.Resolve)
	for name, cause := range unset {
		if _, overridden := environ[name]; !overridden {
			v.gaps.inVariables[name] = cause
		}
	}
	return env, err
}

// resolveEnvironment completes the environments of the services from the project's and from their env_file entries.
func (v *variables) resolveEnvironment(p *types.Project) error {
	for _, name := range sorted(p.Services) {
		s := p.Services[name]
		env, err := v.serviceEnvironment(s, p.Environment)
		if err != nil {
			return err
		}
		s.Environment = env
		p.Services[name] = s
	}
	return nil
}

// serviceEnvironment returns the environment of a service, and records where its values come from.
func (v *variables) serviceEnvironment(s types.ServiceConfig, project types.Mapping) (types.MappingWithEquals, error) {
	own := maps.Clone(s.Environment).Resolve(project.Resolve)
	lookup := func(name string) (string, bool) {
		value, found := project[name]
		if !found && own[name] != nil {
			return *own[name], true
		}
		return value, found
	}
	all, unset, err := v.readEnvFiles(s.EnvFiles, own.ToMapping(), lookup)
	if err != nil {
		return nil, err
	}

	env := all.ToMappingWithEquals().OverrideBy(own)
	for name, value := range env {
		key, written := [2]string{s.Name, name}, s.Environment[name]
		if _, listed := own[name]; !listed {
			v.imported[key], v.fromFile[key] = true, true
			continue
		}

		passed := written == nil || *written == project[name]
		v.imported[key] = passed || v.isInsertedPassword(name, *written)
		if passed && project[name] != "" {
			v.inserted[name] = v.hide(name, project[name])
		}

		if value == nil {
			v.require("", name)
		}
		v.private[key] = value != nil && v.hasStored(name, *value, passed)

		delete(unset, name)
		if cause := v.gapIn(name, value, passed); cause != "" {
			unset[name] = cause
		}
	}
	v.gaps.inServices[s.Name] = unset
	return env, nil
}

// isInsertedPassword reports whether a password is from a variable of another name, as in POSTGRES_PASSWORD: ${PG}.
func (v *variables) isInsertedPassword(name, value string) bool {
	return !secretMarker.MatchString(value) && hasPassword(name, value) &&
		(v.expanded[value] || v.expanded[name+"="+value])
}

// gapIn returns the unset variable that an entry of the key environment depends on, or "".
func (v *variables) gapIn(name string, value *string, passed bool) string {
	switch {
	case value == nil:
		return name
	case passed && v.gaps.inVariables[name] != "":
		return v.gaps.inVariables[name]
	}
	return cmp.Or(v.gaps.inTexts[name+"="+*value], v.gaps.inTexts[*value])
}

func isPlaceholder(text string) bool { return text != "" && secretMarker.FindString(text) == text }

// noteVisible names the variables whose values the Compose files insert into the job.
func (c *converter) noteVisible(top *body) {
	if !c.in.Apply {
		return
	}

	stored, variables := map[string]bool{}, maps.Clone(c.secrets)
	if c.isRelease() {
		maps.Copy(variables, c.versioned)
	}
	for _, items := range variables {
		for _, value := range items {
			stored[value] = true
		}
	}

	var names []string
	job := string(top.Bytes())
	for _, name := range sorted(c.variables.inserted) {
		value := c.variables.inserted[name]
		isStored := stored[c.variables.reveal(value)] || c.variables.stored[name]
		hidden := isStored && !strings.Contains(job, value)
		if !isPlaceholder(value) && !hidden && name != "COMPOSE_PROJECT_NAME" {
			names = append(names, name)
		}
	}

	if len(names) > 0 {
		c.note("variables", "the values of "+strings.Join(names, ", ")+" are visible in the job, except for a "+
			"password in a URL; to hide one, pass it to its service with env_file or secrets")
	}
}
