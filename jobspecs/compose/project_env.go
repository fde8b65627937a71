package compose

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/drover-io/drover/jobspecs/sops"
	"github.com/drover-io/drover/state"
)

// environment returns the values for interpolation. The process environment takes precedence over .env or the given env
// files.
func (in Input) environment(v *variables) (types.Mapping, error) {
	v.decrypt, v.unattended = in.Decrypt, in.SetCommand != ""
	v.environ = types.NewMapping(in.Environ)
	if in.NoLocal && !v.unattended {
		maps.DeleteFunc(v.environ, hasPassword)
	}

	env := v.environ.Clone()
	fromFiles, err := in.readProjectEnv(v, env)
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
	fromShell := v.withKeptShell(fromFiles)
	all := fromShell.Clone().Merge(fromFiles)
	for _, name := range sorted(all) {
		if _, isOfShell := fromShell[name]; isOfShell || hasPassword(name, all[name]) {
			env[name] = v.hide(name, all[name])
		}
	}
	if fromFiles, err = in.readProjectEnv(v, env); err != nil {
		return nil, err
	}

	v.addShellSources(fromShell, fromFiles)
	return env.Merge(fromFiles), nil
}

// withKeptShell returns the process environment with the kept values that take precedence over those of the files.
func (v *variables) withKeptShell(fromFiles types.Mapping) types.Mapping {
	env := v.environ.Clone()
	for name, value := range fromFiles {
		if _, isSet := env[name]; isSet || !v.outranks(name, v.sources[name], value) {
			continue
		}
		if kept, found := v.keptFromShell(name); found {
			env[name] = kept
		}
	}
	return env
}

// addShellSources records the sources of the result of withKeptShell, and the defaults that its values replace.
func (v *variables) addShellSources(fromShell, fromFiles types.Mapping) {
	for name := range fromShell {
		_, isGiven := v.environ[name]
		file, replaces := v.sources[name]

		own := source{kept: !isGiven}
		if replaces && !file.kept && v.tracking(file.file) == Tracked {
			own.digest = textDigest([]byte(fromFiles[name]))
		}
		v.sources[name] = own
	}
}

// envFiles returns the files with the values for interpolation. .env is optional, and is listed if it has set some.
func (in Input) envFiles() []string {
	if len(in.EnvFiles) > 0 {
		return in.EnvFiles
	}

	defaultFile := filepath.Join(in.Dir, ".env")
	if info, err := os.Stat(defaultFile); err == nil && info.Mode().IsRegular() {
		return []string{defaultFile}
	}
	return nil
}

// readProjectEnv reads .env, or the files that replace it, and records the source of each value. The kept values of a
// file that the checkout lacks have its precedence.
func (in Input) readProjectEnv(v *variables, environ types.Mapping) (types.Mapping, error) {
	lookup := func(name string) (string, bool) {
		value, found := environ[name]
		if _, isOfShell := v.environ[name]; isOfShell {
			return v.use(name, value, true)
		} else if found {
			return value, true
		}
		return v.keptFromShell(name)
	}

	env := types.Mapping{}
	for _, file := range in.envFiles() {
		isKept := v.lacks(file) && (in.NoLocal || slices.Contains(in.KeptEnvFiles, file))
		if isKept {
			v.addKeptEnv(env, file)
			continue
		}
		if err := v.addProjectEnv(env, file, lookup); err != nil {
			return nil, err
		}
	}
	return env, nil
}

func (v *variables) addKeptEnv(env types.Mapping, file string) {
	for name, value := range v.keptFrom(file) {
		env[name], v.sources[name] = value, source{file: file, kept: true}
	}
}

// addProjectEnv adds the values of one file to env.
func (v *variables) addProjectEnv(env types.Mapping, file string, lookup func(string) (string, bool)) error {
	text, err := readEnvFile(file)
	if err != nil {
		return err
	}
	v.hasLocalEnv = v.hasLocalEnv || v.tracking(file) != Tracked
	v.sharedFiles[v.nameOf(file)] = v.tracking(file) == Tracked || v.tracking(file) == Modified

	from := source{file: file}
	if len(sops.EnvCiphertexts(text)) > 0 {
		from.digest = textDigest(text)
	}
	isUnchanged := v.isUnchanged(state.InputEnvFile, Source{Name: file, Text: text}) // services may read it too
	for key, kept := range v.kept {
		isOwn := key.kind == state.InputVariable && kept.Source == v.nameOf(file)
		isUnchanged = isUnchanged || (isOwn && from.digest != "" && kept.Digest == from.digest)
	}

	own, isDecrypted, err := v.readEnvValues(Source{Name: file, Text: text}, "", env, lookup, isUnchanged)
	if err != nil {
		return err
	}
	for name, value := range own {
		env[name], v.sources[name] = value, from
	}

	// Without the key, the values that the project has used are known to the cluster.
	if isUnchanged && !isDecrypted {
		v.addKeptEnv(env, file)
	}
	return nil
}

func readEnvFile(name string) ([]byte, error) {
	text, err := os.ReadFile(name)
	if os.IsNotExist(err) {
		return nil, fmt.Errorf("env file %s not found: %w", name, err)
	}
	return text, err
}
