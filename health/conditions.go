package health

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status"
	"github.com/drover-io/drover/status/condition"
)

// FailureTolerance returns how many more voters can fail, counting those that are alive but do not replicate as failed.
func FailureTolerance(cluster *state.ClusterHealth) int {
	stopsVoter := func(c state.Condition) bool { return condition.KindOf(c.Code).StopsVoter }

	tolerance := cluster.MayFail
	for _, s := range cluster.Servers {
		if s.Alive && s.Voter && slices.ContainsFunc(cluster.Conditions[s.ID], stopsVoter) {
			tolerance--
		}
	}
	return max(0, tolerance)
}

func isLogFailure(c state.Condition) bool { return c.Code == state.ConditionRaftLogFailing }

// logsWithoutQuorum returns the voters that cannot write their logs, if that alone prevents a quorum.
func logsWithoutQuorum(cluster *state.ClusterHealth) (ids []string) {
	for _, s := range cluster.Servers {
		if s.Voter && slices.ContainsFunc(cluster.Conditions[s.ID], isLogFailure) {
			ids = append(ids, s.ID)
		}
	}

	if cluster.Voters-len(ids) > cluster.Voters/2 {
		return nil
	}
	return ids
}

// checkConditions reports the conditions of ready nodes and live servers. Their times are wall-clock times.
func (o *overview) checkConditions() {
	o.checkDuplicates()
	o.checkLogForwarding()
	o.checkImages()
	for n := range o.snap.Nodes() {
		if n.Status != state.NodeStatusReady {
			continue
		}
		for _, c := range n.Conditions {
			o.addCondition(nodeProblem(n, c), c)
		}
	}

	cluster := &o.out.Cluster
	for _, s := range cluster.Servers {
		n, all := o.snap.Node(s.ID), cluster.Conditions[s.ID]
		logFails := slices.ContainsFunc(all, isLogFailure)

		for _, c := range all {
			listedWithNode := n != nil && n.Status == state.NodeStatusReady && n.HasCondition(c.Code)
			causeIsKnown := logFails && c.Code == state.ConditionNotReplicating
			outdated := c.Code == state.ConditionIssuerFailing && !s.Leader // only the leader contacts issuers
			if s.Alive && !listedWithNode && !causeIsKnown && !outdated {
				o.addCondition(describe(state.ProblemServer, serverSubject(s), c), c)
			}
		}
	}

	cluster.Conditions = maps.Clone(cluster.Conditions)
	for id, all := range cluster.Conditions {
		cluster.Conditions[id] = slices.DeleteFunc(condition.WithoutDiskUsers(all), o.hides)
	}
}

// hides reports whether a condition concerns a volume or client that the reader cannot see, or something deleted.
func (o *overview) hides(c state.Condition) bool {
	if c.Code == state.ConditionRequestsLimited {
		return !o.visible(c.Subject)
	}
	if c.Code == state.ConditionIssuerFailing {
		issuer, _, _ := strings.Cut(c.Subject, " ")
		return o.snap.SSOIssuer(issuer) == nil
	}

	key := condition.VolumeOf(c)
	if key == "" {
		return false
	}
	v := o.snap.Volume(key)
	return v == nil || !o.visible(v.Namespace)
}

// addCondition adds the problem p of a machine's condition, as a problem of its volume if it concerns one.
func (o *overview) addCondition(p state.Problem, c state.Condition) {
	if kind := condition.KindOf(c.Code); kind.InFingerprint || kind.Combined || o.hides(c) {
		return
	}

	if key := condition.VolumeOf(c); key != "" {
		v, machine := o.snap.Volume(key), p.Subject
		p = describe(state.ProblemVolume, volumeSubject(v), c)
		p.Why += " Reported by " + machine.Name + "."
		p.NodeIDs = []string{cmp.Or(v.NodeID, machine.ID)}
		p.Suggestions = []state.Suggested{
			{Text: "View the volume", Command: wording.Command("volume status", v.Namespace, v.Name)},
		}
		if c.Subject == condition.WorkUnmount+": "+key {
			p.Suggestions = append(p.Suggestions, state.Suggested{
				Text:    "Release it without its plugin",
				Command: wording.Command("volume detach --force", v.Namespace, v.Name, machine.Name),
			})
		}
	}
	o.nameDiskUsers(&p, c)
	o.out.Problems = append(o.out.Problems, p)
}

// conditionSince returns when the node that has a problem raised the problem's condition, or 0.
func (o *overview) conditionSince(p *state.Problem) int64 {
	if p.Condition == "" || p.Subject.Type != "node" {
		return 0
	}
	for _, c := range o.snap.Node(p.Subject.ID).Conditions {
		if c.Code == p.Condition {
			return c.Since
		}
	}
	return 0
}

func nodeProblem(n *state.Node, c state.Condition) state.Problem {
	p := describe(state.ProblemNode, status.NodeSubject(n), c)
	stopsAllocations := slices.Contains(condition.KindOf(c.Code).Causes, state.ProblemFailing)
	if stopsAllocations && n.Drain == nil {
		p.Suggestions = []state.Suggested{
			{Text: "Move its allocations to other nodes", Command: wording.Command("node drain", "", n.Name)},
		}
	}
	return p
}

func describe(problemKind string, subject state.Subject, c state.Condition) state.Problem {
	kind := condition.KindOf(c.Code)
	return state.Problem{
		Kind: problemKind, Condition: c.Code, Subject: subject, Since: c.Since,
		What: subject.Type + " " + kind.Summary,
		Why:  strings.TrimSpace(string(c.Code) + ": " + c.Message + ". " + kind.Advice),
	}
}

// nameDiskUsers adds the allocations that fill a disk to its problem, as far as the reader may see them.
func (o *overview) nameDiskUsers(p *state.Problem, c state.Condition) {
	for _, u := range condition.DiskUsers(c) {
		a := o.snap.Alloc(u.AllocID)
		if a == nil || !o.visible(a.Namespace) {
			continue
		}

		id := a.ID[:8]
		p.Why += fmt.Sprintf(" Allocation %s of job %s/%s uses %s.", id, a.Namespace, a.JobID, u.Amount)
		if len(p.Suggestions) > 0 {
			continue
		}

		p.Suggestions = []state.Suggested{
			{Text: "List the files of allocation " + id, Command: wording.Command("alloc fs ls", a.Namespace, id)},
		}
		j := o.snap.JobVersion(a.Namespace, a.JobID, a.JobVersion)
		switch {
		case a.TerminalClient():
			p.Suggestions = append(p.Suggestions, state.Suggested{
				Text:    "Delete finished batch jobs and replaced allocations, with their files",
				Command: "drover system gc",
			})
		case j != nil && !j.Group(a.TaskGroup).EphemeralDisk.Sticky: // a replacement would inherit a sticky disk
			p.Suggestions = append(p.Suggestions, state.Suggested{
				Text: "Replace it, which discards its files", Command: wording.Command("alloc stop", a.Namespace, id),
			})
		}
	}
}
