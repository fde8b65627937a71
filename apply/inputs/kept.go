package inputs

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

// Reader returns the items of a variable in the project's namespace. Its error wraps api.ErrNotFound if there is none.
type Reader func(path string) (map[string]string, error)

// Kept holds the inputs of a stored project, with their secrets.
type Kept struct {
	inputs []api.Input
	key    []byte // for references

	creator    string      // see state.Release
	generation uint64      // the highest of all versions
	undone     []api.Input // those of the newest generation, if a revert has left it
}

// storedVariable is the item for one variable in Release.Variables.
type storedVariable struct {
	Text      string            `json:",omitempty"`
	Items     map[string]string `json:",omitempty"`
	Private   bool              `json:",omitempty"`
	Ambiguous bool              `json:",omitempty"`
	Override  *string           `json:",omitempty"`
}

// Load reads the inputs of a job's current version. It adds the values that only other versions have, because a
// rollback must not lose the secret that the failed release has brought.
func Load(snap *state.Snapshot, namespace, id string, read Reader) (*Kept, error) {
	k, j := &Kept{}, snap.Job(namespace, id)
	if j == nil || j.Purge {
		return k, nil
	}
	if key := snap.NewestDataKey(); key != nil {
		k.key = fmt.Appendf(nil, "%x %q %q", key.Key, namespace, id)
	}

	current := snap.Release(j)
	k.creator, k.generation = current.Creator, current.Generation
	for _, version := range snap.JobVersions(namespace, id) {
		if version.CreateIndex != j.CreateIndex {
			continue
		}
		if err := k.add(snap.Release(version), version.Version == j.Version, read); err != nil {
			return nil, err
		}
	}
	return k, nil
}

// add reads the inputs of a version that the newer ones lack, and those that a revert has undone.
func (k *Kept) add(record state.Release, isCurrent bool, read Reader) error {
	isUndone := record.Generation > k.generation
	if isUndone {
		k.generation, k.undone = record.Generation, nil
	}

	for _, in := range record.Inputs {
		hasValues := in.Kind != state.InputCompose && in.Kind != state.InputFile
		isNew := k.Find(in.Kind, in.Name) == nil
		if (!isCurrent && !hasValues) || (!isNew && !isUndone) {
			continue
		}

		// A user may have purged the variable. A checkout then has to provide the input.
		full, err := withContents(in, record, read)
		switch {
		case errors.Is(err, api.ErrNotFound):
		case err != nil:
			return err
		case isNew:
			k.inputs = append(k.inputs, full)
		default:
			k.undone = append(k.undone, full)
		}
	}
	return nil
}

func withContents(in state.Input, record state.Release, read Reader) (full api.Input, err error) {
	full.Input = in
	if in.Values != "" {
		full.Items, err = read(in.Values)
	}
	if in.Kind != state.InputVariable || in.Absent {
		return full, err
	}

	all, err := read(record.Variables)
	if err != nil {
		return full, err
	}
	var v storedVariable
	if err := json.Unmarshal([]byte(all[in.Name]), &v); err != nil { // a user has replaced it
		return full, api.ErrNotFound
	}

	full.Text, full.Items, full.Override = v.Text, v.Items, v.Override
	full.Private, full.Ambiguous = v.Private, v.Ambiguous
	return full, nil
}

// Find returns an input, or nil. Changes to it change k.
func (k *Kept) Find(kind state.InputKind, name string) *api.Input {
	i := slices.IndexFunc(k.inputs, func(in api.Input) bool { return in.Kind == kind && in.Name == name })
	if i < 0 {
		return nil
	}
	return &k.inputs[i]
}

// Count returns the number of inputs of a kind that have a value.
func (k *Kept) Count(kind state.InputKind) (n int) {
	for _, in := range k.inputs {
		if in.Kind == kind && !in.Absent {
			n++
		}
	}
	return n
}

// Masked returns the inputs with a reference in place of each secret.
func (k *Kept) Masked() []api.Input {
	all := slices.Clone(k.inputs)
	for i, in := range all {
		all[i].Items, all[i].Holders = maps.Clone(in.Items), nil
		for name, value := range in.Items {
			if value != "" {
				all[i].Items[name] = k.reference(value)
			}
		}
		if hasHiddenOverride(in) {
			all[i].Override = new(k.reference(*in.Override))
		}
	}
	return all
}

// hasHiddenOverride reports whether a variable has a value from `drover job env set` that the job need not show.
func hasHiddenOverride(in api.Input) bool {
	return in.Override != nil && *in.Override != "" && !in.InSetting
}

// reference depends only on the value, so that a conversion finds the same secrets equal as with their values. The key
// keeps its reader from testing guesses.
func (k *Kept) reference(value string) string {
	mac := hmac.New(sha256.New, k.key)
	mac.Write([]byte(value))

	id := fmt.Sprintf("%.12x", mac.Sum(nil))
	if strings.ContainsAny(value, " \t\r\n'\"`\\;&|<>()") {
		id += api.ReferenceWords
	}
	return api.ReferenceStart + id + api.ReferenceEnd
}

var referencePattern = regexp.MustCompile(
	api.ReferenceStart + `[0-9a-f]{24}` + api.ReferenceWords + "?" + api.ReferenceEnd)

// Resolve replaces the references in the items of a request with their secrets.
func (k *Kept) Resolve(request *api.ProjectValues) error {
	secrets := map[string]string{}
	for _, in := range k.inputs {
		for _, value := range in.Items {
			secrets[k.reference(value)] = value
		}
		if hasHiddenOverride(in) {
			secrets[k.reference(*in.Override)] = *in.Override
		}
	}

	all := slices.Collect(maps.Values(request.Values))
	for _, in := range request.Inputs {
		all = append(all, in.Items)
	}

	isKnown := true
	for _, items := range all {
		for name, value := range items {
			size := 0
			items[name] = referencePattern.ReplaceAllStringFunc(value, func(reference string) string {
				secret, found := secrets[reference]
				isKnown = isKnown && found
				if size > state.MaxVariableBytes { // the variable is refused anyway
					return ""
				}
				size += len(secret)
				return secret
			})
		}
	}

	if !isKnown {
		return refusal(cause.IndexMismatch, "apply again", "the project's secrets have changed since they were read")
	}
	return nil
}

// Record stores the values of the inputs, and writes them into a release.
func (k *Kept) Record(release *state.Release, store *Store) (err error) {
	before := *release
	release.Inputs, release.Variables, release.Creator = nil, "", k.creator
	variables := map[string]string{}
	for _, in := range k.inputs {
		in.Values = ""
		switch {
		case in.Absent:
		case in.Kind == state.InputVariable:
			// Strings can be encoded.
			text, _ := json.Marshal(storedVariable{in.Text, in.Items, in.Private, in.Ambiguous, in.Override})
			variables[in.Name] = string(text)
		case len(in.Items) > 0:
			if in.Values, err = store.Path(in.Name, in.Items); err != nil {
				return err
			}
		}
		release.Inputs = append(release.Inputs, in.Input)
	}

	if len(variables) > 0 {
		release.Variables, err = store.Path("the project's variables", variables)
	}

	// Only an apply ends the doubt about the values that a revert has undone.
	if len(k.undone) == 0 {
		release.Generation = k.generation
		if release.Variables != before.Variables || !reflect.DeepEqual(release.Inputs, before.Inputs) {
			release.Generation++
		}
	}
	return err
}

func refusal(code cause.Code, hint, format string, args ...any) error {
	e := api.NewError(api.CodeConflict, hint, "nothing was applied because "+format, args...)
	e.Cause = code
	return e
}
