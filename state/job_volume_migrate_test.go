package state_test

import (
	"testing"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func TestLevel6ConfinesStoredJobs(t *testing.T) {
	by := func(actor string) st.Change { return func(c *st.Cluster) { c.Job.SubmittedBy = actor } }
	token := func(policies ...string) st.Change {
		row := &state.ACLToken{AccessorID: "1", SecretHash: "1", Type: state.TokenClient, Policies: policies}
		return st.All(st.Row(row), by(row.Actor()))
	}
	member := &state.ACLToken{AccessorID: "1", SecretHash: "1", Type: state.TokenClient, Roles: []string{"team"}}
	admin := &state.ACLToken{AccessorID: "1", SecretHash: "1", Type: state.TokenManagement}
	session := &state.ACLToken{
		AccessorID: "3", SecretHash: "3", Type: state.TokenSession, Owner: &state.TokenOwner{AccessorID: "1"},
	}
	role := st.All(st.Row(member), by(member.Actor()), st.Row(&state.ACLRole{Name: "team", Policies: []string{"ci"}}))
	custom := func(capability string) st.Change {
		rules := []state.NamespaceRule{{Name: "*", Capabilities: []string{capability}}}
		return st.All(token("custom"), st.Row(&state.ACLPolicy{Name: "custom", Namespaces: rules}))
	}
	mounts := func(rules ...state.HostVolumeRule) st.Change {
		return st.All(token("ci", "mounts"), st.Row(&state.ACLPolicy{Name: "mounts", HostVolumes: rules}))
	}
	grant := state.HostVolumeRule{Name: "d*", Access: state.AccessWrite}
	denial := state.HostVolumeRule{Name: "data", Access: state.AccessDeny}

	versionByRoot := func(version uint64, reason string) st.Change {
		return func(c *st.Cluster) {
			c.Delete(c.Job)
			j := c.AddJob("db", "data")
			j.Version, j.SubmittedBy, j.Reason = version, "root@a", reason
		}
	}
	scaled := versionByRoot(1, "scaled")
	laterFileOfRoot := func(c *st.Cluster) {
		c.Delete(c.Job)
		j := c.AddJob("db")
		j.Version, j.SubmittedBy = 1, "root@a"
	}
	noVolume := st.All(st.Exited, func(c *st.Cluster) { c.Delete(c.Volume) })
	named := func(c *st.Cluster) { c.Node("a").HostVolumes = map[string]state.HostVolume{"data": {Made: true}} }
	dataLost := st.Row(&state.VolumeOwner{Name: "data", Key: "data", Namespace: "default", DataLost: true})
	runningChild := func(c *st.Cluster) {
		run := c.AddJob("db/periodic-1", "data")
		run.ParentID = "db"
		c.AddAlloc(run, "a")
	}
	capacity := st.Request(func(r *state.VolumeRequest) { r.CapacityMB = 64 })
	declared := func(c *st.Cluster) { c.Node("c").HostVolumes = map[string]state.HostVolume{"data": {Path: "/srv"}} }
	missing := func(c *st.Cluster) {
		c.Node("a").Attributes = map[string]string{state.AttrMissingHostVolume("data"): "true"}
	}

	denied := func(c *st.Cluster) bool {
		c.Level = 5
		snap := c.After(state.RaiseLevel{Term: st.Term, Level: 6, Time: c.Now})
		got := snap.Job("default", "db").TaskGroups[0].Volumes["data"].NoHostVolume
		for _, v := range snap.JobVersions("default", "db") {
			if v.TaskGroups[0].Volumes["data"].NoHostVolume != got || !state.SameWork(c.Job, v, "main") {
				c.T.Errorf("version %d has %+v", v.Version, v.TaskGroups[0].Volumes)
			}
		}
		return got
	}

	firstVersionDenied := func(c *st.Cluster) bool {
		c.Level = 5
		snap := c.After(state.RaiseLevel{Term: st.Term, Level: 6, Time: c.Now})
		return snap.JobVersion("default", "db", 0).TaskGroups[0].Volumes["data"].NoHostVolume
	}
	st.Check(t, st.NoSingleton, firstVersionDenied, st.Cases[bool]{
		true:  {"only ci has named it": st.All(token("ci"), laterFileOfRoot, noVolume)},
		false: {"root has named it too": st.All(token("ci"), versionByRoot(1, ""), noVolume)},
	})

	st.Check(t, st.NoSingleton, denied, st.Cases[bool]{
		true: {
			"ci":                      token("ci"),
			"ci of a namespace":       token("ci@default"),
			"ci and another policy":   token("ci", "mounts"),
			"ci through a role":       role,
			"confining policy":        custom("deploy-containers"),
			"volume deleted":          st.All(token("ci"), noVolume),
			"mounts a named volume":   st.All(token("ci"), noVolume, st.Running, named),
			"volume deleted in use":   st.All(token("ci"), noVolume, st.Running, st.Stopping),
			"deleted on a down node":  st.All(token("ci"), noVolume, st.Running, st.Down("a")),
			"that node has returned":  st.All(token("ci"), noVolume, st.Running, dataLost),
			"and may start empty":     st.All(token("ci"), noVolume, st.Running),
			"hides a missing one":     st.All(token("ci"), st.Running, missing),
			"lost, hid a missing one": st.All(token("ci"), noVolume, st.Running, missing, dataLost),
			"host volume hidden":      st.All(token("ci"), declared),
			"scaled by root":          st.All(token("ci"), scaled),
			"only scaled versions":    func(c *st.Cluster) { c.Job.Reason = "scaled" },
			"token deleted":           by("token 2"),
			"token named like root":   by("root@a (2)"),
			"volume not yet created":  st.All(by("token 2"), noVolume, capacity),
			"token and volume gone":   st.All(by("token 2"), noVolume),
			"name not granted":        st.All(mounts(), noVolume),
			"policy deleted":          token("gone", "viewer"),
			"role deleted":            st.All(st.Row(member), by(member.Actor())),
			"policy reduced":          custom("read-job"),
			"name denied":             st.All(mounts(grant, denial), noVolume),
			"job file pruned":         st.All(by("root@a"), versionByRoot(2, "scaled")),
		},
		false: {
			"before level 3":           nil,
			"root":                     st.All(by("root@a"), scaled),
			"open cluster":             by(state.PolicyAnonymous),
			"deployer":                 token("deployer"),
			"with a session":           st.All(token("deployer"), st.Row(session)),
			"management":               st.All(st.Row(admin), by(admin.Actor())),
			"other policy":             custom("submit-job"),
			"mounts a host volume":     st.All(token("ci"), noVolume, declared),
			"its directory is missing": st.All(by("token 2"), noVolume, st.Running, missing),
			"missing on a down node":   st.All(by("token 2"), noVolume, st.Running, missing, st.Down("a")),
			"missing, with a capacity": st.All(by("token 2"), noVolume, st.Running, missing, capacity),
			"missing under a run":      st.All(by("token 2"), noVolume, runningChild, missing),
			"awaits a host volume":     st.All(token("deployer"), noVolume),
			"root's block waits":       st.All(token("ci"), versionByRoot(1, ""), noVolume),
			"awaits a granted name":    st.All(mounts(grant), noVolume),
		},
	})
}

func TestLevel6ConfinesTheBlocksOfAPrunedVersion(t *testing.T) {
	c := st.New(t, st.NoSingleton, func(c *st.Cluster) {
		c.Level, c.Job.TaskGroups[0].Volumes = 5, nil
		c.Delete(c.Job)
		reverted := c.AddJob("db", "data")
		reverted.Version, reverted.Reason = 1, "reverted"
	})

	snap := c.After(state.RaiseLevel{Term: st.Term, Level: 6, Time: c.Now})
	if !snap.Job("default", "db").TaskGroups[0].Volumes["data"].NoHostVolume {
		t.Error("a block that is in no retained job file may mount a host volume")
	}
}
