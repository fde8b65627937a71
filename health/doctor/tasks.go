package doctor

import (
	"context"
	"fmt"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/health/preflight"
	"github.com/drover-io/drover/network/podprobe"
	"github.com/drover-io/drover/state"
)

// TaskNode is what the checks of a node's tasks need of it.
type TaskNode interface {
	RunningPods() []podprobe.Pod
	DNSDomain() string
	NetTable() *state.NetTable
}

// checkTasks checks that the tasks of this node can use DNS and reach the other nodes.
func (d *Doctor) checkTasks(ctx context.Context) []api.Finding {
	if d.Client == nil || d.SimulatedMachine {
		return nil
	}

	findings := probeFromTasks(ctx, podprobe.New(d.Client.Tasks.DNSDomain()), d.Client.Tasks, d.NodeID)
	for i := range findings {
		findings[i].Node = d.Config.Name
	}
	return findings
}

func probeFromTasks(ctx context.Context, p podprobe.Prober, n TaskNode, nodeID string) []api.Finding {
	pods, table := n.RunningPods(), n.NetTable()
	if len(pods) == 0 || table == nil {
		const reason = "no allocation with its own IP address is running on the node; deploy a job to check this"
		return []api.Finding{skipped(preflight.NameTaskDNS, reason), skipped(preflight.NameTaskTraffic, reason)}
	}

	dns := skipped(preflight.NameTaskDNS, "the node runs no DNS server for its tasks")
	if n.DNSDomain() != "" {
		dns = describeTaskDNS(p.DNS(ctx, pods))
	}
	findings := append(describeTaskTraffic(p.Peers(ctx, pods, table, nodeID)), dns)

	running := n.RunningPods()
	allStopped := !slices.ContainsFunc(pods, func(p podprobe.Pod) bool { return slices.Contains(running, p) })
	for i, f := range findings {
		switch {
		case f.Status != api.FindingFailed:
		case ctx.Err() != nil:
			findings[i] = skipped(f.Check, preflight.DetailOutOfTime)
		case allStopped:
			findings[i] = skipped(f.Check, "the node's allocations stopped during the check")
		}
	}
	return findings
}

func skipped(check, reason string) api.Finding {
	return api.Finding{Check: check, Status: api.FindingSkipped, Message: reason}
}

func describeTaskDNS(r podprobe.Result) api.Finding {
	if r.Err == nil {
		return api.Finding{Check: preflight.NameTaskDNS, Status: api.FindingOK,
			Message: "a task resolves the cluster's domain"}
	}

	return api.Finding{
		Check: preflight.NameTaskDNS, Status: api.FindingFailed,
		Message:  fmt.Sprintf("allocation %.8s cannot resolve names at %s: %s", r.From.AllocID, r.To, r.Err),
		Fix:      fmt.Sprintf("Allow port 53 of %s from the links dr* in the firewall. To list its rules:", r.To),
		Commands: []string{"nft list ruleset"},
	}
}

func describeTaskTraffic(results []podprobe.Result) (findings []api.Finding) {
	if len(results) == 0 {
		return []api.Finding{skipped(preflight.NameTaskTraffic, "no other connected node has a pod network")}
	}

	var reached, causes []string
	unreached := map[string][]string{} // by cause
	for _, r := range results {
		if r.Err == nil {
			reached = append(reached, r.Node)
			continue
		}
		cause := r.Err.Error()
		if unreached[cause] == nil {
			causes = append(causes, cause)
		}
		unreached[cause] = append(unreached[cause], fmt.Sprintf("%s (%s)", r.Node, r.To))
	}
	if len(causes) == 0 {
		return []api.Finding{{Check: preflight.NameTaskTraffic, Status: api.FindingOK,
			Message: "a task reaches " + preflight.List(reached)}}
	}

	for _, cause := range causes {
		findings = append(findings, api.Finding{
			Check: preflight.NameTaskTraffic, Status: api.FindingFailed,
			Message: fmt.Sprintf("tasks cannot reach %s: %s", preflight.List(unreached[cause]), cause),
			Fix: "Fix any failed reachability check first. Otherwise, allow forwarding between the links dr* in the " +
				"firewalls of both nodes. To list their rules:",
			Commands: []string{"nft list ruleset"},
		})
	}
	return findings
}
