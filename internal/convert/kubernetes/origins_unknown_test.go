package kubernetes

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/drover-io/drover/internal/convert/origin"
	"github.com/drover-io/drover/state"
)

func TestPruneOverridesUnknownPolicies(t *testing.T) {
	db := docs("").app("db", "db")
	web := docs("").app("web", "web").service("web", "web").with("ClusterIP", "NodePort")
	for _, stored := range []docs{db, db.policy("db", "x")} {
		a := web.over(t, stored, false)
		a.Stack, a.Stored[0].Stack = "shop", "shop"
		wantVerdict(t, a, "refused: ")

		a.Prune = true
		wantVerdict(t, a, "warning: ")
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

func TestOlderClientIsWarned(t *testing.T) {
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
		"new workload":      {stored: docs("").app("db", "db").policy("db", "x"), input: web},
	} {
		a, _ := c.input.undescribed(t, c.stored, false)
		a.Stops = c.stops
		result, refusal := origin.CheckUndescribed(a)
		if (refusal != nil) != c.refused || !c.refused && len(result.Warnings) == 0 {
			t.Errorf("%s: refusal %v, warnings %v", name, refusal, result.Warnings)
		}
	}
}

func TestMaintainedJobFileIsNoConversion(t *testing.T) {
	r := mustConvert(t, string(docs("").app("web", "web")))
	j, text := applyOf(t, r).Jobs[0], string(r.Jobs[0].HCL)
	_, headless, _ := strings.Cut(text, "\n")

	for i, source := range []state.Submission{
		{Source: headless},
		{Source: strings.Replace(text, "\njob ", "\nvariable \"a\" {}\njob ", 1)},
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

func TestOlderClientIsWarnedOfRecordedPolicy(t *testing.T) {
	for _, input := range []docs{docs("").app("web", "db"), docs("").app("db", "db")} {
		a, _ := input.undescribed(t, docs("").app("web", "web").policy("db", "x"), true)
		result, refusal := origin.CheckUndescribed(a)
		if refusal != nil || !strings.Contains(fmt.Sprint(result.Warnings), "NetworkPolicy/p does not protect") {
			t.Errorf("refusal %v, warnings %v", refusal, result.Warnings)
		}
	}
}

func TestExpiredJobBesideUnknownPolicy(t *testing.T) {
	db, seed := docs("").app("db", "db").policy("db", "x"), docs("").app("seed", "seed").asJob()
	wantVerdict(t, seed.over(t, db, false), "warning: ")
	wantVerdict(t, seed.service("seed", "seed").over(t, db, false), "refused: ")
}

func TestDroppedPolicyOutlivesJob(t *testing.T) {
	input := docs("").app("migrate", "m").asJob().app("web", "web").policy("db", "x").
		with("{name: p}", "{name: p, namespace: qa}")
	first, second := input.over(t, input, false), input.over(t, input, false)
	wantVerdict(t, first, "warning: NetworkPolicy/p")

	second.Stored = slices.DeleteFunc(first.Jobs, func(j *state.Job) bool { return j.ID == "migrate" })
	wantVerdict(t, second, "warning: NetworkPolicy/p")
}
