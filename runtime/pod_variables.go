package runtime

import (
	"slices"
	"strconv"
	"strings"

	"github.com/drover-io/drover/jobspecs/templates"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/varref"
)

// readsPodVariable reports whether a template belongs to a secret block whose changes never reach a running pod.
func (r *renderer) readsPodVariable(i int) bool {
	tpl := &r.task.Templates[i]
	reads := func(v state.PodVariable) bool { return strings.Contains(tpl.EmbeddedTmpl, strconv.Quote(v.Path)) }

	return slices.ContainsFunc(r.rec.Job.PodVariables[r.rec.Alloc.TaskGroup], reads) &&
		(tpl.Directory || r.secretUse(i) != nil)
}

// keepsPodValues reports whether a task restarts with a template's existing file. The servers may no longer have the
// values of a long-running pod.
func (r *renderer) keepsPodValues(i int) bool {
	return !state.RunsToEnd(r.rec.Job.Type) && r.rec.Tasks[r.task.Name].State.StartedAt != 0 && r.readsPodVariable(i)
}

// missingPodItems returns the required items that a container of a pod refers to, and that the environment file of
// their secret block lacks. use may be nil.
func (r *renderer) missingPodItems(use *secretUse, text []byte, file string) (missing []varref.Item) {
	if use == nil || r.rec.group().Pod == nil {
		return nil
	}
	env, _ := readEnv(text, file) // a damaged file has no values
	if env[state.SecretPrefix+use.label] == templates.SecretOptional {
		return nil
	}

	path := strings.Split(use.template, `"`)[1] // see secretBlockEnv
	unescaped := strings.ReplaceAll(stringsOf([]any{r.task.Env, r.task.Config, r.task.VolumeMounts}), "$${", "\x00")
	for _, name := range use.referencesIn(unescaped) {
		if !hasItem(env, name) {
			missing = append(missing, varref.Item{Path: path, Name: strings.TrimPrefix(name, use.prefix())})
		}
	}
	return missing
}

// hasItem reports whether the environment files have "secret.LABEL.ITEM", as text or as binary data.
func hasItem(env map[string]string, name string) bool {
	_, text := env[name]
	_, binary := env[name+varref.BinarySuffix]
	return text || binary
}

// staysUnset reports whether a value in the env block of a pod consists of an optional item that does not exist.
func (in envInput) staysUnset(value string) bool {
	if in.group == nil || in.group.Pod == nil {
		return false
	}
	m := expression.FindStringSubmatch(value)
	if m == nil || value != "${"+m[1]+"}" {
		return false
	}

	item, isSecret := strings.CutPrefix(m[1], state.SecretPrefix)
	label, _, _ := strings.Cut(item, ".")
	return isSecret && in.rendered[state.SecretPrefix+label] == templates.SecretOptional && !hasItem(in.rendered, m[1])
}
