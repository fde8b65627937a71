package inputs

import (
	"errors"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/deploy"
	"github.com/drover-io/drover/jobspecs/templates"
	"github.com/drover-io/drover/state"
)

// Store chooses the variables for the values of a job's next version. They never change, so equal items share one, and
// other items make another version.
type Store struct {
	// New has the items of the variables to create, by path.
	New map[string]map[string]string

	stored  *state.Job // nil for a new job
	paths   []string   // that a stored version or its record names
	read    Reader
	newPath func() string
}

// NewStore returns the store for a job. newPath returns a random path, because a hash would let readers test guesses.
func NewStore(snap *state.Snapshot, namespace, id string, read Reader, newPath func() string) *Store {
	s := &Store{New: map[string]map[string]string{}, read: read, newPath: newPath}
	if j := snap.Job(namespace, id); j != nil && !j.Purge {
		s.stored = j
	}

	for _, version := range snap.JobVersions(namespace, id) {
		paths := snap.Release(version).ValuePaths()
		for _, t := range tasksOf(version) {
			for _, template := range t.Templates {
				paths = append(paths, deploy.EnvFilesIn(template.EmbeddedTmpl)...)
			}
		}

		for _, p := range paths {
			if strings.HasPrefix(p, deploy.EnvFilePrefix(id)) && !slices.Contains(s.paths, p) {
				s.paths = append(s.paths, p)
			}
		}
	}
	return s
}

// Path returns the path of a variable with the given items. subject names them in an error.
func (s *Store) Path(subject string, items map[string]string) (string, error) {
	size := 0
	for name, value := range items {
		size += len(name) + len(value)
	}
	if size > state.MaxVariableBytes {
		return "", api.NewError(api.CodeTooLarge, "put large values in files", "the values of %s exceed %d KiB",
			subject, state.MaxVariableBytes>>10)
	}

	for _, p := range s.paths {
		if stored, err := s.Read(p); err != nil {
			return "", err
		} else if maps.Equal(stored, items) {
			return p, nil
		}
	}

	p := s.newPath()
	s.New[p], s.paths = items, append(s.paths, p)
	return p, nil
}

// Read returns the items of a stored or new variable, or nil if there is none.
func (s *Store) Read(path string) (map[string]string, error) {
	if items, isNew := s.New[path]; isNew {
		return items, nil
	}

	items, err := s.read(path)
	if errors.Is(err, api.ErrNotFound) {
		return nil, nil
	}
	return items, err
}

// Bind replaces the placeholders for paths in a job and in its source, which may be nil. It describes the result.
func (s *Store) Bind(j *state.Job, source *state.Submission, values map[string]map[string]string) (
	plan []api.PlannedSecret, err error,
) {
	for _, placeholder := range slices.Sorted(maps.Keys(values)) {
		secret, earlier := s.findUses(j, placeholder)
		if len(secret.Services) == 0 || len(values[placeholder]) == 0 {
			continue
		}

		path, err := s.choose(&secret, earlier, values[placeholder])
		if err != nil {
			return nil, err
		}
		plan = append(plan, secret)

		for _, t := range tasksOf(j) {
			for i := range t.Templates {
				text := &t.Templates[i].EmbeddedTmpl
				*text = strings.ReplaceAll(*text, `"`+placeholder+`"`, `"`+path+`"`)
			}
		}
		if source != nil {
			source.Source = strings.ReplaceAll(source.Source, placeholder, path)
		}
	}
	return plan, nil
}

// choose returns the path for the items of a secret, and completes its description. earlier has the paths that its
// services read in its place.
func (s *Store) choose(secret *api.PlannedSecret, earlier []string, items map[string]string) (string, error) {
	var before map[string]string
	for _, p := range earlier {
		stored, err := s.Read(p)
		if err != nil {
			return "", err
		}

		// Before level 8, a project without x-drover added its passwords to one variable, and never removed any.
		before = maps.Clone(stored)
		if strings.HasPrefix(p, "compose/") {
			maps.DeleteFunc(before, func(name, _ string) bool { _, isUsed := items[name]; return !isUsed })
		}
		if maps.Equal(before, items) {
			secret.Action = api.PlanKeep
			return p, nil
		}
	}

	secret.Action = api.PlanCreate
	if before != nil {
		secret.Action = api.PlanUpdate
		secret.Added, secret.Changed, secret.Removed = Differences(before, items)
	}
	return s.Path(strings.Join(secret.Services, ", "), items)
}

// Differences returns the sorted names of the items that differ.
func Differences(before, after map[string]string) (added, changed, removed []string) {
	for _, name := range slices.Sorted(maps.Keys(after)) {
		if old, existed := before[name]; !existed {
			added = append(added, name)
		} else if old != after[name] {
			changed = append(changed, name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(before)) {
		if _, stays := after[name]; !stays {
			removed = append(removed, name)
		}
	}
	return added, changed, removed
}

// projectVariable matches the path of a variable that an apply has stored, in a template.
var projectVariable = regexp.MustCompile(`nomadVar "((?:compose/|nomad/jobs/[^"]+/env-file/)[^"]+)"`)

// findUses describes the readers of a placeholder. It returns the variables that the stored job reads in its place.
func (s *Store) findUses(j *state.Job, placeholder string) (secret api.PlannedSecret, earlier []string) {
	stored := map[[2]string]string{} // texts, by task and destination
	for _, t := range tasksOf(s.stored) {
		for _, template := range t.Templates {
			stored[[2]string{t.Name, template.DestPath}] = template.EmbeddedTmpl
		}
	}

	secret.Namespace = j.Namespace
	isFile := true
	for _, t := range tasksOf(j) {
		for _, template := range t.Templates {
			if !strings.Contains(template.EmbeddedTmpl, `"`+placeholder+`"`) {
				continue
			}

			secret.Services, secret.File = append(secret.Services, t.Name), path.Base(template.DestPath)
			if templates.IsSecretEnvFile(template.DestPath) && template.Envvars {
				isFile, secret.EnvFile = false, secret.File == ".env_file.env"
			}
			if m := projectVariable.FindStringSubmatch(stored[[2]string{t.Name, template.DestPath}]); m != nil {
				earlier = append(earlier, m[1])
			}
		}
	}

	if !isFile {
		secret.File = ""
	}
	secret.Services = slices.Compact(secret.Services)
	return secret, slices.Compact(earlier)
}

// tasksOf returns the tasks of a job, which may be nil.
func tasksOf(j *state.Job) (tasks []*state.Task) {
	if j == nil {
		return nil
	}

	for _, g := range j.TaskGroups {
		for i := range g.Tasks {
			tasks = append(tasks, &g.Tasks[i])
		}
	}
	return tasks
}
