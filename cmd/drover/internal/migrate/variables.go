package migrate

import (
	"context"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

// nomadVariable is a variable in Nomad's format. Lists omit the items.
type nomadVariable struct {
	Path       string
	Items      map[string]string
	Lock       *struct{}
	ModifyTime int64
}

// addVariables adds all variables of a namespace, or those that the selected jobs can use, and the namespace for them.
func (m *migration) addVariables(ctx context.Context, n nomadNamespace, policies []*nomadPolicy, all bool) error {
	list, err := listFrom[nomadVariable](ctx, m, "Variables in namespace "+n.Name, "/v1/vars", inNamespace(n.Name))
	for _, v := range list {
		grants := func(p *nomadPolicy) bool {
			return p.rights.Variable(n.Name, v.Path, state.VariableList) ||
				p.rights.Variable(n.Name, v.Path, state.VariableWrite)
		}
		if !all && !slices.ContainsFunc(policies, grants) && !m.readByJobs(n.Name, v.Path) {
			continue
		}

		if m.byKey[objectKey{kindNamespace, "", n.Name}] == nil {
			m.addNamespaces([]nomadNamespace{n})
		}
		m.add(&object{Kind: kindVariable, Namespace: n.Name, Name: v.Path}, m.planVariable)
	}
	return err
}

// readByJobs reports whether a task of a selected job can read a variable without a policy.
func (m *migration) readByJobs(namespace, path string) bool {
	for _, j := range m.selected {
		if j.Namespace != namespace || j.spec == nil {
			continue
		}
		for i := range j.spec.TaskGroups {
			g := &j.spec.TaskGroups[i]
			for k := range g.Tasks {
				if j.spec.ReadsVariable(g, &g.Tasks[k], path) {
					return true
				}
			}
		}
	}
	return false
}

func (m *migration) planVariable(ctx context.Context, o *object) (func() error, error) {
	var v nomadVariable
	err := m.nomad.read(ctx, "/v1/var/"+strings.ReplaceAll(url.PathEscape(o.Name), "%2F", "/"), o.Namespace, &v)
	switch {
	case hasStatus(err, http.StatusNotFound):
		o.Result, o.Reason = resultSkipped, "it was deleted in Nomad during this run"
		return nil, nil
	case err != nil:
		return nil, err
	case len(v.Items) == 0:
		o.Result, o.Reason = resultSkipped, "it has no items and serves only as a lock"
		return nil, nil
	case v.Lock != nil:
		o.note("its lock is held in Nomad and is not imported, so each cluster can have a holder")
	}
	if err := state.CheckVariablePath(o.Name); err != nil {
		return nil, err
	}
	stored, _, err := m.drover.Variable(ctx, o.Name, nil, api.QueryOptions{Namespace: o.Namespace})
	c, index := comparison{readErr: err}, uint64(0)
	if err == nil {
		c.same, index = maps.Equal(stored.Items, v.Items), stored.ModifyIndex
	}
	write, err := m.decide(o, c, func() error {
		return errOf(m.drover.PutVariable(ctx, o.Name, v.Items, &index, api.WriteOptions{Namespace: o.Namespace}))
	})
	if write != nil && !m.apply {
		if err := m.checkVariableWrite(ctx, o); err != nil {
			return nil, err
		}
		m.itemNames[objectKey{kindVariable, o.Namespace, o.Name}] = cli.SortedKeys(v.Items)
	}
	if o.Result == resultKept && v.ModifyTime > stored.ModifyTime {
		o.Result, o.Reason = resultConflict, "Nomad's value is newer than Drover's; --overwrite replaces Drover's"
	}
	return write, err
}
