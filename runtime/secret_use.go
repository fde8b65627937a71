package runtime

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/drover-io/drover/jobspecs/templates"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/varref"
)

// A job stores a secret block as templates: secrets/LABEL.json and secrets/.LABEL.env have all items of the variable,
// and secrets/.LABEL.files has those for a directory. Which items a task uses follows from the rest of its definition.

var (
	secretBlockFile = regexp.MustCompile(`^secrets/(?:\.(.+)\.env|(.+)\.json)$`)
	// secretBlockEnv matches the start of the two forms of the template of .LABEL.env. It is the whole template if the
	// block sets no environment variables.
	secretBlockEnv = regexp.MustCompile(
		`^(\{\{ range \$item, \$value := nomadVar "[^"]*" }}secret\..*\n\{\{ end }}|` +
			`\{\{ droverSecretEnv "[^"]*" \w+ "[^"]*"( }})?)`)
)

// secretUse describes how a task uses a secret block.
type secretUse struct {
	label    string
	template string   // of .LABEL.env
	items    []string // referred to outside config.auth, as "secret.LABEL.ITEM"
	selects  bool     // it has such items, environment variables or a directory
	auth     bool     // config.auth refers to it
	file     bool     // the task mentions LABEL.json
}

// secretUseOf returns the use of the secret block that has a file, or nil if the file belongs to none.
func secretUseOf(g *state.TaskGroup, t *state.Task, file string) *secretUse {
	m := secretBlockFile.FindStringSubmatch(file)
	if m == nil {
		return nil
	}

	use := &secretUse{label: m[1] + m[2]}
	rest := *t
	rest.Config, rest.Templates = maps.Clone(t.Config), nil
	delete(rest.Config, "auth")
	for _, tpl := range t.Templates {
		switch tpl.DestPath {
		case "secrets/" + use.label + ".json":
		case "secrets/." + use.label + ".env":
			use.template = tpl.EmbeddedTmpl
		case "secrets/." + use.label + ".files":
			use.selects = true
		default:
			tpl.DestPath = ""
			rest.Templates = append(rest.Templates, tpl)
		}
	}
	start := secretBlockEnv.FindString(use.template)
	if start == "" {
		return nil
	}

	definition := stringsOf([]any{rest, g.Services, g.Networks})
	use.items = use.referencesIn(definition)
	use.selects = use.selects || len(use.items) > 0 || start != use.template
	use.auth = len(use.referencesIn(stringsOf(t.Config["auth"]))) > 0
	use.file = strings.Contains(definition, use.label+".json")
	return use
}

// stringsOf returns a text that contains the expressions in a part of a job.
func stringsOf(v any) string {
	data, _ := json.Marshal(v) // a job is plain data

	var all []string
	for decoder := json.NewDecoder(bytes.NewReader(data)); ; {
		token, err := decoder.Token()
		if err != nil {
			return strings.Join(all, "\x00")
		}
		if text, ok := token.(string); ok {
			all = append(all, text)
		}
	}
}

func (u *secretUse) prefix() string { return state.SecretPrefix + u.label + "." }

func (u *secretUse) referencesIn(text string) (names []string) {
	for _, m := range expression.FindAllStringSubmatch(text, -1) {
		name := strings.TrimPrefix(strings.TrimSuffix(m[1]+"."+m[2], "."), "env.")
		if strings.HasPrefix(name, u.prefix()) {
			names = append(names, name)
		}
	}
	return names
}

// usedIn returns the part of the block's environment file that reaches the task.
func (u *secretUse) usedIn(text []byte, file string) map[string]string {
	env, _ := readEnv(text, file) // a damaged file has no values
	maps.DeleteFunc(env, func(name, _ string) bool {
		return strings.HasPrefix(name, u.prefix()) &&
			!slices.Contains(u.items, strings.TrimSuffix(name, varref.BinarySuffix))
	})
	return env
}

func (r *renderer) secretUse(i int) *secretUse {
	return secretUseOf(r.rec.group(), r.task, r.task.Templates[i].DestPath)
}

// onlyForPulls reports whether a template belongs to a secret block that is used only in auth blocks: by this task or,
// if this task does not refer to it, by the others that have the same block.
func (r *renderer) onlyForPulls(i int) (only bool) {
	own, g := r.secretUse(i), r.rec.group()
	if own == nil || own.selects || own.file {
		return false
	}
	if own.auth {
		return true
	}

	for k := range g.Tasks {
		switch use := secretUseOf(g, &g.Tasks[k], r.task.Templates[i].DestPath); {
		case use == nil || use.template != own.template:
		case use.selects || use.file:
			return false
		case use.auth:
			only = true
		}
	}
	return only
}

// affectsTask reports whether new contents of a template change a value that the task uses. The JSON file of a secret
// block counts if the task mentions it, or has no other use for the block.
func (r *renderer) affectsTask(i int, text []byte) bool {
	use := r.secretUse(i)
	switch {
	case use == nil:
		return true
	case r.onlyForPulls(i):
		return false
	case !r.task.Templates[i].Envvars:
		return use.file || !use.selects
	}

	old, err := r.files[i].read()
	return err != nil || !maps.Equal(use.usedIn(old, r.files[i].Path), use.usedIn(text, r.files[i].Path))
}

// checkEnv returns an error if new contents of an environment file lack a value that the task needs and now has.
func (r *renderer) checkEnv(i int, text []byte) error {
	use, file := r.secretUse(i), r.files[i].Path
	if err := requireItems(r.missingPodItems(use, text, file), func(varref.Item) bool { return true }); err != nil {
		return err
	}

	missing := use.missingItems(text, file)
	old, err := r.files[i].read() // fails after a reboot, which deletes the secrets
	if r.rec.Tasks[r.task.Name].State.StartedAt == 0 || err != nil {
		return requireItems(missing, r.t.variables.awaits)
	}

	accepted := use.missingItems(old, file)
	removed := func(item varref.Item) bool { return !slices.Contains(accepted, item) }
	if err := requireItems(missing, removed); err != nil {
		return err
	}

	if _, err = r.buildSpec(map[int][]byte{i: text}); err != nil {
		if _, before := r.specWith(nil); before != nil {
			return nil // another file is at fault
		}
	}
	return err
}

// requireItems returns an error if one of the missing items is required.
func requireItems(missing []varref.Item, required func(varref.Item) bool) error {
	for _, item := range missing {
		if required(item) {
			return fmt.Errorf("item %q of variable %s %w; add it with `drover var set`", item.Name, item.Path,
				templates.ErrMissing)
		}
	}
	return nil
}

// awaits reports whether the server that returned a variable has told the task to wait for a missing item.
func (v *variableReader) awaits(item varref.Item) bool {
	q := variableQuery{path: item.Path}
	return slices.ContainsFunc(slices.Concat(v.results[q], v.listed(q)), func(found templates.Variable) bool {
		return slices.Contains(found.Awaited, item.Name)
	})
}

// missingItems names the items in the block's env that its environment file lacks. u may be nil.
func (u *secretUse) missingItems(text []byte, file string) (missing []varref.Item) {
	if u == nil {
		return nil
	}

	env, _ := readEnv(text, file) // a damaged file has no values
	for _, item := range varref.EnvItems(u.template) {
		if _, ok := env[u.prefix()+item.Name]; !ok {
			missing = append(missing, item)
		}
	}
	return missing
}

// withhold keeps the rendering of a secret that only pulls use in memory, and returns what the task sees instead. That
// resolves the auth block to empty strings, which suffice for a cached image until a restarted agent reaches a server.
func (r *renderer) withhold(i int, text []byte) templates.Rendered {
	if !r.task.Templates[i].Envvars {
		return templates.Rendered{Text: []byte("{}"), Digest: "withheld"}
	}

	r.a.mu.Lock()
	defer r.a.mu.Unlock()
	texts := map[int][]byte{}
	maps.Copy(texts, r.a.withheld[r.task.Name])
	texts[i] = text
	r.a.withheld[r.task.Name] = texts

	empty := fmt.Appendf(nil, "%s%s=%q\n", state.SecretPrefix, r.secretUse(i).label, templates.SecretOptional)
	return templates.Rendered{Text: empty, Digest: "withheld"}
}

// withheldTexts returns the withheld environment files of a task, by template. The map must not be modified.
func (a *alloc) withheldTexts(task string) map[int][]byte {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.withheld[task]
}
