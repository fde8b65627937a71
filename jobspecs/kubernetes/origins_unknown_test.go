package kubernetes

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/drover-io/drover/jobspecs/origin"
	"github.com/drover-io/drover/state"
)

func TestPruneKeepsUnknownPolicies(t *testing.T) {
	db := docs("").app("db", "db")
	web := docs("").app("web", "web").service("web", "web").with("ClusterIP", "NodePort")
	for _, stored := range []docs{db, db.policy("db", "x")} {
		a := web.over(t, stored, false)
		a.Stack, a.Stored[0].Stack = "shop", "shop"
		wantVerdict(t, a, "refused: ")

		a.Prune = true
		wantVerdict(t, a, "refused: ")
	}
}

func TestRelabelingBesideUnknownPolicy(t *testing.T) {
	a := docs("").app("web", "db").over(t, docs("").app("db", "db").policy("db", "x").app("web", "web"), true)
	a.Stored[0].Origin = nil
	wantVerdict(t, a, "refused: ")
}

func TestPolicyWithoutWorkloadsInItsNamespace(t *testing.T) {
	web, db := docs("").app("web", "web"), docs("").app("db, namespace: qa", "db")
	input := web.policy("db", "x").with("{name: p}", "{name: p, namespace: qa}")
	wantVerdict(t, input.over(t, web, true), "refused: NetworkPolicy/p")
	wantVerdict(t, input.over(t, db, false), "refused: NetworkPolicy/p")
	wantVerdict(t, input.over(t, input+db, true), "")

	first, second := input.over(t, input, false), input.over(t, input, false)
	wantVerdict(t, first, "warning: NetworkPolicy/p")
	second.Stored = first.Jobs
	wantVerdict(t, second, "warning: NetworkPolicy/p")

	for text, skips := range map[docs]bool{input: true, input.policy("web", "x"): false} {
		_, refusal := origin.Check(text.over(t, web, true))
		if refusal == nil || strings.Contains(refusal.Remedy(), "--skip") != skips {
			t.Errorf("got %v, want --skip: %t", refusal, skips)
		}
	}
}

func TestUndescribedApplyIsWarned(t *testing.T) {
	web := docs("").app("web", "web").service("web", "web")
	public := docs("").service("public", "web").with("ClusterIP", "NodePort")

	for name, c := range map[string]struct {
		stored, input docs
		stops         []state.JobAt
		refused       bool
	}{
		"new Service":       {stored: web, input: web + public},
		"published Service": {stored: web, input: web.with("ClusterIP", "NodePort"), refused: true},
		"pruned policy":     {stored: web.policy("web", "x"), input: web, stops: []state.JobAt{{ID: "old"}}},
		"new workload":      {stored: docs("").app("db", "db").policy("db", "x"), input: web, refused: true},
	} {
		a, _ := c.input.undescribed(t, c.stored, false)
		a.Stops = c.stops
		result, refusal := origin.CheckUndescribed(a)
		if (refusal != nil) != c.refused || !c.refused && len(result.Warnings) == 0 {
			t.Errorf("%s: refusal %v, warnings %v", name, refusal, result.Warnings)
		}
	}
}

func TestJobFileWithVariablesIsNoConversion(t *testing.T) {
	r := mustConvert(t, string(docs("").app("web", "web")))
	j, text := applyOf(t, r).Jobs[0], string(r.Jobs[0].HCL)

	for i, source := range []state.Submission{
		{Source: text, Variables: `a = "b"`},
		{Source: text, VariableFlags: map[string]string{"a": "b"}},
	} {
		if origin.IsConversion(j, &source, j) {
			t.Errorf("file %d counts as a conversion", i)
		}
	}
}

func TestAdmissionByNewLabelsIsNoted(t *testing.T) {
	input := labeledClient.with("Deployment", "StatefulSet").with("spec: {sel", "spec: {replicas: 2, sel").
		app("db", "db").policy("db", "web")

	for _, selector := range []string{
		"matchExpressions: [{key: app, operator: In, values: [web, x]}]",
		"matchExpressions: [{key: banned, operator: DoesNotExist}]",
		"matchLabels: {app: web}}}, {podSelector: {matchLabels: {app: x}",
		"matchLabels: {app: web, " + podNameLabel + ": web-1}",
	} {
		r := mustConvert(t, string(input.with("matchLabels: {app: web}", selector)))
		if !strings.Contains(fmt.Sprint(r.Notes), "StatefulSet/web by its new labels") {
			t.Errorf("%s: got %v", selector, r.Notes)
		}
	}
}

func TestUnrelatedApplicationPublishesPort(t *testing.T) {
	web := docs("").app("web", "web").service("web", "web").with("ClusterIP", "NodePort")
	a := web.over(t, docs("").app("db", "db"), false)
	a.Stack, a.Stored[0].Stack = "blog", "shop"
	wantVerdict(t, a, "warning: ")
}

func TestLeftOutPolicyOpensNothing(t *testing.T) {
	var d docs
	web, db := d.app("web", "web").service("web", "web"), d.app("db", "db")
	policy, seed := d.policy("db", "web"), d.app("seed", "seed").asJob()
	second := d.policy("db", "db").with("{name: p}", "{name: q}")
	all := web + db + policy
	site, admin := web.ingress("i", "a.test", "/", "web"), d.ingress("admin"+allowList, "a.test", "/admin", "web")
	public := d.service("x", "web").with("ClusterIP", "NodePort")

	for name, c := range map[string]struct {
		stored, input     docs
		recorded, refused bool
	}{
		"new route":                     {web + db + second, site, false, true},
		"new port":                      {web + db + second, web + public, false, true},
		"one of two policies":           {all + second, all.app("new", "new"), false, true},
		"finished holder":               {db.asJob() + second, web, false, true},
		"idle policy":                   {web + policy, db, true, true},
		"idle policy of an applied job": {web + policy, web + db, true, true},
		"new restriction":               {site + db + second, site + admin, false, false},
		"unchanged":                     {web + db + second, web, false, false},
		"unchanged with an idle policy": {web + policy, web + policy, true, false},
		"new Job":                       {db + second, seed, false, true},
		"complete input":                {all, all.app("new", "new"), false, false},
	} {
		a := c.input.over(t, c.stored, c.recorded)
		a.Finished = func(*state.Job) bool { return true }
		if _, refusal := origin.Check(a); (refusal != nil) != c.refused {
			t.Errorf("%s: got %v", name, refusal)
		}
		if _, refusal := c.input.undescribed(t, c.stored, c.recorded); (refusal != "") != c.refused {
			t.Errorf("%s, without Manifests: got %q", name, refusal)
		}
	}
}

func TestDroppedPolicyCoversItsNamespace(t *testing.T) {
	input := docs("").app("web", "web").policy("db", "x").with("{name: p}", "{name: p, namespace: qa}")
	first, second := input.over(t, input, false), docs("").app("db, namespace: qa", "db").over(t, input, false)
	wantVerdict(t, first, "warning: NetworkPolicy/p")

	second.Stored = first.Jobs
	wantVerdict(t, second, "refused: the input lacks NetworkPolicy/p")
	if _, refusal := origin.CheckUndescribed(origin.Apply{Jobs: second.Jobs, Stored: first.Jobs}); refusal == nil {
		t.Error("an apply without Manifests escapes the policy")
	}
}

func TestJobThatEscapedPolicyPublishesNothing(t *testing.T) {
	web := docs("").app("web", "db").service("web", "db")
	a := web.with("ClusterIP", "NodePort").over(t, docs("").app("db", "db").policy("db", "x"), true)
	a.Stored = append(a.Stored, web.over(t, web, true).Stored...)
	wantVerdict(t, a, "the input lacks NetworkPolicy/p")
}

func TestExpiredJobBesideUnknownPolicy(t *testing.T) {
	db, seed := docs("").app("db", "db").policy("db", "x"), docs("").app("seed", "seed").asJob()
	wantVerdict(t, seed.over(t, db, false), "refused: ")

	a := seed.service("seed", "seed").over(t, db, false)
	wantVerdict(t, a, "refused: ")
	a.History = []state.StackVersion{{}, {Jobs: []state.StackJob{{ID: "seed"}}}}
	wantVerdict(t, a, "warning: ")
}

func TestDroppedPolicyOutlivesJob(t *testing.T) {
	input := docs("").app("migrate", "m").asJob().app("web", "web").policy("db", "x").
		with("{name: p}", "{name: p, namespace: qa}")
	first, second := input.over(t, input, false), input.over(t, input, false)
	wantVerdict(t, first, "warning: NetworkPolicy/p")

	second.Stored = slices.DeleteFunc(first.Jobs, func(j *state.Job) bool { return j.ID == "migrate" })
	wantVerdict(t, second, "warning: NetworkPolicy/p")
}

func TestSuccessorWithAnotherPortClosesTheOldOne(t *testing.T) {
	release := func(name, port string) docs {
		return docs("").app(name, "web").service("web", "web").with("ClusterIP", "NodePort").
			with("port: 80", "port: 80, nodePort: "+port)
	}

	for port, closed := range map[string]int{"30001": 0, "30002": 1} {
		a := release("v2", port).over(t, release("v1", "30001"), true)
		a.Prune, a.Stops = true, []state.JobAt{{Namespace: "default", ID: "v1"}}
		if result, refusal := origin.Check(a); refusal != nil || len(result.Close) != closed {
			t.Errorf("port %s: got %v and %v", port, result.Close, refusal)
		}
	}
}

func TestIdentityOfOnePodIsNoLostService(t *testing.T) {
	db := docs("").app("db", "db")
	a := db.over(t, db, false)
	a.Stored[0].TaskGroups[0].Services = []state.Service{{Name: "db-0-0123abcd"}}
	wantVerdict(t, a, "")
}

func TestRemedyKeepsOtherApplicationOutOfStack(t *testing.T) {
	a := docs("").app("web", "web").over(t, docs("").app("db", "db").policy("db", "x"), false)
	a.Stack, a.Prune = "blog", true
	for _, check := range []func(origin.Apply) (origin.Result, *origin.Refusal){origin.Check, origin.CheckUndescribed} {
		if _, refusal := check(a); refusal == nil || !strings.Contains(refusal.Remedy(), "without --stack") {
			t.Errorf("got %v", refusal)
		}
	}
}
