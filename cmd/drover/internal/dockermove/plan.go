package dockermove

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

// placement is where the cluster would run the job.
type placement struct {
	*api.ApplyPlanResponse
	job  *state.Job
	home string // the node of most of it
}

// plan returns the cluster's plan as if the external volumes that Docker has were the job's own.
func (s *Survey) plan(ctx context.Context, apply Applier, mustRun bool) (placement, error) {
	setCreate := func(create bool) {
		for _, g := range s.Job.TaskGroups {
			for label, r := range g.Volumes {
				isCopied := func(v *volumeCopy) bool { return v.isExternal() && v.name == r.Source }
				if slices.ContainsFunc(s.copies, isCopied) {
					r.Create = create
					g.Volumes[label] = r
				}
			}
		}
	}
	setCreate(true)
	defer setCreate(false)

	resp, err := apply.Plan(ctx, mustRun)
	if err != nil {
		return placement{}, err
	}

	p := placement{ApplyPlanResponse: resp, job: s.Job}
	for _, v := range resp.Plan.Volumes {
		p.home = cmp.Or(p.home, v.NodeID)
	}
	for _, c := range resp.Jobs[0].Placements {
		p.home = cmp.Or(p.home, c.NodeID)
	}
	p.home = cmp.Or(p.home, s.NodeID())
	return p, nil
}

func (p placement) planned(volume string) (api.PlannedVolume, bool) {
	i := slices.IndexFunc(p.Plan.Volumes, func(v api.PlannedVolume) bool { return v.Name == volume })
	if i < 0 {
		return api.PlannedVolume{}, false
	}
	return p.Plan.Volumes[i], true
}

// nodeOf returns the node for a volume. The plan has none for those of single replicas.
func (p placement) nodeOf(v *volumeCopy) string {
	planned, _ := p.planned(v.name)
	return cmp.Or(planned.NodeID, p.nodeOfReplica(v.group, v.index))
}

// nodeOfReplica returns the node of an allocation. The plan omits those that wait for a dependency.
func (p placement) nodeOfReplica(group string, index int) string {
	volumes := p.job.Group(group).Volumes
	for _, label := range slices.Sorted(maps.Keys(volumes)) {
		if v, _ := p.planned(volumes[label].Source); v.NodeID != "" {
			return v.NodeID
		}
	}

	for _, c := range p.Jobs[0].Placements {
		if strings.HasSuffix(c.Name, fmt.Sprintf(".%s[%d]", group, index)) {
			return c.NodeID
		}
	}
	return p.home
}

// needsDocker returns why a group must run on Docker's machine, or "".
func (s *Survey) needsDocker(group string) string {
	i := slices.IndexFunc(s.inPlace, func(m placedMount) bool { return m.group == group })
	hasPort := func(n state.Network) bool { return len(n.ReservedPorts) > 0 || n.Mode == state.NetworkHost }
	switch g := s.Job.Group(group); {
	case s.node == nil || g == nil:
		return ""
	case i >= 0:
		return "it would lack " + s.inPlace[i].path
	case !s.AllowMoves && slices.ContainsFunc(g.Networks, hasPort):
		return "its address would change; to accept that, add --allow-moves"
	}
	return ""
}

// checkPlacement refuses a plan that does not fit, or takes a service away from its address or its directory.
func (s *Survey) checkPlacement(ctx context.Context, p placement) error {
	for _, g := range s.Job.TaskGroups {
		if reason, node := s.needsDocker(g.Name), p.nodeOfReplica(g.Name, 0); reason != "" && node != s.node.ID {
			return fmt.Errorf("nothing was moved because service %q would run on node %s instead of %s: %s\n  Check "+
				"its constraints, and the eligibility and room in `drover node status %[3]s`", g.Name, s.nodeName(node),
				s.node.Name, reason)
		}
	}
	return s.checkSpace(ctx, p)
}

func (s *Survey) nodeName(id string) string {
	if i := slices.IndexFunc(s.nodes, func(n *state.Node) bool { return n.ID == id }); i >= 0 {
		return s.nodes[i].Name
	}
	return id
}

// describe returns the plan as the user reads it.
func (s *Survey) describe(p placement, ports handover) string {
	var text strings.Builder
	line := func(format string, args ...any) { fmt.Fprintf(&text, "  "+format+".\n", args...) }

	destination := "the cluster"
	if p.home != "" {
		destination = "node " + s.nodeName(p.home)
	}
	fmt.Fprintf(&text, "Project %q moves from Docker on %s (%s) to %s.\n", s.Job.ID, s.info.Name, s.dockerDir(),
		destination)
	for _, b := range s.builds {
		line("%s", b.describe())
	}
	for _, v := range s.copies {
		var sources []string
		for _, p := range v.parts {
			sources = append(sources, p.String())
		}
		line("Volume %q gets a copy of %s (%s)", v.name, strings.Join(sources, " and "), cli.Bytes(v.size))

		if v.existing == stale && s.earlier.Used {
			line("The earlier copy in %q is deleted, and what was written to it on Drover is lost. `drover volume "+
				"orphans` lists it for up to seven days", v.name)
		}
	}
	for _, note := range s.notes {
		line("%s", cli.UpperFirst(note))
	}

	switch {
	case len(ports.published) == 0:
	case s.node != nil && p.home == s.node.ID:
		line("Docker releases %s", describePorts(ports.published))
	default:
		line("The project no longer answers at %s of %s; point its clients to the cluster",
			describePorts(ports.published), s.info.Name)
	}

	text.WriteString("The project is down while its data is copied. Docker keeps its containers and its data.\n")
	return text.String()
}
