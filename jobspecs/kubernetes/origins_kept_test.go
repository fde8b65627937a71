package kubernetes

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/drover-io/drover/jobspecs/origin"
	"github.com/drover-io/drover/state"
)

// labeledClient is a workload whose label app is not part of its selector.
var labeledClient = docs("").app("web", "web, id: a").
	with("spec: {temp", "spec: {selector: {matchLabels: {id: a}}, temp")

func storedVersion(a origin.Apply, j *state.Job) *state.Job {
	for _, stored := range a.Stored {
		if stored.ID == j.ID {
			return stored
		}
	}
	return nil
}

func TestPartsOfAnApplicationChangeNothing(t *testing.T) {
	var d docs
	db, web := d.app("db", "db").policy("db", "web"), d.app("web", "web")
	members := web.with("Deployment", "StatefulSet").with("spec: {temp", "spec: {replicas: 3, temp")

	for name, c := range map[string]struct{ input, rest docs }{
		"server":         {db, web},
		"some clients":   {db + web, d.app("a", "web")},
		"client":         {web, db},
		"labeled client": {labeledClient, db},
		"single pod":     {members, db.with("app: web", podNameLabel+": web-1")},
		"idle policy":    {web, d.policy("db", "x")},
		"Namespace": {web, db.with("[{podSelector", "[{namespaceSelector: {matchLabels: {a: b}}, podSelector").
			add("v1", "Namespace", "default, labels: {a: b}", "")},
	} {
		t.Run(name, func(t *testing.T) {
			a := c.input.over(t, c.input+c.rest, true)
			wantVerdict(t, a, "")
			for _, j := range a.Jobs {
				if old := storedVersion(a, j); !old.SpecEqual(j) || !reflect.DeepEqual(old.Origin, j.Origin) {
					t.Errorf("job %s changes: %v", j.ID, state.DiffJobs(old, j))
				}
			}
		})
	}
}

func TestRevokedClientIsNotKept(t *testing.T) {
	db, web := docs("").app("db", "db").policy("db", "web"), docs("").app("web", "web")
	for _, input := range []docs{db, web} {
		a := input.with("app: web", "app: x").over(t, db+web, true)
		wantVerdict(t, a, "")
		if g := a.Jobs[0].TaskGroups[0]; len(g.Services) > 0 || slices.Contains(g.AllowFrom(), "web-pods") {
			t.Errorf("%s keeps the admission", g.Name)
		}
	}
}

func TestClientOfRelabeledNamespaceIsNotKept(t *testing.T) {
	db := docs("").app("db", "db").policy("db", "web").add("v1", "Namespace", "qa, labels: {a: b}", "").
		with("[{podSelector", "[{namespaceSelector: {matchLabels: {a: b}}, podSelector")
	input := db.with("qa, labels: {a: b}", "qa")
	wantVerdict(t, input.over(t, db.app("web, namespace: qa", "web"), true), "no longer admit")
}

func TestPolicyRequiresLabelsOfOldPods(t *testing.T) {
	one := labeledClient.service("web", "web").app("db", "db").policy("db", "web")
	jobs := applyOf(t, mustConvert(t, string(one))).Jobs
	from, services := jobs[0].TaskGroups[0].AllowFrom(), jobs[1].TaskGroups[0].Services
	if s := services[len(services)-1]; from[0] != s.Name || s.PortLabel != "" || s.Selector.Labels["app"] != "web" {
		t.Errorf("admits %q of %+v", from, services)
	}

	either := one.with("from: [", "from: [{podSelector: {matchLabels: {app: old}}}, ")
	if from := applyOf(t, mustConvert(t, string(either))).Jobs[0].TaskGroups[0].AllowFrom(); from[0] != "web" {
		t.Errorf("admits %q, which excludes the pods with the other value", from)
	}
}

func TestEditKeepsOrigin(t *testing.T) {
	web := docs("").app("web", "web").service("web", "web").ingress("site", "a.test", "/", "web")
	admin := docs("").ingress("admin"+allowList, "a.test", "/admin", "web")
	afterEdit := func(stored, edit, input docs) origin.Apply {
		a := input.over(t, edit, false)
		origin.Inherit(a.Stored[0], applyOf(t, mustConvert(t, string(stored))).Jobs[0])
		return a
	}

	wantVerdict(t, afterEdit(web+admin, web.with("image: i", "image: k")+admin, web), "lacks Ingress/admin")
	wantVerdict(t, afterEdit(web, web.with("image: i", "image: k"), web.with("ClusterIP", "NodePort")), "")
	wantVerdict(t, afterEdit(web, web+admin, web), "restricted route admin")
}

// undescribed applies d as a client does that sends no Manifests. It returns the refusal, or "".
func (d docs) undescribed(t *testing.T, stored docs, recorded bool) (origin.Apply, string) {
	t.Helper()
	r, err := Convert(Input{Files: []Source{{"app.yaml", []byte(d)}}, Parse: parseJob})
	if err != nil {
		t.Fatal(err)
	}

	a := origin.Apply{Jobs: applyOf(t, r).Jobs, Stored: d.over(t, stored, recorded).Stored}
	for i, j := range a.Jobs {
		if !origin.IsConversion(j, &state.Submission{Source: string(r.Jobs[i].HCL)}, nil) {
			t.Errorf("job %s is not recognized", j.ID)
		}

		old := storedVersion(a, j)
		origin.Inherit(j, old)
		origin.Complete(j, old)
	}
	if _, refusal := origin.CheckUndescribed(a); refusal != nil {
		return a, refusal.Problem()
	}
	return a, ""
}

func TestUndescribedApplyOpensNothing(t *testing.T) {
	var d docs
	web := d.app("web", "web").service("web", "web").ingress("site", "a.test", "/", "web")
	admin := d.ingress("admin"+allowList, "a.test", "/admin", "web")
	renamed := web.with("Deployment, metadata: {name: web", "Deployment, metadata: {name: new")

	for i, c := range []struct {
		stored, input docs
		want          string
	}{
		{web + admin, web, "restricted route admin"},
		{web.policy("web", "x"), web, "lose its network policy"},
		{web, renamed + admin, "share traffic"},
		{web + admin, renamed, "share traffic"},
		{web + admin, renamed + admin, ""},
		{web + admin, (web + admin).with("a.test", "b.test"), ""},
		{web, d.app("web", "web"), ""},
	} {
		for _, recorded := range []bool{true, false} {
			_, got := c.input.undescribed(t, c.stored, recorded)
			if !strings.Contains(got, c.want) || c.want == "" && got != "" {
				t.Errorf("case %d, recorded %t: got %q, want %q", i, recorded, got, c.want)
			}
		}
	}
}

func TestUndescribedApplyChangesNothing(t *testing.T) {
	var d docs
	input := labeledClient.service("web", "web").with("{port: 80}", "{name: http, port: 80}") +
		d.app("seed", "seed").asJob() + d.app("set", "set").with("Deployment", "StatefulSet")

	a, refusal := input.undescribed(t, input.app("db", "db").policy("db", "web"), true)
	for _, j := range a.Jobs {
		if old := storedVersion(a, j); refusal != "" || !old.SpecEqual(j) {
			t.Errorf("job %s changes: %v %s", j.ID, state.DiffJobs(old, j), refusal)
		}
	}
}

func TestRemovedReplicasAreReported(t *testing.T) {
	web := docs("").app("web", "web")
	a := web.over(t, web.with("spec: {temp", "spec: {replicas: 3, temp"), true)
	a.Attach(a.Jobs[0])
	a.Jobs[0].InheritCount(a.Stored[0])
	wantVerdict(t, a, "kubectl would reset it")
}

func TestLongNamesInOriginsAreLimited(t *testing.T) {
	a := docs("").app("a", "a").over(t, docs("").app("b", "b"), true)
	a.Stored[0].Origin.Routes = []state.OriginRoute{{Object: strings.Repeat("x", 1<<20)}}
	a.Jobs[0].Origin.Routes = make([]state.OriginRoute, 5000)
	wantVerdict(t, a, "too many objects")
}
