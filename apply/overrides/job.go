package overrides

import (
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apply/inputs"
	"github.com/drover-io/drover/state"
)

// The labels of secret blocks.
const (
	passwords = "env"      // what a Compose file inserts
	envFile   = "env_file" // of `drover deploy` or of a Compose service
	assigned  = "env_set"  // the variables that are set apart from those
)

// filler is the item of an env file that has lost all others, because a variable needs one. Nodes pass no name with
// this prefix to a container.
const filler = state.SecretPrefix + "none"

var (
	// storedPath matches the path of a variable that `drover deploy` or `drover apply` fills, in a template.
	storedPath = regexp.MustCompile(`"((?:compose/|nomad/jobs/[^"]+/env-file/(?:v|new)-)[^"]+)"`)
	reference  = regexp.MustCompile(`\$\{secret\.(env|env_file)\.([^{}]+)}`)
)

// Job is a job whose values are being changed.
type Job struct {
	spec    *state.Job
	tasks   []*task
	changes map[place]change
	read    inputs.Reader
	unbound map[string]map[string]string // Project.Values, which are changed in place
}

// place is an item of a task's secret block, or without Block a variable of its container.
type place struct{ Task, Block, Name string }

// change is a row of the table. A value is nil if there is none.
type change struct {
	place
	Own, Value *string // the submitted value, and its replacement

	InEnv bool `json:",omitempty"` // Own was in the env block
	// Dropped is set if the project's kept variable was dropped too, which changes Own without an edit.
	Dropped bool `json:",omitempty"`
}

type task struct {
	*state.Task
	group     *state.TaskGroup
	id        string // GROUP/TASK
	blocks    map[string]*block
	passesAll bool // it gets every item of its env file; otherwise, its env block refers to each
}

type block struct {
	path          string // "" if the task has no such block
	items, stored map[string]string
}

// Open reads the values of a job, and the changes that its record names. Later calls edit spec.
func Open(spec *state.Job, record state.Release, read inputs.Reader) (*Job, error) {
	j := &Job{spec: spec, changes: map[place]change{}, read: read}
	for g := range spec.TaskGroups {
		group := &spec.TaskGroups[g]
		for i := range group.Tasks {
			t := &task{Task: &group.Tasks[i], group: group, id: group.Name + "/" + group.Tasks[i].Name}
			if err := t.readBlocks(read, record.Origin); err != nil {
				return nil, err
			}
			j.tasks = append(j.tasks, t)
		}
	}
	if record.Overrides == "" {
		return j, nil
	}

	rows, err := read(record.Overrides)
	for _, row := range rows {
		var c change
		if json.Unmarshal([]byte(row), &c) == nil { // unless a user has replaced it
			j.changes[c.place] = c
		}
	}
	return j, err
}

func (t *task) readBlocks(read inputs.Reader, origin state.ReleaseOrigin) (err error) {
	t.blocks = map[string]*block{}
	for _, label := range []string{passwords, envFile, assigned} {
		b, text := &block{}, ""
		if i := slices.IndexFunc(t.Templates, belongsTo(label, ".env")); i >= 0 {
			text = t.Templates[i].EmbeddedTmpl
		}

		// The author of a converted job file fills its variables, and may do so again.
		m := storedPath.FindStringSubmatch(text)
		if m != nil && (origin == state.FromCompose || !strings.HasPrefix(m[1], "compose/")) {
			b.path = m[1]
			if b.stored, err = read(b.path); err != nil {
				return err
			}
		}

		b.items = maps.Collect(maps.All(b.stored))
		t.blocks[label] = b
		if label == envFile && b.stored != nil {
			t.passesAll = strings.Contains(text, fmt.Sprintf(`droverSecretEnvAll %q false ""`, b.path))
		}
	}

	// The job was edited since, and the block would hide the edit.
	maps.DeleteFunc(t.blocks[assigned].items, func(name, _ string) bool { return lookup(t.Env, name) != nil })
	return nil
}

// belongsTo returns a function that reports whether a template is a file of a secret block, with the given suffix.
func belongsTo(label, suffix string) func(state.Template) bool {
	return func(t state.Template) bool {
		isOfBlock := t.DestPath == "secrets/"+label+".json" || strings.HasPrefix(t.DestPath, "secrets/."+label+".")
		return isOfBlock && strings.HasSuffix(t.DestPath, suffix)
	}
}

// value returns what a container gets for a name, apart from the block assigned. item looks up the other blocks.
func (t *task) value(name string, item func(place) *string) *string {
	if text, set := t.Env[name]; set {
		return new(reference.ReplaceAllStringFunc(text, func(ref string) string {
			m := reference.FindStringSubmatch(ref)
			if value := item(place{t.id, m[1], m[2]}); value != nil {
				return *value
			}
			return ref
		}))
	}

	if t.passesAll {
		return item(place{t.id, envFile, name})
	}
	return nil
}

func (t *task) item(p place) *string { return lookup(t.blocks[p.Block].items, p.Name) }

// current returns what a container gets for a name.
func (t *task) current(name string) *string {
	if value := lookup(t.blocks[assigned].items, name); value != nil {
		return value
	}
	return t.value(name, t.item)
}

// own returns what a container would get for a name if no item were changed.
func (j *Job) own(t *task, name string) *string {
	return t.value(name, func(p place) *string {
		if c, isChanged := j.changes[p]; isChanged {
			return c.Own
		}
		return t.item(p)
	})
}

// fileItem returns the name under which the env file would have the value of a variable.
func (t *task) fileItem(name string) string {
	if m := reference.FindStringSubmatch(t.Env[name]); m != nil && m[0] == t.Env[name] && m[1] == envFile {
		return m[2]
	}
	return name
}

// isStored reports whether the whole value of a container's variable is from its env file or was assigned.
func (t *task) isStored(name string) bool {
	item := t.fileItem(name)
	text, inEnv := t.Env[name]
	isPassed := text == "${"+state.SecretPrefix+envFile+"."+item+"}" || (t.passesAll && !inEnv)
	inFile := isPassed && lookup(t.blocks[envFile].items, item) != nil
	return inFile || lookup(t.blocks[assigned].items, name) != nil
}

// put writes a value to a place, or removes it.
func (t *task) put(p place, value *string) {
	if p.Block == "" {
		delete(t.Env, p.Name)
		p.Block = assigned
	}

	items := t.blocks[p.Block].items
	if value == nil {
		delete(items, p.Name)
	} else {
		items[p.Name] = *value
	}
}

// Names lists the variables that are from env files or were assigned.
func (j *Job) Names() []api.EnvFileValue {
	tasks := map[string][]string{}
	for _, t := range j.tasks {
		names := maps.Clone(t.blocks[envFile].items)
		maps.Copy(names, t.blocks[assigned].items)
		maps.Copy(names, t.Env)
		for name := range names {
			if t.isStored(name) && name != filler {
				tasks[name] = append(tasks[name], t.id)
			}
		}
	}

	all := []api.EnvFileValue{}
	for _, name := range slices.Sorted(maps.Keys(tasks)) {
		all = append(all, api.EnvFileValue{Name: name, Tasks: tasks[name]})
	}
	return all
}

// EnvFile returns a copy of the items in the env file of the task GROUP/TASK, and whether the task gets them all.
func (j *Job) EnvFile(id string) (items map[string]string, passesAll bool) {
	if i := slices.IndexFunc(j.tasks, func(t *task) bool { return t.id == id }); i >= 0 {
		return maps.Clone(j.tasks[i].blocks[envFile].items), j.tasks[i].passesAll
	}
	return map[string]string{}, false
}

// Save gives the job and its source, which may be nil, variables with the changed values.
func (j *Job) Save(store *inputs.Store, source *state.Submission) error {
	for _, t := range j.tasks {
		for _, label := range []string{passwords, envFile} {
			b := t.blocks[label]
			switch {
			case maps.Equal(b.items, b.stored):
			case j.unbound[b.path] != nil:
				j.unbound[b.path] = b.items
			default:
				if err := t.saveBlock(label, store, source); err != nil {
					return err
				}
			}
		}
		if err := t.saveAssigned(store); err != nil {
			return err
		}
	}
	return nil
}

func (t *task) saveBlock(label string, store *inputs.Store, source *state.Submission) error {
	b := t.blocks[label]
	delete(b.items, filler)
	if len(b.items) == 0 {
		b.items[filler] = ""
	}
	path, err := store.Path("task "+t.id, b.items)
	if err != nil {
		return err
	}

	replace := strings.NewReplacer(`"`+b.path+`"`, `"`+path+`"`).Replace
	for i, template := range t.Templates {
		if belongsTo(label, "")(template) {
			t.Templates[i].EmbeddedTmpl = replace(template.EmbeddedTmpl)
		}
	}
	if source != nil {
		source.Source = replace(source.Source)
	}
	return nil
}

// saveAssigned writes the template of the block assigned. It is the last one, so its variables take precedence. The
// job's source lacks it, and keeps the values of its author.
func (t *task) saveAssigned(store *inputs.Store) error {
	b := t.blocks[assigned]
	if maps.Equal(b.items, b.stored) {
		return nil
	}
	t.Templates = slices.DeleteFunc(t.Templates, belongsTo(assigned, ""))
	if len(b.items) == 0 {
		return nil
	}

	path, err := store.Path("task "+t.id, b.items)
	text := fmt.Sprintf("{{ droverSecretEnv %q false %q", path, assigned)
	for _, name := range slices.Sorted(maps.Keys(b.items)) {
		text += fmt.Sprintf(" %q %[1]q", name)
	}

	t.Templates = append(t.Templates, state.Template{
		DestPath: "secrets/." + assigned + ".env", EmbeddedTmpl: text + " }}", Envvars: true, Perms: "0400",
		ChangeMode: "restart", ChangeSignal: "SIGHUP", Splay: 5 * time.Second, LeftDelim: "{{", RightDelim: "}}",
	})
	return err
}

// Assigns reports whether one of the tasks, given as GROUP/TASK, gets a variable from the block that Save adds.
func Assigns(spec *state.Job, tasks []string, name string) bool {
	assigns := func(t state.Template) bool {
		return belongsTo(assigned, "")(t) && strings.Contains(t.EmbeddedTmpl, fmt.Sprintf(" %q %[1]q", name))
	}
	for _, g := range spec.TaskGroups {
		for _, t := range g.Tasks {
			if slices.Contains(tasks, g.Name+"/"+t.Name) && slices.ContainsFunc(t.Templates, assigns) {
				return true
			}
		}
	}
	return false
}

// Record stores the table of changes, and names it in a release.
func (j *Job) Record(release *state.Release, store *inputs.Store) (err error) {
	rows := map[string]string{}
	for p, c := range j.changes {
		row, _ := json.Marshal(c) // strings can be encoded
		rows[fmt.Sprintf("%q", p)] = string(row)
	}

	release.Overrides = ""
	if len(rows) > 0 {
		release.Overrides, err = store.Path("`drover job env`", rows)
	}
	return err
}

func lookup(values map[string]string, name string) *string {
	if value, found := values[name]; found {
		return &value
	}
	return nil
}

func equal(a, b *string) bool { return a == b || (a != nil && b != nil && *a == *b) }
