package main

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func newJobValidate(a *app) *cobra.Command {
	var f jobFile
	var s output
	cmd := &cobra.Command{
		Use:   "validate <file>",
		Short: "Validate a job file",
		Long: `Validate a job file. No cluster is needed. If one responds, the command also warns
about containers that its default network mode would put on the node's network.`,
		Example: `  drover job validate hello.nomad.hcl
  cat hello.nomad.hcl | drover job validate -
  drover job validate --json hello.nomad.hcl   # print the parsed job`,
		SuggestFor:  []string{"check", "lint"},
		Annotations: map[string]string{offline: "true"},
		Args:        arguments(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			job, err := f.parse(a, args[0])
			if err != nil {
				return err
			}
			for _, warning := range a.hostNetworkWarnings(cmd.Context(), job) {
				fmt.Fprintln(a.err, "Warning:", warning)
			}
			return s.print(a.out, job, func(w io.Writer) error {
				groups := plural(len(job.TaskGroups), "group")
				size := plural(totalCount(job), "allocation")
				if state.OnEveryNode(job.Type) {
					size = "on every node that suits it"
				}
				_, err := fmt.Fprintf(w, "Job %q is valid: %s, %s.\n", job.ID, groups, size)
				return err
			})
		},
	}
	f.addFlags(cmd)
	f.addJSONFlag(cmd, &s)
	ignore(cmd.Flags(), "vault-token", "vault-namespace")
	s.addFlags(cmd)
	return cmd
}

// defaultsTimeout bounds how long validation waits for a cluster, which it does not need.
const defaultsTimeout = 2 * time.Second

// hostNetworkWarnings returns the job's HostNetworkWarnings if the cluster in use responds and defaults to that mode.
func (a *app) hostNetworkWarnings(ctx context.Context, job *state.Job) []string {
	warnings := job.HostNetworkWarnings()
	if len(warnings) == 0 {
		return nil
	}
	var err error
	if a.saved, err = a.contextInUse(); err != nil {
		return nil
	}
	a.patience = defaultsTimeout
	c, err := a.client()
	if err != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, defaultsTimeout)
	defer cancel()
	q := api.QueryOptions{Stale: true}
	if job.Namespace != api.DefaultNamespace { // else that of the context
		q.Namespace = job.Namespace
	}
	if got, _, err := c.JobDefaults(ctx, q); err != nil || got.NetworkMode != state.NetworkHost {
		return nil
	}
	return warnings
}
