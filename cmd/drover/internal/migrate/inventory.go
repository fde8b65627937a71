package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// list finds the objects to import and adds their steps. It writes nothing.
func (m *migration) list(ctx context.Context) error {
	m.byKey, m.itemNames, m.policies = map[objectKey]*object{}, map[objectKey][]string{}, map[string]string{}
	if err := m.checkDrover(ctx); err != nil {
		return err
	}
	fmt.Fprintf(m.progress, "Reading Nomad at %s.\n", m.nomad.display)
	acls, err := m.checkToken(ctx)
	if err != nil {
		return err
	}
	all, err := m.listNamespaces(ctx)
	if err != nil {
		return err
	}
	namespaces := slices.DeleteFunc(slices.Clone(all), func(n nomadNamespace) bool {
		return m.namespace != "" && n.Name != m.namespace
	})
	if err := m.listJobs(ctx, namespaces); err != nil {
		return err
	}
	namespaces = slices.DeleteFunc(namespaces, func(n nomadNamespace) bool {
		return len(m.jobs) > 0 && !slices.ContainsFunc(m.selected, func(j *nomadJob) bool {
			return j.Namespace == n.Name
		})
	})
	m.addNamespaces(namespaces)
	if err := m.addNodePools(ctx); err != nil {
		return err
	}
	var policies []*nomadPolicy
	if acls {
		if policies, err = m.addACLs(ctx); err != nil {
			return err
		}
	}
	for _, n := range all {
		if err := m.addContents(ctx, n, policies); err != nil {
			return err
		}
	}
	m.addJobs()
	if err := m.compareScheduler(ctx); err != nil {
		return err
	}
	return m.listRegions(ctx)
}

// addContents adds the variables of a namespace and reports its volumes. Of a namespace that is not selected, it adds
// only the variables that policies grant to the selected jobs.
func (m *migration) addContents(ctx context.Context, n nomadNamespace, policies []*nomadPolicy) error {
	if m.byKey[objectKey{kindNamespace, "", n.Name}] != nil {
		return errors.Join(m.addVariables(ctx, n, policies, len(m.jobs) == 0), m.listVolumes(ctx, n.Name))
	}

	grants := func(p *nomadPolicy) bool { return p.rights.Allows(api.CapVariables, n.Name) }
	if !slices.ContainsFunc(policies, grants) {
		return nil
	}
	return m.addVariables(ctx, n, policies, false)
}

// checkDrover returns an error if the destination cannot be reached or rejects the token.
func (m *migration) checkDrover(ctx context.Context) error {
	self, _, err := m.drover.ACLSelf(ctx, api.QueryOptions{})
	if err != nil {
		return err
	}
	if !self.Open && !self.Management && len(self.Namespaces) == 0 {
		return errors.New("you have no permissions in any namespace of the Drover cluster\n" +
			"  Set DROVER_TOKEN or --token, or run `drover login`; this command sends NOMAD_TOKEN only to Nomad")
	}
	m.self = self

	agent, err := m.drover.AgentSelf(ctx)
	if errors.Is(err, api.ErrForbidden) {
		return nil
	} else if err != nil {
		return err
	}
	m.region = agent.Region
	return nil
}

// checkToken reports whether Nomad enforces ACLs. Nomad silently omits from its lists what a token may not read, so
// only a management token proves that they are complete.
func (m *migration) checkToken(ctx context.Context) (acls bool, err error) {
	var self struct{ AccessorID, Type string }
	err = m.nomad.read(ctx, "/v1/acl/token/self", "", &self)
	_, responded := errors.AsType[*statusError](err)
	switch {
	case self.AccessorID == "acls-disabled", responded && strings.Contains(err.Error(), "ACL support disabled"):
		return false, nil
	case err != nil && (!responded || endsRun(ctx, err)):
		return false, err
	case err != nil && m.nomad.token != "":
		return false, fmt.Errorf("the token is rejected by Nomad at %s\n"+
			"  Set NOMAD_TOKEN or --nomad-token to the Secret ID of a management token", m.nomad.display)
	case self.Type != state.TokenManagement:
		m.report.Unread = append(m.report.Unread, "Whatever the token may not list: Nomad omits such namespaces, node "+
			"pools, policies, roles, variables and jobs without an error. Set NOMAD_TOKEN to a management token.")
	}
	return true, nil
}

// listFrom reads a list from Nomad. A list that Nomad refuses is recorded in the report, under the given title.
// Older releases lack some lists, which are then empty.
func listFrom[T any](ctx context.Context, m *migration, title, path string, query url.Values) ([]T, error) {
	items, err := listAll[T](ctx, m.nomad, path, query)
	switch {
	case err == nil || endsRun(ctx, err):
		return items, err
	case len(items) > 0 || !hasStatus(err, http.StatusNotFound) && !hasStatus(err, http.StatusNotImplemented):
		m.report.Unread = append(m.report.Unread, fmt.Sprintf("%s: %v.", title, err))
	}
	return items, nil
}

// limited reports whether the user has selected a part of the cluster.
func (m *migration) limited() bool { return len(m.jobs) > 0 || m.namespace != "" }

// listVolumes reports the volumes of a namespace, whose data stays where it is.
func (m *migration) listVolumes(ctx context.Context, namespace string) error {
	for _, kind := range [][3]string{
		{"csi", "CSI", "Once their users have stopped in Nomad, register each with `drover volume register`."},
		{"host", "Dynamic host", "Declare each directory as a host_volume in the configuration of its node."},
	} {
		query := inNamespace(namespace)
		query.Set("type", kind[0])
		title := kind[1] + " volumes in namespace " + namespace
		volumes, err := listFrom[struct{ ID, Name, NodeID string }](ctx, m, title, "/v1/volumes", query)
		if err != nil {
			return err
		}
		var names []string
		for _, v := range volumes {
			name := map[string]string{"csi": v.ID, "host": v.Name}[kind[0]]
			if len(m.jobs) > 0 && !m.mounted(namespace, name) {
				continue
			}
			if v.NodeID != "" {
				name += " on " + m.locate(ctx, v.NodeID, name)
			}
			names = append(names, name)
		}
		m.leave(title, names, kind[2])
	}
	return nil
}

// locate returns the client and the directory of a dynamic host volume.
func (m *migration) locate(ctx context.Context, nodeID, volume string) string {
	var c nomadClient
	if err := m.nomad.read(ctx, "/v1/node/"+url.PathEscape(nodeID), "", &c); err != nil {
		return fmt.Sprintf("node %s (%v)", nodeID, err)
	}
	return fmt.Sprintf("client %s (%s)", c.Name, c.HostVolumes[volume].Path)
}

// mounted reports whether a selected job uses a volume.
func (m *migration) mounted(namespace, volume string) bool {
	volume, _, _ = strings.Cut(volume, "[") // one of a per_alloc set
	return slices.ContainsFunc(m.selected, func(j *nomadJob) bool {
		return j.Namespace == namespace && j.spec != nil && slices.ContainsFunc(j.spec.VolumeUses(),
			func(use state.VolumeUse) bool { return strings.HasPrefix(use.Name, volume) })
	})
}

// compareScheduler reports the settings of Nomad's scheduler that differ in Drover.
func (m *migration) compareScheduler(ctx context.Context) error {
	if m.limited() {
		return nil
	}

	var theirs struct{ SchedulerConfig state.SchedulerConfig }
	ours, _, err := m.drover.SchedulerConfig(ctx, api.QueryOptions{})
	if err == nil {
		err = m.nomad.read(ctx, "/v1/operator/scheduler/configuration", "", &theirs)
	}
	switch {
	case hasStatus(err, http.StatusNotFound):
		return nil
	case endsRun(ctx, err):
		return err
	case err != nil:
		m.leave("Scheduler settings", []string{"all"}, fmt.Sprintf("They cannot be compared: %v.", err))
		return nil
	}

	var names []string
	compare := func(name string, inNomad, inDrover any) {
		if inNomad != inDrover {
			names = append(names, fmt.Sprintf("%s=%v", name, inNomad))
		}
	}
	a, b := theirs.SchedulerConfig, ours.SchedulerConfig
	compare("scheduler-algorithm", a.SchedulerAlgorithm, b.SchedulerAlgorithm)
	compare("memory-oversubscription", a.MemoryOversubscriptionEnabled, b.MemoryOversubscriptionEnabled)
	usual := new(state.DefaultPreemption())
	p, q := cmp.Or(a.PreemptionConfig, usual), cmp.Or(b.PreemptionConfig, usual)
	compare("preempt-service-scheduler", p.ServiceSchedulerEnabled, q.ServiceSchedulerEnabled)
	compare("preempt-batch-scheduler", p.BatchSchedulerEnabled, q.BatchSchedulerEnabled)
	compare("preempt-system-scheduler", p.SystemSchedulerEnabled, q.SystemSchedulerEnabled)
	compare("preempt-sysbatch-scheduler", p.SysBatchSchedulerEnabled, q.SysBatchSchedulerEnabled)
	m.leave("Scheduler settings", names, "Set them with `drover operator scheduler set-config`.")
	return nil
}

func (m *migration) listRegions(ctx context.Context) error {
	regions, err := listFrom[string](ctx, m, "Regions", "/v1/regions", nil)
	if len(regions) > 1 {
		m.leave("All but one of the regions", regions, "Import each into a separate cluster with --nomad-region.")
	}
	return err
}

// leave reports objects of a kind that is never imported.
func (m *migration) leave(title string, names []string, advice string) {
	if len(names) > 0 {
		m.report.NotImported = append(m.report.NotImported, leftBehind{title, names, advice})
	}
}
