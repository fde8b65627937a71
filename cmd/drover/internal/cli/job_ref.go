package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/wording"
)

// ResolveJobForWrite finds the job that a command modifies. Unlike read commands it does not accept a prefix, which
// could match a different job once the intended one is gone.
func (a *App) ResolveJobForWrite(ctx context.Context, c *api.Client, name string) (api.JobListItem, error) {
	job, err := c.FindJob(ctx, name, api.QueryOptions{})
	if errors.Is(err, api.ErrForbidden) && a.CurrentNamespace() != api.AllNamespaces {
		return a.unlistedJob(ctx, c, name)
	}
	if IsNotFound(err) {
		if near, ok := findSimilarJob(ctx, c, name); ok {
			job, err = near, nil
		}
	}
	if err != nil || job.ID == name {
		return job, err
	}
	return job, a.ConfirmNearMatch("job", name, job.ID)
}

// unlistedJob describes a job for a caller without list-jobs, which no change requires. Without read-job too, the
// result has only the ID and the namespace.
func (a *App) unlistedJob(ctx context.Context, c *api.Client, id string) (api.JobListItem, error) {
	j, _, err := c.Job(ctx, id, api.QueryOptions{})
	if errors.Is(err, api.ErrForbidden) {
		return api.JobListItem{ID: id, Namespace: cmp.Or(a.CurrentNamespace(), api.DefaultNamespace)}, nil
	} else if err != nil {
		return api.JobListItem{}, err
	}

	return api.JobListItem{
		ID: j.ID, Name: j.Name, Namespace: j.Namespace, Type: j.Type, Version: j.Version, ParentID: j.ParentID,
		Stop: j.Stop, Status: j.Status, JobSummary: j.JobSummary, JobModifyIndex: j.JobModifyIndex,
		Periodic: j.Periodic != nil, ParameterizedJob: j.ParameterizedJob != nil,
	}, nil
}

// JobShadowsID reports whether word could be a prefix of an ID, but is the name of a job, such as "db". The job then
// takes precedence.
func JobShadowsID(ctx context.Context, c *api.Client, word string, q api.QueryOptions) (bool, error) {
	const fullID = 36
	if len(word) >= fullID || strings.Trim(word, "0123456789abcdef-") != "" {
		return false, nil
	}

	// Unlike a read of the job, a list also works across namespaces.
	list := q
	list.Prefix, list.Filter = word, fmt.Sprintf("ID == %q", word)
	jobs, _, err := api.All(ctx, c.Jobs, list)
	if !errors.Is(err, api.ErrForbidden) {
		return len(jobs) > 0, err
	}

	_, _, err = c.Job(ctx, word, q)
	if IsNotFound(err) || errors.Is(err, api.ErrForbidden) {
		return false, nil
	}
	return err == nil, err
}

// findSimilarJob returns a job with a name similar to name. It considers only the first 1,000 jobs.
func findSimilarJob(ctx context.Context, c *api.Client, name string) (api.JobListItem, bool) {
	jobs, _, err := c.Jobs(ctx, api.QueryOptions{PerPage: 1000})
	if err != nil {
		return api.JobListItem{}, false // the caller reports its not-found error
	}
	var names []string
	for _, j := range jobs {
		names = append(names, j.ID)
	}
	at := slices.Index(names, wording.Nearest(name, names))
	if at < 0 {
		return api.JobListItem{}, false
	}
	return jobs[at], true
}

// ConfirmNearMatch asks whether the user meant a near match of a name that does not exist, and fails without a
// terminal. It ignores --yes, which was given for the typed name only.
func (a *App) ConfirmNearMatch(kind, typed, near string) error {
	if IsTerminal(a.In) {
		return a.Confirm(fmt.Sprintf("The %s %q does not exist. Did you mean %q?", kind, typed, near))
	}
	return fmt.Errorf("%s %q does not exist; did you mean %q?\n  Commands that make changes require the full name: %s",
		kind, typed, near, RewriteCommandLine(a.Cmd, typed, near))
}

// RewriteCommandLine returns the command line as typed, with one argument replaced and the token removed.
func RewriteCommandLine(cmd *cobra.Command, old, replacement string) string {
	words := []string{cmd.CommandPath()}
	cmd.Flags().Visit(func(f *pflag.Flag) {
		values := []string{f.Value.String()}
		if slice, ok := f.Value.(pflag.SliceValue); ok {
			values = slice.GetSlice()
		}
		for _, v := range values {
			switch {
			case f.Name == "token":
			case f.Value.Type() == "bool" && v == "true":
				words = append(words, "--"+f.Name)
			default:
				words = append(words, "--"+f.Name+"="+ShellQuote(v))
			}
		}
	})
	for _, arg := range cmd.Flags().Args() {
		if name, path, _ := strings.Cut(arg, ":"); name == old { // matches both "api" and "api:/local"
			arg, old = strings.TrimSuffix(replacement+":"+path, ":"), ""
		}
		words = append(words, ShellQuote(arg))
	}
	return strings.Join(words, " ")
}

// CommandLine returns a command to suggest for the object id in a namespace. It includes --namespace if the command
// would otherwise act on an object of the same name in another namespace.
func (a *App) CommandLine(command, namespace, id string) string {
	if region := a.RequestedRegion(); region != "" && a.grouped() && !a.AllRegions() {
		command += " --region " + ShellQuote(region)
	}
	if namespace != cmp.Or(a.Env("NAMESPACE"), a.Context.Namespace, api.DefaultNamespace) {
		command += " --namespace " + ShellQuote(namespace)
	}
	return wording.Command(command, "", id)
}
