package kubernetes

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/jobspecs/origin"
	"github.com/drover-io/drover/state"
)

// docs builds manifests.
type docs string

func (d docs) add(api, kind, name, body string) docs {
	return d + docs(fmt.Sprintf("---\n{apiVersion: %s, kind: %s, metadata: {name: %s}, %s}\n", api, kind, name, body))
}

func (d docs) app(name, label string, pod ...string) docs {
	return d.add("apps/v1", "Deployment", name, "spec: {template: {metadata: {labels: {app: "+label+"}}, "+
		"spec: {containers: [{name: c, image: i, volumeMounts: []}], "+strings.Join(pod, ", ")+"}}}")
}

func (d docs) reader(name, configMap string) docs {
	return d + docs("").app(name, name).with("volumeMounts: []", "envFrom: [{configMapRef: {name: "+configMap+"}}]")
}

func (d docs) config(name, data string) docs {
	return d.add("v1", "ConfigMap", name, "data: {"+data+"}")
}

func (d docs) service(name, label string) docs {
	return d.add("v1", "Service", name, "spec: {type: ClusterIP, selector: {app: "+label+"}, ports: [{port: 80}]}")
}

func (d docs) ingress(name, host, path, service string) docs {
	return d.add("networking.k8s.io/v1", "Ingress", name, fmt.Sprintf("spec: {rules: [{host: %q, http: {paths: "+
		"[{path: %s, pathType: Prefix, backend: {service: {name: %s, port: {number: 80}}}}]}}]}", host, path, service))
}

func (d docs) policy(target, client string) docs {
	return d.add("networking.k8s.io/v1", "NetworkPolicy", "p", "spec: {podSelector: {matchLabels: {app: "+target+
		"}}, ingress: [{from: [{podSelector: {matchLabels: {app: "+client+"}}}]}]}")
}

func (d docs) with(old, text string) docs { return docs(strings.ReplaceAll(string(d), old, text)) }

func (d docs) asJob() docs {
	return d.with("apps/v1, kind: Deployment", "batch/v1, kind: Job").
		with("containers:", "restartPolicy: Never, containers:")
}

func applyOf(t *testing.T, r *Result) origin.Apply {
	t.Helper()
	a := origin.Apply{Manifests: r.Manifests}
	for _, file := range r.Jobs {
		j, err := parseJob(file)
		if err != nil {
			t.Fatal(err)
		}
		a.Attach(j)
		a.Jobs = append(a.Jobs, j)
	}
	return a
}

// over returns the apply of d to the jobs of stored.
func (d docs) over(t *testing.T, stored docs, recorded bool) origin.Apply {
	t.Helper()
	a := applyOf(t, mustConvert(t, string(d)))
	a.Stored = applyOf(t, mustConvert(t, string(stored))).Jobs
	for _, j := range a.Stored {
		if !recorded {
			j.Origin = nil
		}
	}
	return a
}

// wantVerdict checks the refusal or warnings of an apply. want is "" for neither.
func wantVerdict(t *testing.T, a origin.Apply, want string) {
	t.Helper()
	result, refusal := origin.Check(a)

	got := ""
	for _, warnings := range result.Warnings {
		got = "warning: " + warnings[0]
	}
	if refusal != nil {
		got = "refused: " + refusal.Problem()
	}
	if !strings.Contains(got, want) || want == "" && got != "" {
		t.Errorf("got %q, want %q", got, want)
	}
}

const allowList = ", annotations: {nginx.ingress.kubernetes.io/whitelist-source-range: 10.9.0.0/16}"

type partialApply struct {
	name                 string
	stored, input        docs
	recorded, unrecorded string // see wantVerdict
}

func testPartialApplies(t *testing.T, tests []partialApply) {
	t.Helper()
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			wantVerdict(t, tt.input.over(t, tt.stored, true), tt.recorded)
			wantVerdict(t, tt.input.over(t, tt.stored, false), tt.unrecorded)
			wantVerdict(t, tt.stored.over(t, tt.stored, true), "")
			wantVerdict(t, tt.stored.over(t, tt.stored, false), "")
		})
	}
}

func TestPartialAppliesOfRoutes(t *testing.T) {
	var d docs
	web, other := d.app("web", "web").service("web", "web"), d.app("other", "other").service("other", "other")
	site, admin := d.ingress("site", "a.test", "/", "web"), d.ingress("admin"+allowList, "a.test", "/admin", "web")
	otherAdmin := other.ingress("admin"+allowList, "a.test", "/admin", "other")
	canary := d.app("canary", "web").service("web", "web")
	wildAdmin := otherAdmin.with("a.test", "*.a.test")
	pattern := web.ingress(`all, annotations: {nginx.ingress.kubernetes.io/use-regex: "true"}`, "*.test", "/.+", "web")

	testPartialApplies(t, []partialApply{
		{"left-out Ingress", web + site + admin, web + site, "lacks Ingress/admin", "restricted route admin"},
		{"left-out public Ingress", web + site, web, "lacks Ingress/site", "lose the route site"},
		{"left-out Service", web, d.app("web", "web"), "lacks Service/web", "lose Service/web"},
		{"added Ingress", web + site, web + site + admin, "", ""},
		{"removed restriction", web + admin, web + admin.with(allowList, ""), "", "restricted route"},
		{"moved Service", web, d.app("new", "new").service("web", "new"), "also changes", "also part of"},
		{"moved with both", web, d.app("web", "web").app("new", "new").service("web", "new"), "", ""},
		{"moved Ingress", web + site, other.ingress("site", "a.test", "/", "other"), "also changes", "competes"},
		{"shared Service", web.app("canary", "web") + site, canary + site, "", ""},
		{"new backend", web + site + admin, canary + site, "lacks Ingress/admin", "also part of"},
		{"new route", web.app("canary", "web"), canary + admin, "Ingress/admin also changes", "also part of"},
		{"ordered routes", otherAdmin, web + site, "", ""},
		{"equal routes", web.ingress("site", "a.test", "/admin", "web"), otherAdmin, "would serve", "competes"},
		{"new pattern", wildAdmin, pattern, "would serve", "competes"},
		{"excluded route", wildAdmin + pattern, pattern, "lacks Ingress/admin", "requests of other routes"},
		{"other namespace", web + site, web.with("{name: web}", "{name: web, namespace: qa}"), "", ""},
	})
}

func TestPartialAppliesOfPolicies(t *testing.T) {
	var d docs
	db, web := d.app("db", "db").policy("db", "web"), d.app("web", "web")
	served := web.service("web", "web")
	nodePort := served.with("ClusterIP", "NodePort")
	podsOnly := d.policy("web", "x").with("podSelector: {matchLabels: {app: x}}", "namespaceSelector: {}")
	remoteDB := db.with("[{podSelector", "[{namespaceSelector: {}, podSelector")
	remoteWeb := web.with("{name: web}", "{name: web, namespace: qa}")

	testPartialApplies(t, []partialApply{
		{"left-out policy", db, d.app("db", "db"), "lacks NetworkPolicy/p", "lose its network policy"},
		{"closed node port", nodePort + podsOnly, nodePort, "lacks NetworkPolicy/p", "publish port"},
		{"deselected", db, d.app("db", "db").policy("x", "web"), "", "lose its network policy"},
		{"renamed workload", db, d.app("db2", "db"), "lacks NetworkPolicy/p", "refused: "},
		{"policy for another job", d.app("db", "db"), web.policy("db", "web"), `also changes job "db"`, "not know"},
		{"left-out client", db + web, db, "", "no longer admit"},
		{"client in another namespace", remoteDB + remoteWeb, remoteDB, "", "no longer admit"},
		{"client alone", db + web, web, "", "no longer admit"},
		{"client with a Service", db + served, served, "", "warning: "},
		{"relabeled client", db + served, served.with("app: web", "app: x"), "does not select", "warning: "},
		{"new client", db, web, "refused: the network policy", "refused: "},
		{"idle policy", web.policy("db", "x"), d.app("db", "db"), "lacks NetworkPolicy/p", ""},
		{"relabeled for an idle policy", web.policy("db", "x"), d.app("web", "db"), "lacks NetworkPolicy/p", ""},
		{"new node port", d.app("v1", "web").policy("web", "x"), nodePort, "lacks NetworkPolicy/p", "would publish"},
		{"traceless policy", d.app("v1", "web") + podsOnly, nodePort, "lacks NetworkPolicy/p", "warning: "},
		{"left-out Job", db + web.asJob(), db, "", "no longer admit"},
	})
}

func TestPartialAppliesOfOtherObjects(t *testing.T) {
	var d docs
	a, config := d.reader("a", "c"), d.config("c", "A: x, B: z")
	both := a.reader("b", "c") + config
	web := d.app("web", "web")
	login := d.add("v1", "Secret", "s", "stringData: {A: b}")
	secretOnly := d.reader("a", "s").with("configMap", "secret")
	overridden := a.with("{name: c}}", "{name: c}}, {secretRef: {name: s}}") + config
	scaler := d.add("autoscaling/v2", "HorizontalPodAutoscaler", "h",
		"spec: {maxReplicas: 3, scaleTargetRef: {kind: Deployment, name: web}}")
	budget := d.add("policy/v1", "PodDisruptionBudget", "b", "spec: {maxUnavailable: 1, selector: {}}")
	account := d.add("v1", "ServiceAccount", "default", "imagePullSecrets: [{name: s}]")
	mounter := d.app("web", "web", "volumes: [{name: v, persistentVolumeClaim: {claimName: v}}]").
		with("volumeMounts: []", "volumeMounts: [{name: v, mountPath: /v}]")
	claim := d.add("v1", "PersistentVolumeClaim", "v", "spec: {resources: {requests: {storage: 1Gi}}}")
	volume := d.add("v1", "PersistentVolume", "v", "spec: {capacity: {storage: 1Gi}, hostPath: {path: /srv}}")

	testPartialApplies(t, []partialApply{
		{"left-out ConfigMap", a + config, a, "lacks ConfigMap/c", ""},
		{"resaved ConfigMap", both, a.config("c, labels: {v: two}", `B: "z", A: x`), "", ""},
		{"changed ConfigMap", both, a.config("c", "A: z"), `ConfigMap/c also changes job "b"`, ""},
		{"hashed ConfigMap", both, d.reader("a", "c-2").config("c-2", "A: z"), "", ""},
		{"left-out autoscaler", web + scaler, web, "lacks HorizontalPodAutoscaler/h", "lose its autoscaler"},
		{"autoscaler for another job", web, a + scaler, "also changes", ""},
		{"left-out budget", web + budget, web, "lacks PodDisruptionBudget/b", ""},
		{"left-out account", web + account, web, "lacks ServiceAccount/default", ""},
		{"plain account", web + account.with("{name: s}", ""), web, "", ""},
		{"left-out claim", mounter + claim, mounter, "lacks PersistentVolumeClaim/v", ""},
		{"left-out volume", mounter + claim + volume, mounter + claim, "lacks PersistentVolume/v", ""},
		{"unmounted claim", mounter + claim + volume, web, "", ""},
		{"left-out Secret", secretOnly + login, secretOnly, "", ""},
		{"overriding Secret", overridden + login, overridden, "lacks Secret/s", ""},
		{"other kind", web, web.with("Deployment", "StatefulSet"), "would replace Deployment/web", ""},
	})
}

// TestEveryShapingObjectIsRecorded leaves out each object of the examples. No job may change unless that is refused.
func TestEveryShapingObjectIsRecorded(t *testing.T) {
	tier.Slow(t, "converts each example once for each object")
	for _, file := range examples(t) {
		if strings.Contains(file, "refused") {
			continue
		}

		text := readFile(t, file)
		whole := applyOf(t, mustConvert(t, text))
		for _, o := range whole.Objects {
			_, name, _ := strings.Cut(o.Name, "/")
			r, err := convertText(text, name)
			if err != nil {
				continue
			}

			a := applyOf(t, r)
			a.Stored = whole.Jobs
			_, refusal := origin.Check(a)
			for _, j := range a.Jobs {
				if refusal == nil && !slices.ContainsFunc(whole.Jobs, j.SpecEqual) {
					t.Errorf("%s: job %s changes without %s", file, j.ID, name)
				}
			}
		}
	}
}

func TestFinishedJobKeepsItsConfigMap(t *testing.T) {
	var d docs
	job := d.reader("seed", "c").asJob()
	a := d.reader("a", "c").config("c", "A: z").over(t, job.config("c", "A: x"), true)
	wantVerdict(t, a, `also changes job "seed"`)

	a.Finished = func(*state.Job) bool { return true }
	wantVerdict(t, a, "")
}

func TestPrunedJobKeepsNoRouteOpen(t *testing.T) {
	release := func(name, annotations string) docs {
		return docs("").app(name, name).service("web", name).ingress("web"+annotations, "a.test", "/", "web")
	}

	for _, recorded := range []bool{true, false} {
		for before, closed := range map[string]int{"": 1, allowList: 0} {
			a := release("green", allowList).over(t, release("blue", before), recorded)
			a.Prune = true
			wantVerdict(t, a, `job "blue"`) // it is in another stack

			a.Stops = []state.JobAt{{Namespace: "default", ID: "blue"}}
			if result, refusal := origin.Check(a); refusal != nil || len(result.Close) != closed {
				t.Errorf("recorded %t, annotations %q: closes %v, refusal %v", recorded, before, result.Close, refusal)
			}
			if closed > 0 && origin.CheckStart(a.Stored[0], a.Jobs) == nil {
				t.Errorf("recorded %t: the old job can start again", recorded)
			}
		}
	}
}
