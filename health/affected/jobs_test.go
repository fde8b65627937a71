package affected

import (
	"fmt"
	"testing"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func inDefault(namespace string) bool { return namespace == state.NamespaceDefault }

func problem(kind, subjectType, namespace, id string) state.Problem {
	subject := state.Subject{Type: subjectType, Namespace: namespace, ID: id}
	return state.Problem{ID: kind + id, Kind: kind, Subject: subject}
}

func TestJobsOfProblem(t *testing.T) {
	neighbor := func(c *st.Cluster) {
		j := c.AddJob("hidden")
		j.Namespace = "other"
		c.AddAlloc(j, "a")
	}
	run := func(c *st.Cluster) { c.AddJob("db/1").ParentID = "db" }

	for name, tt := range map[string]struct {
		change  st.Change
		problem state.Problem
		want    string
	}{
		"shared node": {neighbor, problem(state.ProblemNode, "node", "", "a"), "[{default db}]"},
		"former node": {st.Exited, problem(state.ProblemNode, "node", "", "a"), "[]"},
		"driver":      {nil, problem(state.ProblemDriver, "node", "", "a"), "[]"},
		"volume":      {nil, problem(state.ProblemVolume, "volume", "default", "data"), "[{default db}]"},
		"namesake":    {nil, problem(state.ProblemVolume, "volume", "other", "data"), "[]"},
		"plugin":      {st.CSIVolume, problem(state.ProblemPlugin, "plugin", "", "disks"), "[{default db}]"},
		"run":         {run, problem(state.ProblemFailing, "job", "default", "db/1"), "[{default db} {default db/1}]"},
	} {
		o := &state.Overview{Problems: []state.Problem{tt.problem}}
		Annotate(st.New(t, tt.change).Snapshot(), o, inDefault)
		if p := o.Problems[0]; fmt.Sprint(p.Jobs) != tt.want || p.MoreJobs != 0 {
			t.Errorf("%s: got %v and %d more, want %s", name, p.Jobs, p.MoreJobs, tt.want)
		}
	}
}

func TestUnlistedJobHasItsProblems(t *testing.T) {
	c, cause := st.New(t), problem(state.ProblemNode, "node", "", "c")
	o := &state.Overview{Problems: []state.Problem{cause}}
	for i := range 2000 {
		p := problem(state.ProblemUnplaced, "job", "default", c.AddJob(fmt.Sprintf("web-%04d", i)).ID)
		p.Cause = cause.ID
		o.Omitted = append(o.Omitted, p)
	}

	got, _ := Annotate(c.Snapshot(), o, inDefault).Of(state.JobRef{Namespace: "default", ID: "web-1999"})
	if len(got) != 2 || len(got[0].Jobs) != maxNamed || got[0].MoreJobs != 1980 || got[1].Subject.ID != "web-1999" {
		t.Errorf("got %+v, want the cause and one consequence", got)
	}
}

func TestSecureHosts(t *testing.T) {
	route := func(tls string) st.Change {
		return func(c *st.Cluster) {
			c.Job.TaskGroups[0].Services = []state.Service{{
				Name: "db", PortLabel: "80", Ingress: &state.Ingress{Hosts: []string{"a.example.com"}, TLS: tls},
			}}
		}
	}
	issued := func(host string, validFor int64) st.Change {
		return func(c *st.Cluster) {
			row := &state.Certificate{Issued: &state.IssuedCertificate{NotAfter: c.Now + validFor}}
			row.Host, row.Issued.Key.DataKey = host, "key"
			c.Add(row)
		}
	}
	base := st.All(route(state.TLSAuto), st.Row(&state.DataKey{ID: "key"}),
		st.Row(&state.ServiceName{Namespace: "default", Name: "db", Number: 1, Jobs: []string{"db"}}))

	result := func(c *st.Cluster) string {
		hosts := SecureHosts(c.Snapshot(), inDefault, c.Now)
		if len(hosts) == 0 {
			return "unknown"
		}
		return map[bool]string{true: "valid", false: "none"}[hosts[0].Certified]
	}
	st.Check(t, base, result, st.Cases[string]{
		"valid":   {"issued": issued("a.example.com", 1), "wildcard": issued("*.example.com", 1)},
		"none":    {"no order": nil, "expired": issued("a.example.com", -1), "below": issued("*.a.example.com", 1)},
		"unknown": {"not requested": route("")},
	})

	manual := st.All(route(""), func(c *st.Cluster) { c.Job.TaskGroups[0].Services[0].Ingress.Redirect = true })
	file := func(c *st.Cluster) {
		certificates := state.CertificateSet{"a.example.com": 1e9}
		c.Node("a").Attributes = map[string]string{state.AttrCertificates: certificates.Encode()}
	}
	down := func(c *st.Cluster) { c.Node("a").Status = state.NodeStatusDown }
	st.Check(t, st.All(base, manual), result, st.Cases[string]{
		"valid": {"file": file, "file while ordering": st.All(file, route(state.TLSAuto))},
		"none":  {"no file": nil, "down": st.All(file, down), "auto": route(state.TLSAuto)},
	})
}
