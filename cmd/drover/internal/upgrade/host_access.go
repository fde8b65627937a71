package upgrade

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/auth"
	"github.com/drover-io/drover/auth/hostaccess"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

// hostAccessLevel is the feature level of the release that introduced auth.PolicyHostAccess.
const hostAccessLevel = 8

// writeHostAccess names the jobs that will need auth.PolicyHostAccess after the upgrade. The servers do not know the
// rule yet, so it is applied here, to a snapshot of their state.
func writeHostAccess(ctx context.Context, w io.Writer, c *api.Client) error {
	if info, err := c.AccessInfo(ctx); err == nil && info.Level >= hostAccessLevel {
		return nil
	}

	snap, err := readState(ctx, c)
	if err != nil {
		_, err = fmt.Fprintf(w, "\nWarning: cannot tell which jobs will need the policy %s: %s.\n",
			auth.PolicyHostAccess, cli.BriefError(err))
		return err
	}

	rows := privilegedJobs(snap)
	if len(rows) == 0 {
		return nil
	}

	fmt.Fprintf(w, "\nThese jobs keep running, but changing them will need the policy %s:\n", auth.PolicyHostAccess)
	if err := cli.WriteTable(w, "Job|Namespace|Submitted By|Uses", rows); err != nil {
		return err
	}
	_, err = fmt.Fprintf(w, "Management tokens and root on a server need nothing. Once the servers are upgraded, "+
		"grant it to others with:\n  %s\n", strings.Join(grantCommands(snap), "\n  "))
	return err
}

// grantCommands returns the command that gives host access to a token, and one for each Git source that will need it.
func grantCommands(snap *state.Snapshot) []string {
	commands := []string{"drover acl token update NAME --policy " + auth.PolicyHostAccess}
	for src := range snap.StackSources("*") {
		rights := auth.SourceRights(snap, src.Settings.Policy)
		if rights == nil || rights.Allows(api.CapHostAccess, src.Namespace) {
			continue
		}

		isPrivileged := func(job *state.Job) bool {
			version, _ := hostaccess.StoredUses(snap, rights, job)
			return version != nil
		}
		if slices.ContainsFunc(slices.Collect(snap.JobsOfStack(src.Namespace, src.Name)), isPrivileged) {
			policies := wording.ShellQuote(src.Settings.Policy + "," + auth.PolicyHostAccess)
			commands = append(commands, wording.Command("stack follow --policy "+policies, src.Namespace, src.Name))
		}
	}
	return commands
}

// readState returns the cluster's state, with the policies that are attached to jobs, which a snapshot file encrypts.
func readState(ctx context.Context, c *api.Client) (*state.Snapshot, error) {
	file, _, err := c.SaveSnapshot(ctx, false)
	if err != nil {
		return nil, err
	}
	defer file.Close()

	snap, err := state.ReadSnapshot(file)
	if err != nil {
		return nil, err
	}
	policies, _, err := c.ACLPolicies(ctx, api.QueryOptions{})
	if err != nil {
		return nil, err
	}

	for _, p := range policies {
		if p.JobACL == nil {
			continue
		}

		var result any
		snap, result = snap.With(snap.Index()+1, snap.LeadTerm(), state.PutACLPolicy{Policy: &p.ACLPolicy})
		if err, failed := result.(error); failed {
			return nil, err
		}
	}
	return snap, nil
}

// privilegedJobs returns a row for each job that a developer will no longer be able to change.
func privilegedJobs(snap *state.Snapshot) (rows [][]string) {
	developer := auth.RightsOf(auth.Policy(snap, "developer"))
	for job := range snap.Jobs() {
		if job.ParentID != "" { // its parent is listed
			continue
		}
		if version, uses := hostaccess.StoredUses(snap, developer, job); version != nil {
			rows = append(rows, []string{job.ID, job.Namespace, cli.OrDash(job.SubmittedBy), strings.Join(uses, "; ")})
		}
	}
	return rows
}
