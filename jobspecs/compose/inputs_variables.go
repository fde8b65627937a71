package compose

import (
	"cmp"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// source is where a variable gets its value.
type source struct {
	file   string // "" for the shell
	digest string // see state.Input
	kept   bool   // the cluster has the value, and the checkout lacks it
}

// variableUse is what the project does with a variable.
type variableUse struct {
	value      string   // with placeholders
	set, unset bool     // both are true if only some included projects have it
	differs    bool     // it has several values
	texts      []string // the values of the Compose files that it is inserted into
	passed     bool     // the key environment passes it on
	copied     bool     // a service gets its whole value as a secret

	inEnvironment int  // how many of texts are values of the key environment
	inImage       bool // one is the name of an image
}

func (u *variableUse) isInSetting() bool { return len(u.texts) > u.inEnvironment }

// isOfMachine reports whether a variable describes a checkout or its user, so that it is not kept.
func isOfMachine(name string) bool {
	return name == "PWD" || name == "HOME" || strings.HasPrefix(name, "COMPOSE_")
}

// useSettings records the variables that take the place of flags. The flags are kept, but an env file for development
// must not change them unasked.
func (c *converter) useSettings() {
	v := c.variables
	for name := range v.uses {
		if isOfMachine(name) {
			delete(v.uses, name)
		}
	}

	flags := map[string]bool{"COMPOSE_FILE": c.in.NamesFiles, "COMPOSE_PROFILES": len(c.in.Profiles) > 0}
	for name, hasFlag := range flags {
		value, found := c.project.Environment[name]
		if !hasFlag {
			v.uses[name] = &variableUse{value: value, set: found, passed: true}
		}
	}
}

// use records that the project needs a variable, and returns the value to use instead of the checkout's.
func (v *variables) use(name, value string, found bool) (string, bool) {
	if !v.apply || isOfMachine(name) {
		return value, found
	}

	u := v.useOf(name)
	kept, isKept := v.kept[inputKey{state.InputVariable, name}]
	switch {
	case found:
		marked := v.hide(name, value)
		u.differs = u.differs || (u.set && u.value != marked)
		u.value, u.set = marked, true
	case isKept && !kept.Ambiguous && !v.isRemoved(kept):
		value, found = v.hide(name, v.keptValue(kept)), true
		u.unset = true
		v.usedKept[inputKey{state.InputVariable, name}] = true
	default:
		u.unset = true
	}

	switch {
	case !found || kept.Override == nil || v.hide(name, value) != kept.Text:
		return value, found
	case api.HasReference(*kept.Override):
		return v.mark(name, *kept.Override), true
	}
	return *kept.Override, true
}

// isRemoved reports whether a commit has deleted the line of a variable that is not secret.
func (v *variables) isRemoved(kept api.Input) bool {
	return v.sharedFiles[kept.Source] && !kept.Local && len(kept.Items) == 0
}

func (v *variables) useOf(name string) *variableUse {
	if v.uses[name] == nil {
		v.uses[name] = &variableUse{}
	}
	return v.uses[name]
}

// using returns a lookup that records what it is asked, and fills the gaps of env.
func (v *variables) using(env func(string) (string, bool)) func(string) (string, bool) {
	return func(name string) (string, bool) {
		value, found := env(name)
		return v.use(name, value, found)
	}
}

// keptValue returns the value of a kept variable in the form that its file would give it.
func (v *variables) keptValue(kept api.Input) string {
	v.stored[kept.Name] = v.stored[kept.Name] || kept.Private
	withItems := func(replace func(name, reference string) string) string {
		return secretMarker.ReplaceAllStringFunc(kept.Text, func(marked string) string {
			name := secretMarker.FindStringSubmatch(marked)[1]
			return replace(name, kept.Items[name])
		})
	}

	// A password is found by its place, and is named after each variable that it passes through.
	plain := withItems(func(_, reference string) string { return reference })
	if !api.HasReference(replacePasswords(kept.Name, plain, func(string) string { return "" })) {
		return plain
	}

	return withItems(func(name, reference string) string {
		// The value was built from a password that has changed since, and must not take its name.
		if part, found := v.kept[inputKey{state.InputVariable, name}]; found && part.Items[name] != reference {
			name = kept.Name
		}
		return v.mark(name, reference)
	})
}

// keptFrom returns the kept variables that a file has set, and records that as their source.
func (v *variables) keptFrom(file string) map[string]string {
	values, name := map[string]string{}, v.nameOf(file)
	for key, kept := range v.kept {
		if key.kind == state.InputVariable && kept.Source == name && !kept.Ambiguous {
			values[kept.Name] = v.keptValue(kept)
		}
	}
	return values
}

// keptFromShell returns the value of a variable that an earlier apply had in its shell.
func (v *variables) keptFromShell(name string) (string, bool) {
	kept, found := v.kept[inputKey{state.InputVariable, name}]
	if !found || kept.Source != "" || kept.Ambiguous {
		return "", false
	}
	return v.keptValue(kept), true
}

// outranks reports whether a value that was kept from a shell takes precedence over that of a file. It does if the file
// is public, and so has a default: a secret always, and another value until that default is edited.
func (v *variables) outranks(name string, file source, value string) bool {
	kept := v.kept[inputKey{state.InputVariable, name}]
	isDefault := !file.kept && file.digest == "" && v.tracking(file.file) == Tracked
	return isDefault && (len(kept.Items) > 0 || kept.Digest == textDigest([]byte(value)))
}

// findPasswordTexts records the values that count as passwords because of their key, as in POSTGRES_PASSWORD: ${PG}.
func (c *converter) findPasswordTexts() {
	add := func(name string, value *string) {
		if value != nil && !secretMarker.MatchString(*value) && hasPassword(name, *value) {
			c.passwordTexts[*value], c.passwordTexts[name+"="+*value] = true, true
		}
	}

	for _, s := range c.project.AllServices() {
		for name, value := range s.Environment {
			add(name, value)
		}
		for name, value := range cmp.Or(s.Build, &types.BuildConfig{}).Args {
			add(name, value)
		}
		for name, value := range cmp.Or(s.Logging, &types.LoggingConfig{}).Options {
			add(name, &value)
		}
	}
}

// shows reports whether the job may show the result of an interpolation, apart from its placeholders.
func (c *converter) shows(text string) bool {
	if !c.passwordTexts[text] {
		return true
	}

	// Another key may have the same value, which has stayed in the job.
	for _, s := range c.project.Services {
		for _, value := range s.Environment {
			if value != nil && *value == text {
				return true
			}
		}
	}
	return false
}

// addVariable records a variable that the project uses, unless its value is kept.
func (c *converter) addVariable(name string, use *variableUse, job string) {
	v, key := c.variables, inputKey{state.InputVariable, name}
	from, kept := v.sources[name], v.kept[key]
	switch {
	case use.set && from.kept:
		v.usedKept[key] = true
		return
	case !use.set && kept.Ambiguous:
		c.refuse("variables", name+" is not set, and the included projects had different values",
			"restore their env files")
		return
	case !use.set && v.isRemoved(kept):
		v.addAbsent(state.InputVariable, name, false)
		v.given[key].Source, v.given[key].InSetting = kept.Source, use.isInSetting()
		return
	case !use.set:
		// The name of what an env file refers to may be a part of a password.
		if isSpelledOut := len(use.texts) > 0 || use.passed; isSpelledOut && !v.usedKept[key] {
			v.addAbsent(state.InputVariable, name, v.hasLocalEnv)
			v.given[key].InSetting = use.isInSetting()
		}
		return
	}

	in := c.maskedVariable(name, use, job)
	in.Digest, in.InSetting = from.digest, use.isInSetting()
	switch {
	case from.file != "":
		in.Source = v.nameOf(from.file)
		v.locate(in, from.file)
	case len(in.Items) > 0:
		in.Local, in.Digest = !v.unattended, "" // a file may have repeated the secret
	default: // TAG=2 is how everybody chooses a release, but another variable may be exported for development
		in.Local = !v.unattended && !use.inImage
	}
	v.given[key] = in
}

// maskedVariable returns the input for a variable. Those who may apply the project can read its Text, so that has only
// what the job shows.
func (c *converter) maskedVariable(name string, use *variableUse, job string) *api.Input {
	v := c.variables
	in := &api.Input{Text: use.value, Private: v.stored[name] || use.copied, Ambiguous: use.differs || use.unset}
	in.Kind, in.Name = state.InputVariable, name

	isVisible := slices.ContainsFunc(use.texts, c.shows) || (use.passed && !use.copied)
	if v.stored[name] && !strings.Contains(job, use.value) {
		isVisible = false
	}
	if isInPassword := !isVisible && len(use.texts) > 0; isInPassword && !secretMarker.MatchString(use.value) {
		in.Private = true
	}

	in.Items = map[string]string{}
	if !isVisible && use.value != "" && !isPlaceholder(use.value) {
		in.Text, in.Items[identifier(name)] = placeholder(identifier(name)), v.reveal(use.value)
	} else {
		for _, m := range secretMarker.FindAllStringSubmatch(in.Text, -1) {
			in.Items[m[1]] = v.reveal(m[0])
		}
	}
	return in
}
