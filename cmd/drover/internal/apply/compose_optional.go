package apply

import (
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/jobspecs/compose"
	"github.com/drover-io/drover/state"
)

// An optional env file may be missing in every checkout, or only in this one. The job's record tells which.

func optionalID(f compose.OptionalEnvFile) string { return noteID(f.Service, f.Name) }

// existingOptional returns the IDs of a project's optional env files that exist, or nil if it names none.
func existingOptional(r *compose.Result) *[]string {
	if len(r.OptionalEnvFiles) == 0 {
		return nil
	}

	ids := []string{}
	for _, f := range r.OptionalEnvFiles {
		if !f.Missing {
			ids = append(ids, optionalID(f))
		}
	}
	return &ids
}

// checkOptional refuses an apply in which a service loses secrets because an optional env file has disappeared.
func (o *applyOptions) checkOptional(secrets secretChanges) error {
	isMissing := func(f compose.OptionalEnvFile) bool { return f.Missing }
	if o.storedProject == nil || !slices.ContainsFunc(o.project.OptionalEnvFiles, isMissing) {
		return nil
	}

	existed := o.storedRelease.OptionalEnvFiles
	recorded := existed != nil
	for _, f := range o.project.OptionalEnvFiles {
		stored := taskOf(o.storedProject, f.Service)
		neverExisted := recorded && !slices.Contains(*existed, optionalID(f))
		if !f.Missing || neverExisted || stored == nil {
			continue
		}

		// Without a record, another value is more likely an edit than the end of an override.
		var changed []string
		if recorded {
			changed = o.changedItems(f.Service, secrets)
		}
		kept := itemsOf(taskOf(o.projectJob, f.Service))
		lost := slices.DeleteFunc(itemsOf(stored), func(item string) bool {
			return slices.Contains(kept, item) && !slices.Contains(changed, item)
		})
		slices.Sort(lost)

		if len(lost) > 0 {
			return fmt.Errorf("nothing was applied because %s is missing, and service %q would lose the values of %s\n"+
				"  Restore the file. To go without it, create it empty or remove it from env_file", f.Name, f.Service,
				strings.Join(slices.Compact(lost), ", "))
		}
	}
	return nil
}

// taskOf returns the task of a service, or nil.
func taskOf(j *state.Job, service string) *state.Task {
	for i := range j.TaskGroups {
		if t := j.TaskGroups[i].Task(service); t != nil {
			return t
		}
	}
	return nil
}
