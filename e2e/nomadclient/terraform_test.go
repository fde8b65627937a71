package nomadclient

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/nomad/api"
)

// terraform sends the requests of Terraform's provider. A value that is read back changed would be a permanent
// difference in `terraform plan`.
func (s *session) terraform(t *testing.T) {
	for name, resource := range map[string]func(*testing.T){
		"job": s.jobResource, "namespace": s.namespaceResource, "variable": s.variableResource,
		"acl": s.aclResources, "node pool": s.nodePoolResource, "scheduler": s.schedulerResource,
		"host volume": s.hostVolumeResource,
	} {
		t.Run(name, resource)
	}
}

// same checks that the values that were read equal those that were written.
func same(t *testing.T, read, written []any) {
	t.Helper()
	if got, want := string(must(json.Marshal(read))), string(must(json.Marshal(written))); got != want {
		t.Errorf("read    %s\nwritten %s", got, want)
	}
}

// first returns the result of a call without its metadata, and panics if the call failed.
func first[T, M any](v T, _ M, err error) T { return must(v, err) }

// gone checks that a read fails in the way that the provider takes for a deleted resource.
func gone[T, M any](_ T, _ M, err error) {
	if err == nil || !strings.Contains(err.Error(), "404") {
		panic("got no 404 for a deleted object")
	}
}

func (s *session) jobResource(t *testing.T) {
	w := &api.WriteOptions{Namespace: "default", Region: "global"}
	q := &api.QueryOptions{Namespace: "default", Region: "global"}
	var index uint64
	for i, source := range []string{"# first", "# only a comment has changed", "# the metadata has changed"} {
		job := web(1) // not canonicalized, like a parsed job file
		job.ID, job.Name, job.Namespace = new("managed"), new("managed"), new("default")
		job.Update = &api.UpdateStrategy{MinHealthyTime: new(time.Millisecond)}
		job.SetMeta("release", []string{"1", "1", "2"}[i])
		if plan := first(s.Jobs().PlanOpts(job, &api.PlanOptions{}, w)); plan.JobModifyIndex != index {
			t.Errorf("the plan has index %d, but the last read had %d", plan.JobModifyIndex, index)
		}
		text := &api.JobSubmission{Source: source, Format: "hcl2", VariableFlags: map[string]string{"tag": source}}
		res := first(s.Jobs().RegisterOpts(job, &api.RegisterOptions{ModifyIndex: index, Submission: text}, w))
		eval := until(t, "the evaluation", func(q *api.QueryOptions) (*api.Evaluation, *api.QueryMeta, error) {
			return s.Evaluations().Info(res.EvalID, q)
		}, func(e *api.Evaluation) bool { return e.Status == api.EvalStatusComplete })
		until(t, "the deployment", func(q *api.QueryOptions) (*api.Deployment, *api.QueryMeta, error) {
			return s.Deployments().Info(eval.DeploymentID, q)
		}, func(d *api.Deployment) bool { return d.Status == api.DeploymentStatusSuccessful })
		got := first(s.Jobs().Info("managed", q))
		stored := first(s.Jobs().Submission("managed", int(*got.Version), q))
		index = *got.JobModifyIndex
		same(t, []any{stored, index, got.Type, got.Region, got.Datacenters, got.TaskGroups[0].Tasks[0].Driver},
			[]any{text, res.JobModifyIndex, job.Type, job.Region, job.Datacenters, "exec"})
	}
	first(s.Jobs().Deregister("managed", true, w))
	until(t, "the purge", s.Jobs().List, func(jobs []*api.JobListStub) bool {
		return !slices.ContainsFunc(jobs, func(j *api.JobListStub) bool { return j.ID == "managed" })
	})
	gone(s.Jobs().Info("managed", q))
}

func (s *session) namespaceResource(t *testing.T) {
	for _, n := range []*api.Namespace{
		{Name: "team", Description: "d", Meta: map[string]string{"owner": "x"},
			Capabilities: &api.NamespaceCapabilities{EnabledTaskDrivers: []string{"exec", "docker"},
				DisabledTaskDrivers: []string{"raw_exec"}, EnabledNetworkModes: []string{"host", "bridge"}},
			NodePoolConfiguration: &api.NamespaceNodePoolConfiguration{Default: "default", Denied: []string{"gpu"}}},
		{Name: "team"},
	} {
		must(s.Namespaces().Register(n, nil))
		got := first(s.Namespaces().Info("team", nil))
		got.CreateIndex, got.ModifyIndex = 0, 0
		same(t, []any{got}, []any{n})
	}
	must(s.Namespaces().Delete("team", nil))
	gone(s.Namespaces().Info("team", nil))
}

func (s *session) variableResource(t *testing.T) {
	q := &api.QueryOptions{Namespace: "default"}
	for _, items := range []api.VariableItems{{"a": "1", "key.with-dots": "line\n"}, {"b": ""}} {
		first(s.Variables().Create(&api.Variable{Namespace: "default", Path: "nomad/jobs/a_b~c", Items: items}, nil))
		same(t, []any{first(s.Variables().Read("nomad/jobs/a_b~c", q)).Items}, []any{items})
	}
	must(s.Variables().Delete("nomad/jobs/a_b~c", &api.WriteOptions{Namespace: "default"}))
	if _, _, err := s.Variables().Read("nomad/jobs/a_b~c", q); err != api.ErrVariablePathNotFound {
		t.Errorf("read of a deleted variable: %v", err)
	}
}

func (s *session) aclResources(t *testing.T) {
	for _, name := range []string{"Team-B", "team-a"} {
		p := &api.ACLPolicy{Name: name, Description: "d",
			Rules: "# text\nnamespace \"default\" {\n\tpolicy=\"read\"\n}\n"}
		must(s.ACLPolicies().Upsert(p, nil))
		got := first(s.ACLPolicies().Info(name, nil))
		same(t, []any{got.Name, got.Description, got.Rules, got.JobACL}, []any{p.Name, p.Description, p.Rules, nil})
	}
	role := first(s.ACLRoles().Create(&api.ACLRole{Name: "team", Policies: []*api.ACLRolePolicyLink{{Name: "team-a"}}},
		nil))
	role.Description, role.Policies = "d", []*api.ACLRolePolicyLink{{Name: "Team-B"}}
	first(s.ACLRoles().Update(role, nil))
	got := first(s.ACLRoles().Get(role.ID, nil))
	same(t, []any{got.Name, got.Description, got.Policies}, []any{role.Name, role.Description, role.Policies})

	fields := func(k *api.ACLToken) []any {
		var roles []string
		for _, r := range k.Roles {
			roles = append(roles, r.ID)
		}
		return []any{k.Name, k.Type, strings.Join(k.Policies, ","), roles, k.Global, k.ExpirationTTL}
	}
	for _, token := range []*api.ACLToken{
		{Type: "management", Policies: []string{}},
		{Type: "client", Policies: []string{"Team-B", "team-a"}, Global: true, ExpirationTTL: 90 * time.Minute},
		{Name: "ci", Type: "client", Roles: []*api.ACLTokenRoleLink{{ID: role.ID}}},
	} {
		created := first(s.ACLTokens().Create(token, nil))
		same(t, fields(first(s.ACLTokens().Info(created.AccessorID, nil))), fields(token))
		token.AccessorID, token.Name = created.AccessorID, "renamed"
		first(s.ACLTokens().Update(token, nil))
		read := first(s.ACLTokens().Info(created.AccessorID, nil))
		same(t, append(fields(read), read.SecretID), append(fields(token), created.SecretID))
		must(s.ACLTokens().Delete(created.AccessorID, nil))
		gone(s.ACLTokens().Info(created.AccessorID, nil))
	}
	must(s.ACLRoles().Delete(role.ID, nil))
	gone(s.ACLRoles().Get(role.ID, nil))
	must(s.ACLPolicies().Delete("team-a", nil))
	gone(s.ACLPolicies().Info("team-a", nil))
}

func (s *session) nodePoolResource(t *testing.T) {
	for _, pool := range []*api.NodePool{
		{Name: "managed", Description: "d", Meta: map[string]string{"a": "b"},
			SchedulerConfiguration: &api.NodePoolSchedulerConfiguration{MemoryOversubscriptionEnabled: new(false)}},
		{Name: "managed"},
	} {
		must(s.NodePools().Register(pool, nil))
		got := first(s.NodePools().Info("managed", nil))
		same(t, []any{got.Description, got.Meta, got.SchedulerConfiguration},
			[]any{pool.Description, pool.Meta, pool.SchedulerConfiguration})
	}
	must(s.NodePools().Delete("managed", nil))
	gone(s.NodePools().Info("managed", nil))
}

func (s *session) schedulerResource(t *testing.T) {
	before := first(s.Operator().SchedulerGetConfiguration(nil)).SchedulerConfig
	defer func() { first(s.Operator().SchedulerSetConfiguration(before, nil)) }()
	config := &api.SchedulerConfiguration{SchedulerAlgorithm: api.SchedulerAlgorithmSpread,
		MemoryOversubscriptionEnabled: true,
		PreemptionConfig: api.PreemptionConfig{SysBatchSchedulerEnabled: true,
			BatchSchedulerEnabled: true}}
	first(s.Operator().SchedulerSetConfiguration(config, nil))
	got := first(s.Operator().SchedulerGetConfiguration(nil)).SchedulerConfig
	got.CreateIndex, got.ModifyIndex = 0, 0
	same(t, []any{got, must(s.Agent().Region())}, []any{config, "global"})
}

func (s *session) hostVolumeResource(t *testing.T) {
	v := &api.HostVolume{Namespace: "default", Name: "managed", PluginID: "mkdir", Constraints: []*api.Constraint{},
		Parameters: map[string]string{"mode": "0750"}, RequestedCapacityMinBytes: 1 << 20,
		RequestedCapacityMaxBytes: 10 << 20, RequestedCapabilities: []*api.HostVolumeCapability{
			{AccessMode: "single-node-writer", AttachmentMode: "file-system"},
			{AccessMode: "single-node-reader-only", AttachmentMode: "file-system"},
		}}
	for range 2 { // the second request is an update
		v.ID = first(s.HostVolumes().Create(&api.HostVolumeCreateRequest{Volume: v}, nil)).Volume.ID
		got := until(t, "the volume", func(q *api.QueryOptions) (*api.HostVolume, *api.QueryMeta, error) {
			return s.HostVolumes().Get(v.ID, q)
		}, func(v *api.HostVolume) bool { return v.State == api.HostVolumeStateReady })
		same(t, []any{got.Parameters, got.RequestedCapabilities, got.RequestedCapacityMinBytes,
			got.RequestedCapacityMaxBytes, got.PluginID}, []any{v.Parameters, v.RequestedCapabilities, 1 << 20,
			10 << 20,
			"mkdir"})
		v.NodeID, v.NodePool = got.NodeID, got.NodePool
	}
	first(s.HostVolumes().Delete(&api.HostVolumeDeleteRequest{ID: v.ID}, &api.WriteOptions{Namespace: "default"}))
	gone(s.HostVolumes().Get(v.ID, nil))
}
