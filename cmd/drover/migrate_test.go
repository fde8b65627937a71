package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

// Tokens that a fakeNomad accepts.
const nomadManagement, nomadReader = "nomad-management", "nomad-reader"

// fakeNomad serves a small Nomad cluster, in pages of two items. It fails the test if it receives a write, or a token
// of another cluster. The tests in e2e/peers use a real server.
type fakeNomad struct {
	URL string
	t   *testing.T

	mu      sync.Mutex
	objects map[string]string // JSON by path, followed by a space and the namespace if there is one
	onRead  func(path string)
}

const nomadWebSource = `variable "greeting" {}
job "web" {
  node_pool = "all"
  group "app" {
    task "main" {
      driver = "fake"
      env { GREETING = var.greeting }
    }
  }
}`

// nomadWeb returns the job of nomadWebSource, with a constraint that Nomad has added.
func nomadWeb(count int) string {
	return `{"ID": "web", "Namespace": "shop", "Type": "service", "Status": "running", "Version": 1, "NodePool": "all",
		"TaskGroups": [{"Name": "app", "Count": ` + strconv.Itoa(count) + `,
		"Constraints": [{"LTarget": "${attr.nomad.service_discovery}", "Operand": "=", "RTarget": "true"}],
		"Tasks": [{"Name": "main", "Driver": "fake", "Env": {"GREETING": "hello"}}]}]}`
}

func newFakeNomad(t *testing.T) *fakeNomad {
	batch := func(id, fields, task string) string {
		return `{"ID": "` + id + `", "Namespace": "default", "Type": "batch", ` + fields +
			`, "TaskGroups": [{"Name": "g", "Tasks": [{"Name": "t", ` + task + `}]}]}`
	}
	submission, _ := json.Marshal(state.Submission{Source: nomadWebSource, Format: "hcl2",
		VariableFlags: map[string]string{"greeting": "hello"}})
	const fake, rules = `"Driver": "fake"`, `"Rules": "namespace \"shop\" { policy = \"read\" }"`
	n := &fakeNomad{t: t, objects: map[string]string{
		"/v1/namespace/default":              `{"Name": "default", "Description": "Default shared namespace"}`,
		"/v1/namespace/shop":                 `{"Name": "shop", "Description": "The shop"}`,
		"/v1/node/pool/default":              `{"Name": "default"}`,
		"/v1/node/pool/gpu":                  `{"Name": "gpu", "Meta": {"owner": "ml"}}`,
		"/v1/acl/policy/anonymous":           `{"Name": "anonymous", ` + rules + `}`,
		"/v1/acl/policy/developer":           `{"Name": "developer", ` + rules + `}`,
		"/v1/acl/policy/web":                 `{"Name": "web", "JobACL": {"Namespace": "shop", "JobID": "web"}, ` + rules + `}`,
		"/v1/acl/role/team":                  `{"Name": "team", "Policies": [{"Name": "developer"}]}`,
		"/v1/acl/token/ci":                   `{"Name": "ci"}`,
		"/v1/var/nomad/jobs/web shop":        `{"Path": "nomad/jobs/web", "Items": {"password": "hunter2"}}`,
		"/v1/var/other shop":                 `{"Path": "other", "Items": {"key": "hunter3"}, "Lock": {"TTL": "15s"}}`,
		"/v1/var/leader shop":                `{"Path": "leader", "Lock": {"TTL": "15s"}}`,
		"/v1/job/web shop":                   nomadWeb(3),
		"/v1/job/web/submission?0 shop":      string(submission),
		"/v1/job/nightly default":            batch("nightly", `"Periodic": {"Enabled": true, "Spec": "* * * * *"}`, fake),
		"/v1/job/nightly/periodic-1 default": batch("nightly/periodic-1", `"ParentID": "nightly"`, fake),
		"/v1/job/train default": batch("train", `"Status": "dead", "NodePool": "gpu"`, fake+`, "Templates":
			[{"DestPath": "local/a", "EmbeddedTmpl": "{{ with secret \"kv/data/ml\" }}{{ .Data.data.key }}{{ end }}"}]`),
		"/v1/job/vm default": batch("vm", `"Stop": true`, `"Driver": "qemu"`),
	}}
	n.URL = serveHTTP(t, n)
	return n
}

func (n *fakeNomad) set(key, value string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if value == "" {
		delete(n.objects, key)
	} else {
		n.objects[key] = value
	}
}

func (n *fakeNomad) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	n.mu.Lock()
	defer n.mu.Unlock()
	token, query := r.Header.Get("X-Nomad-Token"), r.URL.Query()
	if r.Method != http.MethodGet || r.Header.Get(api.TokenHeader)+r.Header.Get("Authorization") != "" ||
		!slices.Contains([]string{"", "wrong", nomadManagement, nomadReader}, token) {
		n.t.Errorf("Nomad received %s %s with %v", r.Method, r.URL, r.Header)
	}
	if n.onRead != nil {
		n.onRead(r.URL.Path)
	}
	key := strings.TrimSuffix(r.URL.Path+"?"+query.Get("version"), "?")
	body := n.objects[strings.TrimSpace(key+" "+query.Get("namespace"))]
	prefix := map[string]string{"/v1/namespaces": "/v1/namespace/", "/v1/node/pools": "/v1/node/pool/",
		"/v1/acl/policies": "/v1/acl/policy/", "/v1/acl/roles": "/v1/acl/role/", "/v1/acl/tokens": "/v1/acl/token/",
		"/v1/vars": "/v1/var/", "/v1/jobs": "/v1/job/"}[key]
	switch {
	case key == "/v1/status/leader":
		body = `"10.0.0.1:4647"`
	case key == "/v1/acl/token/self" && strings.HasPrefix(token, "nomad-"):
		body = `{"Type": "` + strings.TrimPrefix(token, "nomad-") + `"}`
	case token != nomadManagement && (token != nomadReader || strings.HasPrefix(key, "/v1/acl/") ||
		strings.HasPrefix(key, "/v1/var/")), key == n.objects["forbidden"]:
		http.Error(w, "Permission denied", http.StatusForbidden)
		return
	case prefix != "":
		body = n.page(w, prefix, query.Get("namespace"), query.Get("next_token"))
	case body == "":
		http.NotFound(w, r)
		return
	}
	_, _ = w.Write([]byte(body))
}

func (n *fakeNomad) page(w http.ResponseWriter, prefix, namespace, from string) string {
	var items []string
	for _, key := range slices.Sorted(maps.Keys(n.objects)) {
		path, in, _ := strings.Cut(key, " ")
		if !strings.HasPrefix(path, prefix) || in != namespace || strings.Contains(path, "?") || path < from {
			continue
		}
		if len(items) == 2 {
			w.Header().Set("X-Nomad-NextToken", path)
			break
		}
		items = append(items, n.objects[key])
	}
	return "[" + strings.Join(items, ",") + "]"
}

// migrationRig runs `migrate nomad` as an operator whose environment has the variables of both clusters.
type migrationRig struct {
	*storyCluster
	nomad *fakeNomad
	env   map[string]string
}

func newMigrationRig(t *testing.T) *migrationRig {
	r := &migrationRig{storyCluster: newStoryCluster(t).ready(), nomad: newFakeNomad(t)}
	r.nomad.set("/v1/job/vm default", "")
	r.env = map[string]string{"NOMAD_ADDR": r.nomad.URL, "NOMAD_TOKEN": nomadManagement, "NOMAD_NAMESPACE": "shop",
		"DROVER_ADDR": "http://" + r.addr, "DROVER_TOKEN": r.token, "XDG_CONFIG_HOME": r.tmp}
	return r
}

// migrate returns the output and the exit code.
func (r *migrationRig) migrate(ctx context.Context, args ...string) (stdout, stderr string, code int) {
	var out, errOut bytes.Buffer
	a := cli.NewApp(strings.NewReader(""), &out, &errOut)
	a.Getenv = func(name string) string { return r.env[name] }
	a.Dial = dialer(r.t)
	a.AnnouncePrefix, a.FallbackURL = "drover-test-none/", r.nomad.URL // Nomad has the default port
	code = execute(ctx, a, append([]string{"migrate", "nomad"}, args...))
	if strings.Contains(out.String()+errOut.String(), "hunter") {
		r.t.Errorf("the output contains the value of a variable:\n%s%s", &out, &errOut)
	}
	return out.String(), errOut.String(), code
}

// want runs the command and checks the exit code and the results, by kind and name. The key "" stands for all others.
func (r *migrationRig) want(ctx context.Context, code int, results map[string]string, args ...string) {
	r.t.Helper()
	out, errOut, got := r.migrate(ctx, append(args, "--json")...)
	var report struct {
		Complete bool
		Objects  []struct{ Kind, Name, Result string }
	}
	if err := json.Unmarshal([]byte(out), &report); err != nil || got != code || report.Complete != (code == 0) {
		r.t.Fatalf("%q: exit code %d, want %d; %v\n%s%s", args, got, code, err, out, errOut)
	}
	unseen := maps.Clone(results)
	delete(unseen, "")
	for _, o := range report.Objects {
		name := o.Kind + " " + o.Name
		delete(unseen, name)
		usual := map[string]string{"namespace default": "unchanged", "variable leader": "skipped"}[name]
		if want := cmp.Or(results[name], usual, results[""]); o.Result != want {
			r.t.Errorf("%q: %s is %s, want %q\n%s", args, name, o.Result, want, out)
		}
	}
	if len(unseen) > 0 {
		r.t.Errorf("%q: the report lacks %v", args, unseen)
	}
}

func (r *migrationRig) web() *api.JobView {
	r.t.Helper()
	j, _, err := r.api.Job(r.t.Context(), "web", api.QueryOptions{Namespace: "shop"})
	if err != nil {
		r.t.Fatal(err)
	}
	return j
}

func TestMigrateNomad(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r := newMigrationRig(t)
		ctx, shop := t.Context(), api.QueryOptions{Namespace: "shop"}
		r.want(ctx, 0, map[string]string{"": "import", "job train": "import"})
		r.want(ctx, 0, map[string]string{"": "imported", "job train": "imported", "policy web": "imported"}, "--apply")
		first := r.web()
		r.want(ctx, 0, map[string]string{"": "unchanged"}, "--apply")
		if j := r.web(); !j.Stop || j.ModifyIndex != first.ModifyIndex || j.TaskGroups[0].Count != 3 {
			t.Errorf("got %+v, want the stopped job with a count of 3, unchanged by the repeat", j.Job)
		}
		if s, _, err := r.api.JobSubmission(ctx, "web", 0, shop); err != nil || s.Source != nomadWebSource ||
			s.VariableFlags["greeting"] != "hello" {
			t.Errorf("got source %+v and error %v", s, err)
		}
		if role, _, err := r.api.ACLRole(ctx, "team", shop); err != nil || role.Policies[0] != "nomad-developer" {
			t.Errorf("got %+v and error %v, want a role with Nomad's policy instead of the built-in one", role, err)
		}
		if p, _, err := r.api.ACLPolicy(ctx, "web", shop); err != nil || p.JobACL == nil || p.JobACL.JobID != "web" {
			t.Errorf("got %+v and error %v, want the policy to be attached to the job", p, err)
		}
		if p, _, err := r.api.ACLPolicy(ctx, "anonymous", shop); err == nil && len(p.Namespaces) > 0 {
			t.Errorf("requests without a token got %+v", p)
		}

		r.nomad.set("/v1/job/web shop", nomadWeb(2))
		r.want(ctx, 0, map[string]string{"": "unchanged", "job web": "updated"}, "--apply")
		if all, _, err := r.api.Allocations(ctx, api.QueryOptions{Namespace: "*"}); err != nil || len(all) > 0 {
			t.Fatalf("got allocations %v and error %v before any job was started", all, err)
		}
		if _, err := r.api.StartJob(ctx, "web", api.WriteOptions{Namespace: "shop"}); err != nil {
			t.Fatal(err)
		}
		r.wait("two allocations", func(context.Context) error {
			if r.web().JobSummary.Summary["app"].Running != 2 {
				return api.ErrNotFound
			}
			return nil
		})
		r.want(ctx, 0, map[string]string{"": "unchanged"}, "--apply")

		r.nomad.set("/v1/job/web shop", nomadWeb(5))
		edited := map[string]string{"password": "hunter4"}
		if _, err := r.api.PutVariable(ctx, "nomad/jobs/web", edited, nil,
			api.WriteOptions{Namespace: "shop"}); err != nil {
			t.Fatal(err)
		}
		r.want(ctx, 0, map[string]string{"": "unchanged", "job web": "kept", "variable nomad/jobs/web": "kept"},
			"--apply")
		r.nomad.set("/v1/var/nomad/jobs/web shop",
			`{"Path": "nomad/jobs/web", "Items": {"password": "hunter5"}, "ModifyTime": 9000000000000000000}`)
		r.want(ctx, 2, map[string]string{"": "unchanged", "job web": "kept", "variable nomad/jobs/web": "conflict"},
			"--apply")
		if v, _, err := r.api.Variable(ctx, "nomad/jobs/web", nil, shop); err != nil || !maps.Equal(v.Items, edited) {
			t.Errorf("got %+v and error %v, want the edited variable", v, err)
		}
		r.want(ctx, 0, map[string]string{"": "unchanged", "job web": "kept", "variable nomad/jobs/web": "updated"},
			"--apply", "--overwrite")
		if j := r.web(); j.Stop || j.TaskGroups[0].Count != 2 || j.Rollout == nil {
			t.Errorf("got %+v, want the job as it was started, with a deployment", j.Job)
		}
	})
}

func TestMigrateNomadInParts(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r := newMigrationRig(t)
		ctx, interrupt := context.WithCancel(t.Context())
		r.nomad.onRead = func(path string) {
			if path == "/v1/var/nomad/jobs/web" {
				interrupt()
			}
		}
		r.want(ctx, cli.ExitInterrupted, map[string]string{"namespace shop": "imported", "policy web": "imported",
			"variable nomad/jobs/web": "pending", "job web": "pending"}, "--apply", "w*")
		r.want(t.Context(), 0, map[string]string{"namespace shop": "unchanged", "policy web": "unchanged",
			"variable nomad/jobs/web": "imported", "job web": "imported"}, "--apply", "w*")

		r.env["NOMAD_TOKEN"] = nomadReader
		r.want(t.Context(), 2, map[string]string{"node pool gpu": "imported", "job nightly": "imported",
			"job train": "imported"}, "--apply", "--namespace", "default")
		r.want(t.Context(), 2, map[string]string{"": "unchanged", "variable leader": "failed",
			"variable other": "failed", "variable nomad/jobs/web": "failed"}, "--apply")
	})
}

func TestMigrateNomadKeepsClustersApart(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r := newMigrationRig(t)
		redirect := serveHTTP(t, http.RedirectHandler(r.nomad.URL+"/v1/status/leader", http.StatusFound))
		usual := r.env
		for _, tt := range []struct{ name, value, want string }{
			{"DROVER_ADDR", r.nomad.URL, "is not a Drover agent"},
			{"DROVER_ADDR", "", "(the default) is not a Drover agent"},
			{"DROVER_TOKEN", "", "sends NOMAD_TOKEN only to Nomad"},
			{"DROVER_TOKEN", nomadManagement, "the same token"},
			{"NOMAD_ADDR", "http://" + r.addr, "is a Drover agent, not Nomad"},
			{"NOMAD_ADDR", redirect, "status 302"},
			{"NOMAD_TOKEN", "", "no namespace"},
			{"NOMAD_CLIENT_CERT", "client.pem", "must be set together"},
		} {
			r.env = maps.Clone(usual)
			r.env[tt.name] = tt.value
			if out, errOut, code := r.migrate(t.Context(), "--apply"); code != 1 || !strings.Contains(errOut, tt.want) {
				t.Errorf("%s=%s: exit code %d, want 1 and %q:\n%s%s", tt.name, tt.value, code, tt.want, out, errOut)
			}
		}
	})
}

// setService adds a service job to Nomad. group has further fields of its group.
func (n *fakeNomad) setService(namespace, id, group string) {
	n.set("/v1/job/"+id+" "+namespace, `{"ID": "`+id+`", "Namespace": "`+namespace+`", "Type": "service",
		"TaskGroups": [{"Name": "g", `+group+`, "Tasks": [{"Name": "t", "Driver": "fake"}]}]}`)
}

func TestMigrateNomadPredictsTheImport(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r := newMigrationRig(t)
		const ingress = `"Networks": [{"DynamicPorts": [{"Label": "http"}]}], "Services": [{"Name": "site",
		"PortLabel": "http", "Tags": ["urlprefix-example.com/"]}]`
		r.nomad.set("/v1/namespace/strict", `{"Name": "strict", "Capabilities": {"DisabledTaskDrivers": ["fake"]}}`)
		r.nomad.setService("strict", "x-refused", `"Count": 1`)
		r.nomad.setService("default", "x-first", ingress)
		r.nomad.setService("shop", "x-second", ingress)
		r.nomad.setService("shop", "x-wide",
			`"Count": 9, "Constraints": [{"Operand": "distinct_hosts", "RTarget": "true"}]`)

		out, _, _ := r.migrate(t.Context(), "x-*")
		for _, want := range []string{`of 9 allocations of group "g" cannot be`, "belongs to another namespace"} {
			if !strings.Contains(out, want) {
				t.Errorf("the report lacks %q:\n%s", want, out)
			}
		}

		results := map[string]string{"": "import", "job x-refused": "failed"}
		r.want(t.Context(), 2, results, "x-*")
		results[""] = "imported"
		r.want(t.Context(), 2, results, "x-*", "--apply")

		r.nomad.set("/v1/namespace/strict", `{"Name": "strict"}`)
		r.want(t.Context(), 0, map[string]string{"": "update", "job x-refused": "import"}, "x-refused", "--overwrite")
	})
}

func TestMigrateNomadReportsUnreadableState(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r := newMigrationRig(t)
		for _, list := range []string{"versions", "deployments", "allocations"} {
			r.nomad.set("forbidden", "/v1/job/web/"+list)
			r.want(t.Context(), 2, map[string]string{"": "import", "job web": "failed"}, "web")
		}

		r.nomad.set("forbidden", "/v1/nodes")
		r.nomad.setService("default", "db", `"Volumes": {"v": {"Name": "v", "Type": "host", "Source": "store"}}`)
		r.nomad.set("/v1/job/db/dispatch-1 default",
			`{"ID": "db/dispatch-1", "Namespace": "default", "ParentID": "db", "Periodic": true}`)
		out, _, code := r.migrate(t.Context(), "db")
		if code != 2 || !strings.Contains(out, "nodes cannot be read") || strings.Contains(out, "volume create") {
			t.Errorf("exit code %d, want 2 and no advice to create a volume:\n%s", code, out)
		}
		if !strings.Contains(out, "db/dispatch-1. They never end") {
			t.Errorf("the report lacks the dispatched schedule:\n%s", out)
		}
	})
}
