package apply

import (
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

// itemReference matches the item of a service's variable that its environment, a command or a config reads.
var itemReference = regexp.MustCompile(`(?:\$\{secret\.env(?:_file)?|` +
	`\(nomadVar \\"(?:compose/[^/]+|nomad/jobs/[^/]+/env-file)/[^/]+\\"\))\.(\w+)`)

// itemsOf returns the items that a task or one of its values reads.
func itemsOf(part any) (items []string) {
	text, _ := json.Marshal(part) // cannot fail for a part of a job
	for _, m := range itemReference.FindAllSubmatch(text, -1) {
		if isFile := strings.HasSuffix(string(m[0]), ").value"); !isFile {
			items = append(items, string(m[1]))
		}
	}
	return items
}

// checkUnset refuses an apply in which an unset variable takes a secret from a service, or cuts a part out of one. That
// is what a checkout without .env would do.
func (o *applyOptions) checkUnset(secrets secretChanges) error {
	if o.storedProject == nil {
		return nil
	}

	next := map[string]*state.Task{}
	for _, g := range o.projectJob.TaskGroups {
		for i := range g.Tasks {
			next[g.Tasks[i].Name] = &g.Tasks[i]
		}
	}

	var services []string
	causes := map[string]string{}
	for _, g := range o.storedProject.TaskGroups {
		for _, t := range g.Tasks {
			if found := o.lostSecrets(&t, next[t.Name], secrets); len(found) > 0 {
				services = append(services, t.Name)
				maps.Copy(causes, found)
			}
		}
	}
	if len(services) == 0 {
		return nil
	}

	return fmt.Errorf("nothing was applied because unset variables would empty secrets of %s: %s\n  Set them in .env "+
		"or in the environment. To remove a secret, set its variable to an empty value",
		strings.Join(services, ", "), strings.Join(cli.SortedKeys(causes), ", "))
}

// lostSecrets returns the unset variables that affect secrets of a stored task, as keys. next may be nil.
func (o *applyOptions) lostSecrets(stored, next *state.Task, secrets secretChanges) map[string]string {
	if next == nil {
		return nil
	}

	changed := o.changedItems(stored.Name, secrets)
	lostFrom := func(kept []string) func(string) bool {
		return func(item string) bool { return !slices.Contains(kept, item) || slices.Contains(changed, item) }
	}

	causes := map[string]string{}
	isLost := lostFrom(itemsOf(next))
	for _, item := range itemsOf(stored) {
		if cause := o.project.Unset[item]; cause != "" && isLost(item) {
			causes[cause] = item
		}
	}
	for name, cause := range o.project.Incomplete[stored.Name] {
		// All empty values look alike, so cause may be another variable. The name of an item is more exact.
		unexplained := slices.DeleteFunc(itemsOf(stored.Env[name]), func(item string) bool {
			return o.project.Unset[item] != "" && isLost(item)
		})
		if slices.ContainsFunc(unexplained, lostFrom(itemsOf(next.Env[name]))) {
			causes[cause] = name
		}
	}
	return causes
}

// changedItems returns the passwords and env file values of a service that differ from the stored ones.
func (o *applyOptions) changedItems(service string, secrets secretChanges) (changed []string) {
	for _, s := range secrets {
		if s.path != o.passwordPath(service) {
			continue
		}

		_, changed, _ = s.differences()
		if slices.ContainsFunc(taskOf(o.storedProject, service).Templates, readsVersionedPasswords) {
			changed = cli.SortedKeys(s.after) // x-drover was removed, so s does not have the running values
		}
	}
	for _, v := range o.versioned {
		if v.file == "" && slices.Contains(v.services, service) {
			changed = append(changed, v.changed()...)
		}
	}
	return changed
}
