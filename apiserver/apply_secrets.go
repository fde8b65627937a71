package apiserver

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apply"
	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/state"
)

// boundSecrets is what the Kubernetes Secrets of a request add to its apply.
type boundSecrets struct {
	boundValues
	changed []api.Variable      // the values of writes
	names   map[string][]string // of the items that the variables will have, by NAMESPACE/PATH
}

// bindSecrets compares the Secrets of a request with their variables, and sets req.secrets.
func (c *call) bindSecrets(snap *state.Snapshot, req *applyEnvelope) error {
	switch {
	case len(req.Secrets) > maxAppliedVariables:
		return api.NewError(api.CodeTooLarge, "apply them in several batches",
			"the request has %d Secrets, the limit is %d", len(req.Secrets), maxAppliedVariables)
	case req.Allow.Secrets && req.Allow.KeptSecrets:
		return api.NewError(api.CodeInvalid, "omit one of them", "Allow.Secrets and KeptSecrets contradict each other")
	}

	req.secrets = boundSecrets{names: map[string][]string{}}
	for _, given := range req.Secrets {
		given.Namespace = cmp.Or(given.Namespace, api.DefaultNamespace)
		s := apply.Secret{ApplySecret: given, Allow: req.Allow, FromGit: req.Git != nil}
		if err := c.bindSecret(snap, s, &req.secrets); err != nil {
			return err
		}
	}
	return nil
}

func (c *call) bindSecret(snap *state.Snapshot, s apply.Secret, to *boundSecrets) error {
	name := s.Namespace + "/" + s.Path
	if _, isRepeated := to.names[name]; isRepeated {
		return api.NewError(api.CodeInvalid, "", "the request has several Secrets for variable %s", s.Path)
	}
	if err := errs.First(state.CheckVariablePath(s.Path), checkItems(s.Path, s.Items)); err != nil {
		return err
	}

	old := snap.Variable(s.Namespace, s.Path)
	s.Exists, s.MayCompare = old != nil, c.mayCompare(snap, s.Namespace, s.Path)
	s.MayList = c.grant.Variable(s.Namespace, s.Path, state.VariableList)
	s.MayWrite = c.grant.Variable(s.Namespace, s.Path, state.VariableWrite)
	if s.Exists && s.MayCompare {
		c.audit("variable "+name, nil) // as for compareVariable
		stored, err := c.s.decryptVariable(snap, old)
		if err != nil {
			return err
		}
		s.Stored = stored.Items
	}

	items, plan, err := s.Plan()
	if errors.Is(err, api.ErrForbidden) {
		c.audit("variable "+name, err)
	}
	to.plan, to.names[name] = append(to.plan, plan), slices.Sorted(maps.Keys(s.Stored))
	if err != nil || items == nil {
		return err
	}

	if err := c.checkVariableReaders(s.Namespace, s.Path); err != nil {
		return err
	}
	if err := checkItems(s.Path, items); err != nil { // the stored items count too
		return err
	}
	next, err := c.sealNext(snap, api.ApplyVariable{Namespace: s.Namespace, Path: s.Path, Items: items})
	if err != nil {
		return err
	}

	put := state.PutVariable{Variable: next, CheckIndex: new(uint64), Changes: c.s.keyChanges(snap, next, items)}
	if old != nil {
		*put.CheckIndex = old.LastIndex()
	}
	to.writes, to.names[name] = append(to.writes, put), slices.Sorted(maps.Keys(items))
	to.changed = append(to.changed,
		api.Variable{VariableMetadata: api.VariableMetadata{Namespace: s.Namespace, Path: s.Path}, Items: items})
	return nil
}

// hasOnlySecrets reports whether a request is for manifests without workloads.
func (req *applyEnvelope) hasOnlySecrets() bool {
	return len(req.Secrets) > 0 && len(req.Jobs)+len(req.Stops)+len(req.Variables) == 0
}

// planOnlySecrets makes all checks of a request without jobs, and leaves its writes in req.secrets.
func (c *call) planOnlySecrets(req *applyEnvelope) (api.Plan, error) {
	snap := c.s.b.State.Snapshot()
	if _, _, err := c.checkOrigins(snap, req, nil); err != nil {
		return api.Plan{}, err
	}
	if err := c.bindSecrets(snap, req); err != nil {
		return api.Plan{}, err
	}

	snap = c.s.b.State.Snapshot() // it has the data key
	c.index = snap.Index()
	for i := range req.secrets.writes {
		req.secrets.writes[i].Time = c.s.b.Now()

		var err error
		if snap, err = tryCommand(snap, req.secrets.writes[i]); err != nil {
			return api.Plan{}, applyError(err)
		}
	}
	return api.Plan{Secrets: req.secrets.plan}, nil
}

// applyOnlySecrets writes the variables one by one, because state.ApplyJobs needs a job. A repeated request completes
// an interrupted one.
func (c *call) applyOnlySecrets(req *applyEnvelope) (*api.ApplyResponse, error) {
	plan, err := c.planOnlySecrets(req)
	if err != nil {
		return nil, err
	}

	for _, put := range req.secrets.writes {
		if _, err := c.commit(put); err != nil {
			return nil, applyError(err)
		}
	}
	out := c.applyResponse(nil)
	out.Plan = plan
	return out, nil
}

// missingFor returns what the cluster lacks for jobs. snap must have the variables of their request.
func (c *call) missingFor(snap *state.Snapshot, req *applyEnvelope, jobs []*state.Job) []state.Prerequisite {
	if c.s.b.Decider.Prerequisites == nil {
		return nil
	}
	for _, job := range jobs {
		snap = c.withClaims(snap, job)
	}

	missing := c.s.b.Decider.Prerequisites(snap, jobs, func(v *state.Variable) []string {
		if names := req.secrets.names[v.Namespace+"/"+v.Path]; names != nil {
			return names
		}
		return c.readableItemNames(snap, v)
	})

	// The next apply would refuse an item that was added only to the variable.
	for i, p := range missing {
		if req.secrets.names[p.Namespace+"/"+p.Path] != nil && len(p.Items) > 0 {
			missing[i].Summary = fmt.Sprintf("Add %s to the Secret for %s.", strings.Join(p.Items, ", "),
				apply.DescribeVariable(p.Namespace, p.Path))
			missing[i].Command = ""
		}
	}

	// A check does not bind the secrets of a project.
	return slices.DeleteFunc(missing, func(p state.Prerequisite) bool {
		return slices.ContainsFunc(req.Jobs, func(a appliedJSON) bool {
			return a.Project != nil && a.Project.Values[p.Path] != nil
		})
	})
}
