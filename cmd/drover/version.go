package main

import (
	"context"
	"fmt"
	"io"
	"runtime"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/upgrade"
)

// clusterVersionsTimeout limits how long `version` waits for the cluster.
const clusterVersionsTimeout = 2 * time.Second

// versionView is the output of `version`.
type versionView struct {
	Version string
	Go      string
	OS      string
	Arch    string
	Commit  string `json:",omitempty"` // set only if Version does not include the commit

	Cluster []upgrade.VersionGroup `json:",omitempty"` // set only if a cluster has responded
}

func newVersionCommand(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "Version"}
	var clientOnly bool
	cmd := &cobra.Command{
		Use:   "version",
		Short: "Print the version",
		Long: `Print the version of this command. If a cluster responds within two seconds, also
list the versions of its agents. The cluster is selected as for other commands.`,
		Example:     "  drover version\n  drover version --client --json",
		Annotations: map[string]string{cli.AnnotationOffline: "true"}, // it must work with an invalid context
		Args:        cli.RangeArgs(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			v := versionView{Go: runtime.Version(), OS: runtime.GOOS, Arch: runtime.GOARCH}
			v.Version, v.Commit = cli.BuildVersion()
			if !clientOnly {
				v.Cluster = clusterVersions(cmd.Context(), a)
			}

			return s.Print(a.Out, v, func(w io.Writer) error {
				text := cli.VersionLine() + "\n"
				for _, g := range v.Cluster {
					text += cli.OneLine(fmt.Sprintf("Cluster: %s on %s", g.Version, cli.JoinNames(g.Agents))) + "\n"
				}
				_, err := io.WriteString(w, text)
				return err
			})
		},
	}
	s.AddFlags(cmd)
	cmd.Flags().BoolVar(&clientOnly, "client", false, "do not contact a cluster")
	return cmd
}

// clusterVersions returns the versions of the cluster's agents, or nil after any error. It prints no warnings.
func clusterVersions(ctx context.Context, a *cli.App) []upgrade.VersionGroup {
	ctx, cancel := context.WithTimeout(ctx, clusterVersionsTimeout)
	defer cancel()

	quiet := *a
	quiet.Err, quiet.AgentTimeout = io.Discard, clusterVersionsTimeout/4

	if quiet.SelectContext() != nil {
		return nil
	}
	c, err := quiet.Client()
	if err != nil {
		return nil
	}
	resp, err := c.AgentMembers(ctx)
	if err != nil {
		return nil
	}

	agents := map[string]upgrade.VersionedAgent{}
	for _, m := range resp.Members {
		if m.Status != api.MemberLeft {
			agents[m.ID] = upgrade.VersionedAgent{Name: m.Name, Version: m.Version}
		}
	}
	return upgrade.VersionGroups(agents)
}
