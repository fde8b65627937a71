package overrides

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/jobspecs/credentials"
	"github.com/drover-io/drover/state"
)

// minCopiedPassword is the length from which a password is unlikely to be in another value by chance, as "false" is.
const minCopiedPassword = 6

const changeInFile = "change it in the env file, and apply the project"

// checkCopies refuses a change that would leave a replaced value in another stored one. An env file does not record
// which values were built from others, as in URL=db://user:${PW}@db, so they are searched.
func (e *edit) checkCopies() error {
	for _, t := range e.tasks {
		if err := e.checkBlocks(t); err != nil {
			return err
		}
		if err := e.checkFiles(t); err != nil {
			return err
		}
	}
	return nil
}

func (e *edit) checkBlocks(t *task) error {
	uses, _ := json.Marshal([]any{t.Env, t.Config, t.group.Services}) // they were decoded from JSON
	for _, label := range []string{passwords, envFile, assigned} {
		items := t.blocks[label].items
		for _, item := range slices.Sorted(maps.Keys(items)) {
			isPassed := label == assigned || (label == envFile && t.passesAll)
			isUsed := isPassed || strings.Contains(string(uses), state.SecretPrefix+label+"."+item+"}")
			_, isGiven := e.req.Set[item]
			_, isReplaced := e.replaced[item]

			switch name := copiedFrom(e.replaced, item, items[item]); {
			case !isUsed:
			case label == passwords && isReplaced && e.req.Task == "" && e.isPart(item):
				return api.NewError(api.CodeConflict, changeInFile, "task %s has the current value of %s in another "+
					"setting too", t.id, item)
			case name != "" && !isGiven:
				return api.NewError(api.CodeConflict, "set both in one command; to keep a value, repeat it",
					"%s also contains the current value of %s", item, name)
			}
		}
	}
	return nil
}

// checkFiles searches the secret files of a Compose service.
func (e *edit) checkFiles(t *task) error {
	for _, template := range t.Templates {
		m := storedPath.FindStringSubmatch(template.EmbeddedTmpl)
		isBlock := func(b *block) bool { return b.path == m[1] }
		if m == nil || slices.ContainsFunc(slices.Collect(maps.Values(t.blocks)), isBlock) {
			continue
		}

		items, _ := e.read(m[1]) // the caller need not be able to read a variable that it does not change
		for _, item := range slices.Sorted(maps.Keys(items)) {
			if name := copiedFrom(e.replaced, item, items[item]); name != "" {
				return api.NewError(api.CodeConflict, changeInFile,
					"the project has the current value of %s in another secret too", name)
			}
		}
	}
	return nil
}

// copiedFrom returns the name of the replaced value that an item seems to be built from, or "".
func copiedFrom(replaced map[string]string, item, value string) string {
	for _, name := range slices.Sorted(maps.Keys(replaced)) {
		old := replaced[name]
		isPassword := credentials.IsName(name) && len(old) >= minCopiedPassword
		isSame := item == name && value == old
		isInURL := old != "" && strings.Contains(value, ":"+old+"@")
		if isSame || isInURL || (isPassword && strings.Contains(value, old)) {
			return name
		}
	}
	return ""
}
