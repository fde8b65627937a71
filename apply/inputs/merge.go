package inputs

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/jobspecs/credentials"
	"github.com/drover-io/drover/jobspecs/sops"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

const (
	// maxHolders limits the checkouts that an input lists. Each run of a pipeline may have its own directory.
	maxHolders = 8
	// maxInputs is well above the variables and files of the largest published projects.
	maxInputs = 2000
)

const localDiffers = "this checkout has other values outside Git than the project runs with: %s"

// Checkout is the author and the directory of an apply.
type Checkout struct {
	Author  string
	Project state.Project
	Allow   api.Allow

	IsPipeline bool // its shell and its files are not those of a developer
}

func (c Checkout) id() string {
	return fmt.Sprintf("%.4x", sha256.Sum256(fmt.Appendf(nil, "%q %q", c.Author, c.Project.Path)))
}

// mayChange reports whether the checkout's last apply had the stored contents of an input, or its user insists.
func (c Checkout) mayChange(stored *api.Input) bool {
	return c.Allow.Secrets || slices.Contains(stored.Holders, c.id())
}

// Merge replaces the kept inputs with those that a checkout has, whose references are resolved. The others stay.
// isRecorded is false if the stored version, if any, was applied without a record of its inputs.
func (k *Kept) Merge(given []api.Input, from Checkout, isRecorded bool) error {
	if err := errs.First(checkGiven(given), k.checkOverrides(given, from), k.checkUndone(given, from)); err != nil {
		return err
	}

	var merged, differing []api.Input
	for _, in := range given {
		stored := k.Find(in.Kind, in.Name)
		if in.Absent && stored != nil && !stored.Absent && !isDeletedLine(in, *stored) {
			merged = append(merged, *stored)
			continue
		}

		in.Holders, in.Override = nil, nil
		isOfRun := from.IsPipeline && isParameter(in, stored)
		in.Local = in.Local && !isOfRun
		if stored != nil && isSame(in, *stored) {
			in.Holders, in.Override = stored.Holders, stored.Override
		} else if isRecorded && !from.mayReplace(k, stored, in) {
			differing = append(differing, in)
		}

		if from.becomesHolder(in, isOfRun) && !slices.Contains(in.Holders, from.id()) {
			in.Holders = append([]string{from.id()}, in.Holders[:min(len(in.Holders), maxHolders-1)]...)
		}
		merged = append(merged, in)
	}
	if len(differing) > 0 {
		return refuseDiffering(differing)
	}

	k.replace(merged)
	k.creator, k.undone = cmp.Or(k.creator, from.id()), nil
	return nil
}

// becomesHolder reports whether an input that the checkout applies is its own, and not that of a commit or of one run
// of a pipeline.
func (c Checkout) becomesHolder(in api.Input, isOfRun bool) bool {
	isBuilt := c.IsPipeline && in.Kind == state.InputFile && in.Digest != ""
	return (in.Local && !isBuilt) || (isFromShell(in) && !isOfRun)
}

// replace stores inputs, and keeps the values of the others.
func (k *Kept) replace(all []api.Input) {
	next := &Kept{inputs: all}
	for _, in := range k.inputs {
		hasValues := in.Kind != state.InputCompose && in.Kind != state.InputFile
		if hasValues && next.Find(in.Kind, in.Name) == nil {
			all = append(all, in)
		}
	}

	slices.SortFunc(all, func(a, b api.Input) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Name, b.Name))
	})
	k.inputs = all
}

// CheckUnrecorded takes the place of the holders for a project that has no record of its inputs yet. Only its last
// author is taken to have its secrets, so this refuses the local ones of another if they differ.
func CheckUnrecorded(given []api.Input, plan []api.PlannedSecret, allow api.Allow) error {
	if allow.Secrets || !slices.ContainsFunc(given, func(in api.Input) bool { return in.Local && !in.Absent }) {
		return nil
	}

	for _, secret := range plan {
		if len(secret.Changed) > 0 {
			return refusal(cause.LocalDiffers, "have its last author apply it once; to replace the values with yours, "+
				"add --update-secrets", localDiffers, cmp.Or(secret.File, strings.Join(secret.Changed, ", ")))
		}
	}
	return nil
}

// isDeletedLine reports whether an absent variable is one that is not secret, and that a commit has removed.
func isDeletedLine(in, stored api.Input) bool {
	return in.Source != "" && in.Source == stored.Source && !stored.Local && len(stored.Items) == 0
}

func isFromShell(in api.Input) bool {
	return in.Kind == state.InputVariable && in.Source == "" && !in.Absent
}

func isPlainShellValue(in api.Input) bool { return isFromShell(in) && len(in.Items) == 0 }

// isParameter reports whether an input is a variable of the shell that is no secret, such as the number of a build.
// stored may be nil.
func isParameter(in api.Input, stored *api.Input) bool {
	// A variable is also hidden if only an env file refers to it.
	isPassword := in.Private || credentials.Has(in.Name, Value(in))
	replacesFile := stored != nil && stored.Source != ""
	return isPlainShellValue(in) || (isFromShell(in) && !isPassword && !replacesFile)
}

// mayReplace reports whether an input is an edit of the stored one, which is nil or has other contents.
func (c Checkout) mayReplace(k *Kept, stored *api.Input, in api.Input) bool {
	switch {
	case in.Absent, c.Allow.Secrets, c.holdsUndone(k, in):
		return true
	case in.Kind == state.InputFile:
		return c.mayReplaceFile(k, stored, in)
	case isFromShell(in) && (stored == nil || len(stored.Items) == 0):
		return c.mayExport(k, stored, in)
	case stored == nil && in.Kind == state.InputCompose: // an override file is read because it exists
		return !in.Ignored
	case stored == nil:
		return !in.Ignored || c.isTrusted(k)
	case stored.Absent:
		return !in.Ignored || (c.mayChange(stored) && c.isTrusted(k))
	}
	return c.mayReplaceValue(stored, in)
}

// mayReplaceFile is mayReplace for a mounted file or directory. Only those that the job embeds have a digest.
func (c Checkout) mayReplaceFile(k *Kept, stored *api.Input, in api.Input) bool {
	switch {
	case !in.Local || in.Digest == "":
		return true
	case stored == nil || stored.Digest == "":
		return !in.Ignored || c.IsPipeline || c.isTrusted(k)
	}

	// A pipeline replaces the output of a build, but not a file that a person holds, such as live settings.
	isBuildOutput := len(stored.Holders) == 0 || strings.HasSuffix(in.Name, "/")
	return (c.IsPipeline && isBuildOutput) || c.mayChange(stored)
}

// mayExport is mayReplace for a variable of the shell that replaces no secret.
func (c Checkout) mayExport(k *Kept, stored *api.Input, in api.Input) bool {
	switch {
	case !in.Local, c.IsPipeline:
		return true
	case stored != nil && stored.Local && !stored.Absent:
		return c.mayChange(stored)
	}
	return c.isTrusted(k)
}

// mayReplaceValue is mayReplace for a stored input that has contents.
func (c Checkout) mayReplaceValue(stored *api.Input, in api.Input) bool {
	isSecret, isSameSource := len(stored.Items) > 0, in.Source == stored.Source
	isSameFile := isSameSource && (in.Source != "" || in.Kind != state.InputVariable)
	switch {
	case isPlainShellValue(in): // a pipeline sets a secret that it lacks to an empty value
		return c.mayChange(stored)
	case !in.Local: // a committed file may be the example that the secrets were typed into
		isExample := isSecret && stored.Local && !stored.Ignored && isSameFile && in.Digest == ""
		return !isExample || c.mayChange(stored)
	case !stored.Local && !in.Ignored && isSameFile: // an edit of a committed file
		return true
	}

	// Its holder may have forgotten to export a secret, and have a file with one for development.
	return c.mayChange(stored) && (isSameSource || !isSecret)
}

// isTrusted reports whether the checkout may add values: it has created the project, or holds one of its secrets.
// Another may have an equal plain value by chance.
func (c Checkout) isTrusted(k *Kept) bool {
	holdsSecret := func(in api.Input) bool { return len(in.Items) > 0 && in.Local && c.Holds(in.Input) }
	return c.id() == k.creator || slices.ContainsFunc(k.inputs, holdsSecret)
}

func refuseDiffering(differing []api.Input) error {
	hint := "to keep the project's values, add --no-local; to replace them with yours, add --update-secrets"
	switch first := differing[0]; {
	case first.Kind == state.InputFile:
		hint = "to keep the project's files, copy them from the checkout that has applied them, and move your others " +
			"away; to replace them, add --update-secrets"
	case slices.ContainsFunc(differing, func(in api.Input) bool { return in.Local && isPlainShellValue(in) }):
		hint = "to keep the project's values, unset those of the shell and add --no-local; to replace them with " +
			"yours, add --update-secrets"
	case !first.Local:
		return refusal(cause.LocalDiffers, "to keep them, unset those variables, or remove the file from Git and from "+
			"this checkout; to replace them, add --update-secrets",
			"the project runs with secrets that are not in Git, and this checkout would replace them: %s",
			describe(differing))
	}
	return refusal(cause.LocalDiffers, hint, localDiffers, describe(differing))
}

// checkOverrides refuses an apply that lacks a Compose file. The leader cannot merge the kept one into the job.
func (k *Kept) checkOverrides(given []api.Input, from Checkout) error {
	checkout := &Kept{inputs: given}
	for _, stored := range k.inputs {
		if stored.Kind != state.InputCompose || checkout.Find(stored.Kind, stored.Name) != nil {
			continue
		}

		// Pipelines always prune, so that alone does not drop a file that they never had.
		flags, mayDrop := "--prune", from.Allow.Removals
		if stored.Local && !from.mayChange(&stored) {
			flags, mayDrop = "--prune --update-secrets", false
		}
		if !mayDrop {
			return refusal(cause.InputMissing, "restore the file, and name it with -f; to go without it, add "+flags,
				"the project was applied with %s, which this apply lacks", stored.Name)
		}
	}
	return nil
}

// checkGiven refuses inputs that are malformed, or were read without their key.
func checkGiven(given []api.Input) error {
	if len(given) > maxInputs {
		return api.NewError(api.CodeTooLarge, "split the project", "the project has %d variables and files, the limit "+
			"is %d", len(given), maxInputs)
	}

	kinds := []state.InputKind{
		state.InputCompose, state.InputVariable, state.InputEnvFile, state.InputSecret, state.InputFile,
	}
	seen := &Kept{}
	for _, in := range given {
		if !slices.Contains(kinds, in.Kind) || in.Name == "" || seen.Find(in.Kind, in.Name) != nil {
			return api.NewError(api.CodeInvalid, "", "the input %.100q of kind %.20q is invalid or repeated",
				in.Name, in.Kind)
		}
		seen.inputs = append(seen.inputs, in)

		// A service may decrypt the file of a secret itself.
		values := in.Text + strings.Join(slices.Collect(maps.Values(in.Items)), "\n")
		if in.Kind != state.InputSecret && sops.IsEncrypted([]byte(values)) {
			return refusal(cause.Ciphertext, "set SOPS_AGE_KEY or SOPS_AGE_KEY_FILE to a key of the file",
				"%s is not decrypted, and services would get ciphertext instead of its values",
				cmp.Or(in.Source, in.Name))
		}
	}
	return nil
}

// placeholder matches the place of a secret in the text of a variable.
var placeholder = regexp.MustCompile("\ue000(\\w+)\ue001")

// Placeholder returns the text that stands for an item of a variable.
func Placeholder(item string) string { return "\ue000" + item + "\ue001" }

// Value returns the whole value of a variable.
func Value(in api.Input) string {
	return placeholder.ReplaceAllStringFunc(in.Text, func(marked string) string {
		return in.Items[placeholder.FindStringSubmatch(marked)[1]]
	})
}

func isSame(a, b api.Input) bool {
	switch {
	case a.Absent || b.Absent:
		return a.Absent == b.Absent
	case a.Kind == state.InputVariable:
		return Value(a) == Value(b)
	case a.Kind == state.InputCompose, a.Kind == state.InputFile:
		return a.Digest == b.Digest
	}
	return maps.Equal(a.Items, b.Items)
}

// describe names inputs by their files, as in ".env (A, B), app.env".
func describe(all []api.Input) string {
	variables := map[string][]string{}
	for _, in := range all {
		if in.Kind == state.InputVariable {
			source := cmp.Or(in.Source, "the shell")
			variables[source] = append(variables[source], in.Name)
		} else if _, listed := variables[in.Name]; !listed {
			variables[in.Name] = nil
		}
	}

	var parts []string
	for _, file := range slices.Sorted(maps.Keys(variables)) {
		if names := variables[file]; len(names) > 0 {
			file += " (" + strings.Join(names, ", ") + ")"
		}
		parts = append(parts, file)
	}
	return strings.Join(parts, ", ")
}
