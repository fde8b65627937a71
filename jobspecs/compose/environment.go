package compose

import (
	"fmt"
	"maps"
	"strings"

	"github.com/compose-spec/compose-go/v2/dotenv"
	"github.com/compose-spec/compose-go/v2/types"

	"github.com/drover-io/drover/jobspecs/sops"
	"github.com/drover-io/drover/state"
)

// readEnvValues returns the values that an env file sets. References are resolved by lookup, and then in earlier.
// isKept is set if the cluster has the values of an encrypted file, so that it needs no key.
func (v *variables) readEnvValues(file Source, format string, earlier types.Mapping, lookup dotenv.LookupFn,
	isKept bool,
) (own types.Mapping, isDecrypted bool, err error) {
	own, err = v.readEncryptedEnv(file, format, earlier, lookup)
	lacksKey := sops.LacksKey(err) || v.undecrypted[file.Name] != nil
	switch {
	case isKept && lacksKey:
		delete(v.undecrypted, file.Name)
		if err != nil && !isDotenv(file.Text) {
			return nil, false, nil
		}
	case err != nil, own != nil:
		return own, true, err
	}

	if v.unattended {
		v.require(file.Name, file.unsetReferences(format, earlier, lookup)...)
	}
	own = types.Mapping{}
	return own, false, file.readEnv(format, own, withEarlier(lookup, own, earlier))
}

// withEarlier returns a lookup that ends with the values of earlier files, unless the file's own have replaced them.
func withEarlier(lookup dotenv.LookupFn, own, earlier types.Mapping) dotenv.LookupFn {
	return func(name string) (string, bool) {
		_, replaced := own[name]
		if value, found := lookup(name); found || replaced {
			return value, found
		}
		return earlier.Resolve(name)
	}
}

// readServiceEnv returns the values of one entry of env_file, or the kept ones if the checkout lacks them.
func (v *variables) readServiceEnv(f types.EnvFile, earlier types.Mapping, lookup dotenv.LookupFn) (
	types.Mapping, error,
) {
	if v.lacks(f.Path) {
		if kept, found := v.keptFile(state.InputEnvFile, f.Path); found {
			return kept.Items, nil
		}
		if !f.Required {
			v.addAbsent(state.InputEnvFile, v.nameOf(f.Path), false)
			return nil, nil
		}
	}

	text, err := readEnvFile(f.Path)
	if err != nil {
		return nil, err
	} else if v.lacks(f.Path) {
		return nil, fmt.Errorf("the cluster has no copy of the env file %s; omit --no-local to apply yours", f.Path)
	}

	file := Source{Name: f.Path, Text: text}
	isKept := v.isUnchanged(state.InputEnvFile, file)
	lookup = v.withKept(lookup, file, f.Format, earlier)
	own, isDecrypted, err := v.readEnvValues(file, f.Format, earlier, lookup, isKept)
	switch {
	case err != nil:
		return nil, err
	case isKept && !isDecrypted:
		kept, _ := v.keptFile(state.InputEnvFile, f.Path)
		return kept.Items, nil
	case !isDecrypted:
		text = nil
	}

	v.addFile(state.InputEnvFile, f.Path, text, own)
	return own, nil
}

// withKept returns a lookup that ends with the kept variables, except for the names that env files set themselves.
func (v *variables) withKept(
	lookup dotenv.LookupFn, file Source, format string, earlier types.Mapping,
) dotenv.LookupFn {
	own := types.Mapping{}
	_ = file.readEnv(format, own, func(string) (string, bool) { return "x", true }) // the caller's reading reports it

	return func(name string) (string, bool) {
		if value, found := lookup(name); found {
			return value, true
		}

		_, isEarlier := earlier[name]
		if _, isOwn := own[name]; isOwn || isEarlier {
			return v.keptFromShell(name)
		}
		return v.use(name, "", false)
	}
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
	passable := v.passedVariables(s, project)
	own := maps.Clone(s.Environment).Resolve(passable.Resolve)

	lookup := func(name string) (string, bool) {
		if value, found := project[name]; found {
			return v.use(name, value, true)
		} else if own[name] != nil {
			return *own[name], true
		}
		return "", false
	}
	all := own.ToMapping()
	for _, f := range s.EnvFiles {
		values, err := v.readServiceEnv(f, all, lookup)
		if err != nil {
			return nil, err
		}
		maps.Copy(all, values)
	}

	env := all.ToMappingWithEquals().OverrideBy(own)
	for name, value := range env {
		key, written := [2]string{s.Name, name}, s.Environment[name]
		if _, listed := own[name]; !listed {
			v.imported[key], v.fromFile[key] = true, true
			continue
		}

		passed := written == nil || *written == passable[name]
		v.imported[key] = passed || v.isInsertedPassword(name, *written)
		if passed && passable[name] != "" {
			v.inserted[name] = v.hide(name, passable[name])
		}

		if value == nil {
			v.require("", name)
		}
		v.private[key] = value != nil && v.hasStored(name, *value, passed)
	}
	return env, nil
}

// passedVariables returns the project's variables that the key environment of a service passes on under their names.
func (v *variables) passedVariables(s types.ServiceConfig, project types.Mapping) types.Mapping {
	passed := types.Mapping{}
	for name, written := range s.Environment {
		// The library has replaced a bare name with its value, if the checkout has one.
		value, found := project[name]
		isKept := !found && v.usedKept[inputKey{state.InputVariable, name}]
		if written != nil && !isKept && (!found || *written != value) {
			continue
		}

		used, found := v.use(name, value, found)
		if written != nil && !isKept {
			used = value
		}
		if written == nil || *written == used {
			v.useOf(name).passed = true
		}
		if found {
			passed[name] = used
		}
	}
	return passed
}

// isInsertedPassword reports whether a password is from a variable of another name, as in POSTGRES_PASSWORD: ${PG}.
func (v *variables) isInsertedPassword(name, value string) bool {
	return !secretMarker.MatchString(value) && hasPassword(name, value) &&
		(v.expanded[value] || v.expanded[name+"="+value])
}

func isPlaceholder(text string) bool { return text != "" && secretMarker.FindString(text) == text }

// noteVisible names the variables whose values the Compose files insert into the job.
func (c *converter) noteVisible(top *body) {
	if !c.in.Apply {
		return
	}

	stored := map[string]bool{}
	for _, items := range c.values {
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
