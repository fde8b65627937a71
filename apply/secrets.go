package apply

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apply/inputs"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
	"github.com/drover-io/drover/state/varref"
)

// Secret is a Kubernetes Secret of an apply, with its variable and the caller's permissions for that.
type Secret struct {
	api.ApplySecret
	Allow   api.Allow
	FromGit bool

	Exists bool
	Stored map[string]string // only with MayCompare

	MayList, MayCompare, MayWrite bool
}

// Plan returns the next items of the variable, or nil if it stays as it is. It refuses a Secret whose variable would
// keep other values, unless the user has chosen that. Replacing them unasked would rotate the passwords that a chart
// generates each time that it is rendered.
func (s Secret) Plan() (items map[string]string, plan api.PlannedSecret, err error) {
	replaces := s.replaces()

	// A pipeline that has the key may leave it to another token to import the Secret.
	mayBeImported := s.Decrypted && !replaces
	if isHidden := !s.MayCompare && (s.Exists || !s.MayList); isHidden {
		if mayBeImported || (s.MayList && !replaces) {
			return s.keepUncompared()
		}
		return nil, plan, s.denied(state.VariableRead)
	}

	items, plan = s.Items, api.PlannedSecret{Namespace: s.Namespace, Path: s.Path, Action: api.PlanKeep}
	if !replaces {
		_, changed, removed := differences(s.Stored, s.Items)
		items, plan.Kept = withNewKeys(s.Stored, s.Items), slices.Concat(changed, removed)
		if plan.Warnings, err = s.checkKept(changed, removed); err != nil {
			return nil, plan, err
		}
	}

	switch {
	case s.Exists && maps.Equal(s.Stored, items):
		return nil, plan, nil
	case !s.MayWrite && mayBeImported:
		return s.keepUncompared()
	case !s.MayWrite:
		return nil, plan, s.denied(state.VariableWrite)
	case s.Exists:
		plan.Action = api.PlanUpdate
	default:
		plan.Action = api.PlanCreate
	}

	plan.Added, plan.Changed, plan.Removed = differences(s.Stored, items)
	return items, plan, nil
}

// replaces reports whether the variable follows the Secret. From Git, an encrypted one does, like a project's files.
func (s Secret) replaces() bool {
	followsFile := s.Decrypted && s.FromGit && !s.Allow.KeptSecrets
	return s.Allow.Secrets || followsFile
}

func (s Secret) variable() string { return DescribeVariable(s.Namespace, s.Path) }

// DescribeVariable names a variable in a message.
func DescribeVariable(namespace, path string) string {
	if namespace == api.DefaultNamespace {
		return fmt.Sprintf("variable %q", path)
	}
	return fmt.Sprintf("variable %q in namespace %q", path, namespace)
}

// flagHint says how to pass a flag to the apply.
func (s Secret) flagHint(flag string) string {
	if s.FromGit {
		return "follow with `-- " + flag + "`"
	}
	return "add " + flag
}

func (s Secret) keepUncompared() (map[string]string, api.PlannedSecret, error) {
	plan := api.PlannedSecret{Namespace: s.Namespace, Path: s.Path, Action: api.PlanKeep, Uncompared: true}
	if s.Allow.KeptSecrets {
		return nil, plan, nil
	}
	return nil, plan, refusal(cause.SecretDiffers, "use a token or policy that may list and write it; to keep the "+
		"stored values, "+s.flagHint("--keep-secrets"), "the token may not compare %s with its Secret", s.variable())
}

// checkKept decides on the stored items that the Secret would change or remove.
func (s Secret) checkKept(changed, removed []string) (warnings []string, err error) {
	names, update := strings.Join(slices.Concat(changed, removed), ", "), s.flagHint("--update-secrets")
	switch {
	case names == "" || s.Allow.KeptSecrets:
		return nil, nil
	case s.FromGit && len(changed) == 0: // a user may have added them to the variable
		return []string{fmt.Sprintf("%s keeps %s, which its Secret lacks; to remove such items, %s", s.variable(),
			names, update)}, nil
	case s.FromGit:
		update = "encrypt the Secret with SOPS, or " + update
	}

	hint := "to replace the stored values, " + update + "; to keep them, as for a chart that generates passwords, " +
		s.flagHint("--keep-secrets")
	return nil, refusal(cause.SecretDiffers, hint, "%s differs from its Secret in %s", s.variable(), names)
}

func (s Secret) denied(action string) error {
	who := "the token"
	hint := "use a token that may list and write it, or add --skip Secret/" + strings.TrimPrefix(s.Path, "secrets/")
	if s.FromGit {
		who = "the stack's policy"
		hint = "run `drover stack follow` with a --policy that may list and write it, such as developer"
	}
	return api.NewError(api.CodeForbidden, hint, "permission denied: nothing was applied because %s may not %s %s", who,
		action, s.variable())
}

// withNewKeys returns the stored items together with those of the keys that they lack.
func withNewKeys(stored, given map[string]string) map[string]string {
	items := map[string]string{}
	for name, value := range given {
		key := strings.TrimSuffix(name, varref.BinarySuffix)
		_, hasText := stored[key]
		_, hasBinary := stored[key+varref.BinarySuffix]
		if !hasText && !hasBinary {
			items[name] = value
		}
	}

	maps.Copy(items, stored)
	if len(items) > 1 {
		delete(items, varref.Placeholder)
	}
	return items
}

// differences returns the sorted names of the items that differ, except that of an empty Secret's placeholder.
func differences(before, after map[string]string) (added, changed, removed []string) {
	added, changed, removed = inputs.Differences(before, after)
	isPlaceholder := func(name string) bool { return name == varref.Placeholder }
	return slices.DeleteFunc(added, isPlaceholder), slices.DeleteFunc(changed, isPlaceholder),
		slices.DeleteFunc(removed, isPlaceholder)
}
