package apiserver

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// prerequisitePlacement is the kind of a prerequisite for allocations that the scheduler would not place.
const prerequisitePlacement = "placement"

// jobSnapshot returns the state from which a submitted job gets the defaults of its namespace.
func (c *call) jobSnapshot() *state.Snapshot { return cmp.Or(c.previewed, c.s.b.State.Snapshot()) }

// previewNamespaces returns a private snapshot with the namespaces that a check assumes.
func (c *call) previewNamespaces(snap *state.Snapshot, req *applyEnvelope) (*state.Snapshot, error) {
	if len(req.Preview.Namespaces) > len(req.Jobs) {
		return nil, api.NewError(api.CodeInvalid, "send only the namespaces of the jobs",
			"Preview has more namespaces than the request has jobs")
	}

	for _, n := range req.Preview.Namespaces {
		if !c.grant.Allows(api.CapOperatorWrite, "") {
			return nil, api.NewError(api.CodeForbidden, "use a management token",
				"the token may not change namespace %q", n.Name)
		}

		n.Isolated = n.Isolated || snap.IsolatedByDefault(n.Name)
		err := n.Validate()
		if err == nil {
			snap, err = tryCommand(snap, state.PutNamespace{Namespace: &n, Time: c.s.b.Now()})
		}
		if err != nil {
			return nil, api.NewError(api.CodeConflict, "", "namespace %q: %s", n.Name, trimErrorKind(err))
		}
		c.previewed = snap
	}
	return snap, nil
}

// previewPolicies returns a private snapshot with the policies that a check assumes.
func (c *call) previewPolicies(snap *state.Snapshot, policies []state.ACLPolicy) (*state.Snapshot, error) {
	if len(policies) > 0 && !c.grant.Allows(api.CapACLWrite, "") {
		return nil, api.NewError(api.CodeForbidden, "use a management token", "the token may not change policies")
	}

	for _, p := range policies {
		err := p.Validate()
		if err == nil {
			snap, err = tryCommand(snap, state.PutACLPolicy{Policy: &p, Time: c.s.b.Now()})
		}
		if err != nil {
			return nil, api.NewError(api.CodeConflict, "", "policy %q: %s", p.Name, trimErrorKind(err))
		}
	}
	return snap, nil
}

// stoppedRejections returns for each job why registering them in order, as stopped, would refuse it.
func (c *call) stoppedRejections(snap *state.Snapshot, jobs []*state.Job) []error {
	for _, job := range jobs {
		snap = c.withClaims(snap, job)
	}
	return snap.TryRegistrations(jobs, true, c.s.b.Now())
}

// unplaced returns the groups that would not be placed if the jobs were started in order. It leaves out the jobs for
// which a known prerequisite already explains that.
func (c *call) unplaced(snap *state.Snapshot, jobs []*state.Job, known []state.Prerequisite) []state.Prerequisite {
	explained := explainedJobs(known)

	var keys []state.JobKey
	for _, job := range jobs {
		snap = c.withClaims(snap, job)
		keys = append(keys, state.JobKey{Namespace: job.Namespace, ID: job.ID})
	}
	views, err := c.s.b.Decider.PlanApply(snap, applyAll(snap, jobs, nil, c.s.b.Now()), c.s.b.Now())
	if err != nil {
		return []state.Prerequisite{{Kind: prerequisitePlacement, Jobs: keys,
			Summary: "The placement cannot be predicted: " + trimErrorKind(err) + "."}}
	}

	var out []state.Prerequisite
	for i, view := range views {
		if view.Explanation == nil || explained[keys[i]] {
			continue
		}

		c.redactPlan(view)
		for _, g := range view.Explanation.Groups {
			if g.Unplaced > 0 {
				out = append(out, state.Prerequisite{Kind: prerequisitePlacement, Jobs: keys[i : i+1],
					Summary: describeUnplaced(g)})
			}
		}
	}
	return out
}

// prerequisiteKillTimeout is the kind of the entry for max_kill_timeout, which excludes no node.
const prerequisiteKillTimeout = "kill timeout"

// explainedJobs returns the jobs with a prerequisite that may keep them from being placed.
func explainedJobs(known []state.Prerequisite) map[state.JobKey]bool {
	unrelated := []string{state.PrerequisiteVariable, state.PrerequisiteSetting, state.PrerequisiteEntryPoint,
		state.PrerequisiteMiddleware, state.PrerequisitePolicy, prerequisiteKillTimeout}
	explained := map[state.JobKey]bool{}
	for _, p := range known {
		for _, key := range p.Jobs {
			explained[key] = explained[key] || !slices.Contains(unrelated, p.Kind)
		}
	}
	return explained
}

func describeUnplaced(g state.GroupExplanation) string {
	var reasons []string
	for _, r := range g.Reasons {
		reasons = append(reasons, r.Detail)
	}
	return fmt.Sprintf("If all jobs start on the present nodes, %d of %d allocations of group %q cannot be placed: %s.",
		g.Unplaced, g.Wanted, g.TaskGroup, strings.Join(append(reasons, g.Waits...), "; "))
}
