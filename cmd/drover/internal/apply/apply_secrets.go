package apply

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/varref"
)

// undoTimeout limits the time for restoring variables after a failed apply.
const undoTimeout = 30 * time.Second

var errDenied = errors.New("permission denied")

// secretChange is what an apply does to the variable of a Kubernetes Secret or a Compose project.
type secretChange struct {
	namespace, path string
	before, after   map[string]string
	kept            []string // items that the manifest would change or remove
	contested       []string // those of them that it would change
	unreadable      bool     // the variable exists, and the token may only list it
	compared        bool     // before is from compare, and lacks the items that the input lacks
	others          []string // the names of those items
	compose         bool
	decrypted       bool // in a run from Git, its values follow the file like a project's
	fromGit         bool
	mayRead         bool
	attached        bool   // the request that applies the jobs writes it
	readVersion     uint64 // of an unreadable or compared variable
	readIndex       uint64 // ModifyIndex of before; 0 if the variable does not exist
	writtenIndex    uint64 // ModifyIndex of after; 0 until it is written
}

// secretChanges has one entry for each Secret of an apply.
type secretChanges []*secretChange

func (s *secretChange) String() string { return describeVariable(s.namespace, s.path) }

func (s *secretChange) needsWrite() bool { return !maps.Equal(s.before, s.after) }

func (all secretChanges) hasWrites() bool {
	return slices.ContainsFunc(all, (*secretChange).needsWrite)
}

// planSecrets compares the secrets of the input with the stored variables. It writes nothing.
func (o *applyOptions) planSecrets(ctx context.Context, c *api.Client) (secretChanges, error) {
	var all secretChanges
	if o.converted != nil {
		for _, v := range o.converted.Variables {
			all = append(all, &secretChange{
				namespace: v.Namespace, path: v.Path, after: maps.Clone(v.Items), decrypted: v.Decrypted,
			})
		}
	}
	for _, s := range all {
		s.fromGit = o.git != nil
		update := o.updateSecrets || (s.decrypted && s.fromGit && !o.keepSecrets)
		err := s.plan(ctx, c, update)

		// A pipeline that has the key may leave it to another token to import the Secret.
		if s.decrypted && !update && errors.Is(err, errDenied) {
			s.unreadable, s.before, s.after = true, nil, nil
		} else if err != nil {
			return nil, fmt.Errorf("nothing was applied because a Secret cannot be stored: %w", err)
		}
		if err := o.checkDelivered(s); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// checkDelivered refuses a Secret whose variable would keep other values, unless the user has chosen that. Replacing
// them unasked would rotate the passwords that a chart generates each time that it is rendered.
func (o *applyOptions) checkDelivered(s *secretChange) error {
	update, keep := "add --update-secrets", "add --keep-secrets"
	if s.fromGit {
		update = "encrypt the Secret with SOPS, or follow with `-- --update-secrets`"
		keep = "follow with `-- --keep-secrets`"
	}

	switch {
	case o.keepSecrets:
		return nil
	case s.unreadable:
		return fmt.Errorf("nothing was applied because the token may not compare %s with its Secret\n  Use a token or "+
			"policy that may list and write it. To keep the stored values, %s", s, keep)
	case len(s.kept) == 0:
		return nil
	case s.fromGit && len(s.contested) == 0: // a user may have added them to the variable
		o.git.addWarning(fmt.Sprintf("%s keeps %s, which its Secret lacks; to remove such items, follow with "+
			"`-- --update-secrets`", s, strings.Join(s.kept, ", ")))
		return nil
	}
	return fmt.Errorf("nothing was applied because %s differs from its Secret in %s\n  To replace the stored values, "+
		"%s\n  To keep them, as for a chart that generates passwords, %s", s, strings.Join(s.kept, ", "), update, keep)
}

// plan reads the stored variable, and decides which of its items stay.
func (s *secretChange) plan(ctx context.Context, c *api.Client, update bool) error {
	info, _, err := c.VariableInfo(ctx, s.path, api.QueryOptions{Namespace: s.namespace})
	if s.compose && errors.Is(err, api.ErrForbidden) { // such a token can still apply what needs no write
		info, err = &api.VariableInfo{}, nil
	}
	if err == nil {
		if s.mayRead = slices.Contains(info.Capabilities, state.VariableRead); !s.mayRead {
			err = s.compare(ctx, c)
		} else {
			err = s.read(ctx, c)
		}
	}

	switch {
	case errors.Is(err, api.ErrForbidden), s.unreadable && update:
		return s.denied(state.VariableRead)
	case err != nil:
		return err
	case s.compose: // unlike a chart, a project generates no passwords, so a changed one is intended
		s.keepUnused()
	case s.unreadable:
		s.after = nil
	default:
		for _, name := range s.others {
			s.before[name] = unknownValue
		}
		if !update {
			s.keepStored()
		}
	}

	if s.needsWrite() && !slices.Contains(info.Capabilities, state.VariableWrite) {
		return s.denied(state.VariableWrite)
	}
	return nil
}

// keepUnused keeps the items that the input lacks, because running and earlier versions of the job may read them.
func (s *secretChange) keepUnused() {
	for name, value := range s.before {
		if _, replaced := s.after[name]; !replaced {
			s.after[name] = value
		}
	}
}

// keepStored reduces the change to adding keys.
func (s *secretChange) keepStored() {
	_, changed, removed := s.differences()
	isPlaceholder := func(name string) bool { return name == varref.Placeholder }
	s.kept = slices.DeleteFunc(slices.Concat(changed, removed), isPlaceholder)
	s.contested = slices.DeleteFunc(changed, isPlaceholder)

	maps.DeleteFunc(s.after, func(name, _ string) bool { return hasKey(s.before, name) })
	maps.Copy(s.after, s.before)
	if len(s.after) > 1 {
		delete(s.after, varref.Placeholder)
	}
}

// hasKey reports whether items has the key of the named item, with a text or a binary value.
func hasKey(items map[string]string, name string) bool {
	key := strings.TrimSuffix(name, varref.BinarySuffix)
	_, text := items[key]
	_, binary := items[key+varref.BinarySuffix]
	return text || binary
}

// read fetches the stored variable. Without the permission for that, it determines only whether one exists.
func (s *secretChange) read(ctx context.Context, c *api.Client) (err error) {
	q := api.QueryOptions{Namespace: s.namespace}
	if s.mayRead {
		var stored *api.Variable
		if stored, _, err = c.Variable(ctx, s.path, nil, q); err == nil {
			s.before, s.readIndex = stored.Items, stored.ModifyIndex
		}
	} else {
		var history []api.VariableMetadata
		if history, _, err = c.VariableHistory(ctx, s.path, q); len(history) > 0 {
			s.unreadable, s.readIndex, s.readVersion = true, history[0].ModifyIndex, history[0].Version
		}
	}

	if cli.IsNotFound(err) {
		return nil
	}
	return err
}

func (s *secretChange) denied(action string) error {
	switch {
	case s.fromGit:
		return fmt.Errorf("%w: the stack's policy may not %s %s\n  Run `drover stack follow` with a --policy that may "+
			"list and write it, such as developer", errDenied, action, s)
	case s.compose && s.compared && s.readIndex > 0:
		return fmt.Errorf("%w: the token may not write %s, which differs from the project: %s\n  Apply the change "+
			"with a token that may list and write the variables below compose/", errDenied, s, s.summary())
	case s.compose:
		return fmt.Errorf("%w: the token may not %s %s\n  Use a token that may list and write the variables below "+
			"compose/", errDenied, action, s)
	}
	return fmt.Errorf("%w: the token may not %s %s\n  Use a token that may list and write it, or add --skip Secret/%s",
		errDenied, action, s, strings.TrimPrefix(s.path, "secrets/"))
}

// differences returns the sorted names of the items that differ.
func (s *secretChange) differences() (added, changed, removed []string) {
	for _, name := range cli.SortedKeys(s.after) {
		if old, ok := s.before[name]; !ok {
			added = append(added, name)
		} else if old != s.after[name] {
			changed = append(changed, name)
		}
	}

	for _, name := range cli.SortedKeys(s.before) {
		if _, ok := s.after[name]; !ok {
			removed = append(removed, name)
		}
	}
	return added, changed, removed
}

// write stores the variables, unless they have changed since they were read. If one fails, it restores the others.
func (all secretChanges) write(ctx context.Context, c *api.Client) error {
	for _, s := range all {
		if !s.needsWrite() || s.attached {
			continue
		}

		if err := s.write(ctx, c); err != nil {
			return errors.Join(fmt.Errorf("no job was applied: write %s: %w", s, err), all.undo(ctx, c))
		}
	}
	return nil
}

func (s *secretChange) write(ctx context.Context, c *api.Client) error {
	w := api.WriteOptions{Namespace: s.namespace}
	if s.compared {
		v, err := c.PatchVariable(ctx, s.path, s.patch(), &s.readIndex, w)
		if err == nil {
			s.writtenIndex = v.ModifyIndex
		}
		return err
	}

	v, err := c.PutVariable(ctx, s.path, s.after, &s.readIndex, w)
	if err == nil {
		s.writtenIndex = v.ModifyIndex
	}
	return err
}

// patch returns the change without the values that the token does not know.
func (s *secretChange) patch() api.VariablePatch {
	p := api.VariablePatch{Set: maps.Clone(s.after)}
	maps.DeleteFunc(p.Set, func(_, value string) bool { return value == unknownValue })
	_, _, p.Remove = s.differences()
	return p
}

// revert restores a compared variable from its history, unless it has changed since it was written.
func (s *secretChange) revert(ctx context.Context, c *api.Client) error {
	history, _, err := c.VariableHistory(ctx, s.path, api.QueryOptions{Namespace: s.namespace})
	if err != nil {
		return err
	}
	if len(history) == 0 || history[0].ModifyIndex != s.writtenIndex {
		return errors.New("it has changed again")
	}

	_, err = c.RevertVariable(ctx, s.path, &s.readVersion, api.WriteOptions{Namespace: s.namespace})
	return err
}

// undo restores the variables that write has stored, unless they have changed again.
func (all secretChanges) undo(ctx context.Context, c *api.Client) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), undoTimeout)
	defer cancel()

	var failed []error
	for _, s := range all {
		var err error
		w := api.WriteOptions{Namespace: s.namespace}
		switch {
		case s.writtenIndex == 0:
		case s.readIndex == 0:
			_, err = c.DeleteVariable(ctx, s.path, &s.writtenIndex, w)
		case s.compared:
			err = s.revert(ctx, c)
		default:
			_, err = c.PutVariable(ctx, s.path, s.before, &s.writtenIndex, w)
		}
		if err != nil {
			failed = append(failed, fmt.Errorf("%s was written, and undoing that failed: %w", s, err))
		}
	}
	return errors.Join(failed...)
}

// abandon handles the failure to register a set whose Secrets have been written. It restores the variables unless jobs
// may depend on them: those of a request whose outcome is unknown, or those of a concurrent apply.
func (s *jobSet) abandon(ctx context.Context, c *api.Client, cause error) error {
	if !slices.ContainsFunc(s.secrets, func(v *secretChange) bool { return v.writtenIndex > 0 }) {
		return cause
	}

	refusals := []string{api.CodeInvalid, api.CodeForbidden, api.CodeNotFound, api.CodeConflict, api.CodeTooLarge,
		api.CodeBusy}
	var e *api.Error
	if errors.As(cause, &e) && slices.Contains(refusals, e.Code) && s.isUntouched(ctx, c) {
		return errors.Join(cause, s.secrets.undo(ctx, c))
	}
	return fmt.Errorf("the Secrets were stored and are kept, because jobs may use them: %w", cause)
}

// isUntouched reports whether the jobs certainly are as they were when the set was built.
func (s *jobSet) isUntouched(ctx context.Context, c *api.Client) bool {
	return !slices.ContainsFunc(s.Jobs, func(j api.ApplyJob) bool {
		stored, _, err := c.Job(ctx, j.Job.ID, api.QueryOptions{Namespace: j.Job.Namespace})
		if err != nil {
			return !cli.IsNotFound(err)
		}
		return stored.JobModifyIndex != j.JobModifyIndex
	})
}

// print reports the changes by the names of their items.
func (all secretChanges) print(a *cli.App, dryRun bool) {
	verb := "was"
	if dryRun {
		verb = "would be"
	}

	for _, s := range all {
		name := cli.UpperFirst(s.String())
		switch {
		case s.unreadable:
			fmt.Fprintf(a.Out, "%s is kept without comparing or adding items: the token may not read it.\n", name)
		case !s.needsWrite():
			fmt.Fprintf(a.Out, "%s is unchanged.\n", name)
		case s.readIndex == 0:
			fmt.Fprintf(a.Out, "%s %s created.\n", name, verb)
		default:
			fmt.Fprintf(a.Out, "%s %s updated: %s.\n", name, verb, s.summary())
		}

		if len(s.kept) > 0 {
			fmt.Fprintf(a.Err, "%s differs from its Secret, and keeps the stored value of %s.\n", name,
				strings.Join(s.kept, ", "))
		}
	}
}

func (s *secretChange) summary() string {
	added, changed, removed := s.differences()
	byVerb := map[string][]string{"added": added, "changed": changed, "removed": removed}

	var parts []string
	for _, verb := range cli.SortedKeys(byVerb) {
		names := slices.DeleteFunc(byVerb[verb], func(name string) bool { return name == varref.Placeholder })
		if len(names) > 0 {
			parts = append(parts, strings.Join(names, ", ")+" "+verb)
		}
	}
	return strings.Join(parts, "; ")
}

// remainingPrerequisites returns what the cluster lacks once the Secrets are written.
func (all secretChanges) remainingPrerequisites(list []state.Prerequisite) []state.Prerequisite {
	var out []state.Prerequisite
	for _, p := range list {
		i := slices.IndexFunc(all, func(s *secretChange) bool { return s.namespace == p.Namespace && s.path == p.Path })
		if i < 0 {
			out = append(out, p)
			continue
		}

		p.Items = slices.DeleteFunc(p.Items, func(name string) bool { return hasKey(all[i].after, name) })
		if len(p.Items) > 0 {
			p.Summary = fmt.Sprintf("Add %s to the Secret for %s.", strings.Join(p.Items, ", "), all[i])
			p.Command = ""
			out = append(out, p)
		}
	}
	return out
}
