package jobchange

import (
	"slices"
	"strings"

	"github.com/drover-io/drover/api/deploy"
	"github.com/drover-io/drover/state"
)

// maxBriefValue is the length of the longest value of deploy.KindOther that Brief keeps.
const maxBriefValue = 100

// units has the units of the settings whose values are bare numbers.
var units = map[string]string{"memory": " MiB", "cpu": " MHz"}

// Brief returns changes without the values of the environment, the paths of variables and the contents of files.
func Brief(changes []deploy.Change) []deploy.Change {
	changes = slices.Clone(changes)
	for i := range changes {
		c := &changes[i]
		if c.Kind == deploy.KindCount {
			c.Setting = strings.TrimSuffix(c.Setting, "count") + "replicas"
		}
		if unit := units[withoutScope(c.Setting)]; unit != "" && c.Kind == deploy.KindOther {
			c.Old, c.New = ifSet(c.Old, c.Old+unit), ifSet(c.New, c.New+unit)
		}
		if showsValues(*c) {
			continue
		}

		switch {
		case c.Note != "":
		case c.Old == "":
			c.Note = "added"
		case c.New == "":
			c.Note = "removed"
		default:
			c.Note = "changed"
		}
		c.Old, c.New = "", ""
	}
	return changes
}

func withoutScope(setting string) string {
	if _, name, hasScope := strings.Cut(setting, ": "); hasScope {
		return name
	}
	return setting
}

func showsValues(c deploy.Change) bool {
	setting := withoutScope(c.Setting)
	switch values := c.Old + c.New; c.Kind {
	case deploy.KindEnv, deploy.KindEnvFile:
		return false
	case deploy.KindSecret:
		return setting == "secret" // its values are names
	case deploy.KindOther:
		isText := strings.HasPrefix(setting, "file ") || strings.Contains(values, "\n")
		return !isText && values != present && max(len(c.Old), len(c.New)) <= maxBriefValue
	}
	return true
}

// NewerData returns the groups with data whose image changes. That image may not read their current data.
func NewerData(before *state.Job, changes []deploy.Change) (groups []string) {
	if r := before.Rollout; r.AwaitsBefore() || r.AwaitsSnapshots() { // the older image still runs
		return nil
	}

	for _, g := range before.TaskGroups {
		changesImage := func(c deploy.Change) bool { return c.Group == g.Name && c.Kind == deploy.KindImage }
		if g.MountsVolumes() && g.KeepsData() && slices.ContainsFunc(changes, changesImage) {
			groups = append(groups, g.Name)
		}
	}
	return groups
}
