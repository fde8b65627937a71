package upgrade

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/release"
)

// maxHealthWarnings limits the problems of the cluster that a plan lists.
const maxHealthWarnings = 10

// healthWarnings returns the problems that `drover health` lists, without their consequences.
func healthWarnings(ctx context.Context, c *api.Client) []string {
	o, err := c.Overview(ctx)
	if err != nil {
		return []string{"the cluster's health is unknown: " + cli.BriefError(err)}
	}

	var warnings []string
	for _, p := range o.Problems {
		if p.Cause != "" {
			continue
		}
		if len(warnings) == maxHealthWarnings {
			return append(warnings, "`drover health` lists more problems")
		}
		warnings = append(warnings, fmt.Sprintf("`drover health` reports %s: %s", p.Subject.Name, p.What))
	}
	return warnings
}

func writePlan(w io.Writer, r *release.Release, plan *api.UpgradePlan, health []string) error {
	fields := []string{"Source", r.Source()}
	if r.Version != "" {
		fields = append(fields, "Version", r.Version)
	}
	for _, f := range r.Files {
		if f.Format == "" {
			fields = append(fields, "Binary", fmt.Sprintf("linux/%s, %s", f.Arch, f.Digest))
		}
	}
	if err := cli.WriteKeyValues(w, fields...); err != nil {
		return err
	}

	var rows [][]string
	var manual []string
	for _, n := range plan.Nodes {
		installed := "-"
		if n.Action == api.UpgradeNow || n.Action == api.UpgradeUnchanged || n.Format != "" {
			installed = installation(n.Format)
		}
		rows = append(rows, []string{n.Name, role(n.Server, n.Leader), cli.OrDash(n.Version),
			cli.OrDash(n.Arch), installed, action(n.Action)})
		if n.Action == api.UpgradeManually {
			manual = append(manual, n.Name+": "+n.Reason)
		}
	}
	fmt.Fprintln(w)
	if err := cli.WriteTable(w, "Node|Role|Version|Arch|Installation|Action", rows); err != nil {
		return err
	}
	writeManual(w, "upgraded", manual)

	warnings := slices.Concat(sourceWarnings(r), plan.Warnings, health)
	if len(warnings) > 0 {
		fmt.Fprintf(w, "\nWarnings:%s\n", bullets(warnings))
	}
	return nil
}

func sourceWarnings(r *release.Release) (warnings []string) {
	if r.PlainHTTP() {
		warnings = append(warnings, "http is not authenticated, so anyone on the network path could have replaced "+
			"the files and their checksums; prefer https or a local copy")
	}
	for _, name := range r.Missing {
		warnings = append(warnings, "SHA256SUMS lists "+name+", which is missing")
	}
	return warnings
}

func writeProcedure(w io.Writer, plan *api.UpgradePlan) {
	order := "Servers restart one at a time, the leader last"
	if slices.ContainsFunc(plan.Nodes, func(n api.UpgradePlanNode) bool { return !n.Server }) {
		order += fmt.Sprintf(", then workers in batches of %d", plan.BatchSize)
	}
	fmt.Fprintln(w, "\nEach server first saves before-upgrade.snap in its data directory.")
	fmt.Fprintf(w, "%s. Tasks keep running.\n", order)
}

func role(server, leader bool) string {
	switch {
	case leader:
		return "leader"
	case server:
		return "server"
	}
	return "worker"
}

func installation(format string) string {
	if format == "" {
		return "binary"
	}
	return format + " package"
}

func action(a api.UpgradeAction) string {
	switch a {
	case api.UpgradeOnReturn:
		return "upgrade when it returns"
	case api.UpgradeUnchanged:
		return "none, already upgraded"
	case api.UpgradeManually:
		return "upgrade by hand"
	}
	return string(a)
}

// bullets formats a list that follows a colon. The items may be untrusted.
func bullets(items []string) string {
	var b strings.Builder
	for _, item := range items {
		b.WriteString("\n  - " + cli.OneLine(item))
	}
	return b.String()
}
