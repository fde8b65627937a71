package apiserver

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// The job does not record which values were built from others, as in URL=db://user:${PW}@db, so they are searched.
var (
	// storedSecret matches the paths of the variables that `drover deploy` and `drover apply` fill.
	storedSecret = regexp.MustCompile(storedEnvFile.String() + `|compose/[^"\s]+`)
	passwordName = regexp.MustCompile(`(?i)PASS|PW|SECRET|TOKEN|KEY|SALT|CREDENTIAL`)
)

// minCopiedPassword is the length from which a password is unlikely to be in another value by chance, as "false" is.
const minCopiedPassword = 6

// checkCopies refuses a change that would leave a replaced value elsewhere in the job.
func (c *call) checkCopies(snap *state.Snapshot, job *state.Job, files []envFile,
	changed map[string]map[string]string, req *api.EnvFileChange,
) error {
	replaced := map[string]string{}
	for _, f := range files {
		for name, value := range req.Set {
			if item, found := f.item(name); found && f.items[item] != value && changed[f.path][item] == value {
				replaced[name] = f.items[item]
			}
		}
	}

	if req.Task == "" {
		if err := checkPlainCopies(job, replaced); err != nil {
			return err
		}
	}

	paths := storedSecret.FindAllString(strings.Join(variableTexts(job), " "), -1)
	for _, path := range slices.Compact(slices.Sorted(slices.Values(paths))) {
		isEnvFile := slices.ContainsFunc(files, func(f envFile) bool { return f.path == path })
		items := c.comparableItems(snap, job.Namespace)(path)
		for _, item := range slices.Sorted(maps.Keys(items)) {
			name := copiedFrom(replaced, item, items[item])
			switch _, given := req.Set[item]; {
			case name == "", isEnvFile && given:
			case isEnvFile:
				return api.NewError(api.CodeConflict, "set both in one command; to keep a value, repeat it",
					"%s also contains the current value of %s", item, name)
			default:
				return api.NewError(api.CodeConflict, "change it in the env file, and apply the project",
					"the project has the current value of %s in another secret too", name)
			}
		}
	}
	return nil
}

// checkPlainCopies finds the tasks that have a replaced value in the job itself.
func checkPlainCopies(job *state.Job, replaced map[string]string) error {
	for _, g := range job.TaskGroups {
		for _, t := range g.Tasks {
			for _, name := range slices.Sorted(maps.Keys(replaced)) {
				if value, set := t.Env[name]; set && value == replaced[name] {
					return api.NewError(api.CodeConflict, "change the env file and deploy it, or select another "+
						"task with --task", "task %s/%s would keep the current value of %s", g.Name, t.Name, name)
				}
			}
		}
	}
	return nil
}

// copiedFrom returns the name of the replaced value that an item seems to be built from, or "".
func copiedFrom(replaced map[string]string, item, value string) string {
	for _, name := range slices.Sorted(maps.Keys(replaced)) {
		old := replaced[name]
		isPassword := passwordName.MatchString(name) && len(old) >= minCopiedPassword
		isSame := item == name && value == old
		isInURL := old != "" && strings.Contains(value, ":"+old+"@")
		if isSame || isInURL || (isPassword && strings.Contains(value, old)) {
			return name
		}
	}
	return ""
}
