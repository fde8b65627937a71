package peers

import (
	"compress/gzip"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
)

// nomadPolicies are the policies to import, by name.
var nomadPolicies = map[string]string{
	"developer": `namespace "shop" { policy = "write" }
		host_volume "assets" { policy = "read" }`,
	"storage": `host_volume "*" { policy = "write" }
		host_volume "pay*" { policy = "deny" }
		plugin { policy = "list" }`,
	"ci": `namespace "shop*" { capabilities = ["submit-job"] }
		namespace "shop*" { capabilities = ["csi-mount-volume", "read-fs"] }`,
	"anonymous": `namespace "*" { policy = "read" }, namespace "shop" { policy = "deny" }, agent { policy = "read" }`,
	"consul-catalog": `{"namespace": {"*": {"capabilities": ["list-jobs", "csi-list-volume"],}},
		"node": {"policy": "read"}}`,
	"operator": `operator { policy = "write" } agent { policy = "write" } quota { policy = "read" }`,
	"nodes": `node = { Policy = "write" }
		node_pool "gpu" { policy = "deny" }
		operator { policy = "deny", capabilities = ["license-read"] }`,
	"scaler": `namespace "shop" { policy = "scale", capabilities = ["dispatch-job"] } operator { policy = "read" }`,
	"secrets": `namespace "shop" { variables { path "*" { capabilities = ["read", "write", "destroy"] } } }
		namespace "*" { variables {
			path "app/private*" { capabilities = ["list"] }
			path "app/*" { capabilities = ["write"] }
		} }`,
	"ties": `namespace "*prod" { policy = "write" }
		namespace "shop*" { policy = "read", variables {
			path "*db" { capabilities = ["read"] }
			path "ap*" { capabilities = ["deny"] }
		} }
		host_volume "*ets" { policy = "write" }
		host_volume "ass*" { capabilities = ["mount-readonly"] }`,
}

var policyNamespaces = []string{"default", "shop", "shop-prod"}

// operation is a request that can be repeated.
type operation struct {
	request, body string
	shows         string // for a list that is filtered, the text that proves access
	// gain is the text by which the report names the operation if only Drover allows it. Without one, both must agree.
	gain string
}

// mountingJob returns a job with one volume that no node runs.
func mountingJob(id, volume, extra string) string {
	return fmt.Sprintf(`{"Job": {"ID": %q, "Type": "batch", "Datacenters": ["nowhere"], %s "TaskGroups": [{"Name": "g",
		"Volumes": {%s}, "Tasks": [{"Name": "t", "Driver": "exec", "Config": {"command": "/bin/true"}}]}]}}`,
		id, extra, volume)
}

func hostVolume(source, extra string) string {
	return fmt.Sprintf(`"v": {"Name": "v", "Type": "host", %s "Source": %q}`, extra, source)
}

func namespaceOperations() []operation {
	submit := func(volume string) operation {
		return operation{request: "PUT /v1/jobs?", body: mountingJob("new", volume, "")}
	}
	all := []operation{
		{request: "GET /v1/jobs?", shows: `"fixed"`},
		{request: "GET /v1/jobs/statuses?", shows: `"fixed"`, gain: "allocation summaries"},
		{request: "GET /v1/job/fixed?"},
		{request: "GET /v1/job/fixed/versions?"},
		{request: "GET /v1/job/fixed/allocations?"},
		{request: "GET /v1/job/fixed/scale?"},
		{request: "PUT /v1/job/fixed/scale?", body: `{"Count": 1, "Target": {"Group": "g"}}`},
		{request: "PUT /v1/job/task/dispatch?idempotency_token=once&", body: `{}`},
		{request: "PUT /v1/job/new/plan?", body: mountingJob("new", "", "")},
		submit(""),
		submit(hostVolume("assets", `"ReadOnly": true,`)),
		submit(hostVolume("assets", `"ReadOnly": true, "PerAlloc": true,`)),
		submit(hostVolume("assets", "")),
		submit(hostVolume("payroll", `"ReadOnly": true,`)),
		submit(hostVolume("other", "")),
		{request: "DELETE /v1/job/new?"},
		{request: "GET /v1/volumes?type=csi&", gain: "reading volumes"},
		{request: "GET /v1/volumes?type=host&", gain: "reading volumes"},
		{request: "DELETE /v1/var/app/absent?"},
	}
	for _, path := range []string{"app/db", "app/private", "top"} {
		all = append(all,
			operation{request: "GET /v1/var/" + path + "?"},
			operation{request: "GET /v1/vars?", shows: `"` + path + `"`},
			operation{request: "PUT /v1/var/" + path + "?", body: `{"Items": {"a": "b"}}`})
	}
	return all
}

func policyOperations() []operation {
	all := []operation{
		{request: "GET /v1/nodes"},
		{request: "GET /v1/node/pool/gpu", gain: "reading all node pools"},
		{request: "PUT /v1/node/pools", body: `{"Name": "gpu"}`, gain: "changing and deleting all node pools"},
		{request: "GET /v1/agent/self"},
		{request: "GET /v1/agent/members", gain: "the cluster's members"},
		{request: "GET /v1/agent/pprof/goroutine", gain: "profiles of agents"},
		{request: "GET /v1/plugins?type=csi", gain: "CSI plugins"},
		{request: "GET /v1/operator/scheduler/configuration"},
		{request: "GET /v1/operator/raft/configuration", gain: "the Raft configuration"},
		{request: "DELETE /v1/operator/raft/peer?id=absent", gain: "changing Raft peers"},
		{request: "GET /v1/operator/snapshot", gain: "saving and restoring snapshots"},
		{request: "PUT /v1/namespace/extra", body: `{"Name": "extra"}`, gain: "changing and deleting namespaces"},
		{request: "PUT /v1/system/gc", gain: "collecting garbage"},
		{request: "GET /v1/acl/tokens"},
		{request: "PUT /v1/acl/policy/extra", body: `{"Name": "extra", "Rules": "node { policy = \"read\" }"}`},
	}
	for _, namespace := range policyNamespaces {
		for _, op := range namespaceOperations() {
			op.request += "namespace=" + namespace
			all = append(all, op)
		}
	}
	return all
}

// nomadAPI sends requests with the headers of Nomad's Go client.
type nomadAPI struct {
	address, token string
	client         *http.Client
}

// apiOf returns a client for the server that a program's environment variables with the given prefix select.
func apiOf(t *testing.T, p program, prefix string) nomadAPI {
	t.Helper()
	env := map[string]string{}
	for _, pair := range p.env {
		name, value, _ := strings.Cut(strings.TrimPrefix(pair, prefix), "=")
		env[name] = value
	}

	config := &tls.Config{RootCAs: x509.NewCertPool()}
	if pem, err := os.ReadFile(env["CACERT"]); err != nil || !config.RootCAs.AppendCertsFromPEM(pem) {
		t.Fatalf("read the CA certificate: %v", err)
	}
	if env["CLIENT_CERT"] != "" {
		certificate, err := tls.LoadX509KeyPair(env["CLIENT_CERT"], env["CLIENT_KEY"])
		if err != nil {
			t.Fatal(err)
		}
		config.Certificates = []tls.Certificate{certificate}
	}
	return nomadAPI{env["ADDR"], env["TOKEN"],
		&http.Client{Transport: &http.Transport{TLSClientConfig: config}, Timeout: commandTimeout}}
}

func (a nomadAPI) send(t *testing.T, request, body string) (status int, text string) {
	t.Helper()
	method, path, _ := strings.Cut(request, " ")
	req, err := http.NewRequestWithContext(t.Context(), method, a.address+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	req.Header = http.Header{"Accept-Encoding": {"gzip"}, "X-Nomad-Token": {a.token}}
	res, err := a.client.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = res.Body.Close() }()

	reader := res.Body
	if res.Header.Get("Content-Encoding") == "gzip" && res.ContentLength != 0 {
		if reader, err = gzip.NewReader(res.Body); err != nil {
			t.Fatal(err)
		}
	}
	data, err := io.ReadAll(reader)
	if err != nil {
		t.Fatal(err)
	}
	return res.StatusCode, string(data)
}

func (a nomadAPI) must(t *testing.T, request, body string) string {
	t.Helper()
	status, text := a.send(t, request, body)
	if status != http.StatusOK {
		t.Fatalf("%s %s: status %d: %s", a.address, request, status, text)
	}
	return text
}

// allows reports whether an operation passes the access checks.
func (a nomadAPI) allows(t *testing.T, op operation) bool {
	t.Helper()
	status, text := a.send(t, op.request, op.body)
	if status == http.StatusForbidden || status != http.StatusOK && strings.Contains(text, "Permission denied") {
		return false
	}
	if status >= http.StatusBadRequest && !strings.HasPrefix(op.request, "DELETE") {
		t.Errorf("%s %s: status %d: %s", a.address, op.request, status, text)
	}
	return strings.Contains(text, op.shows)
}

// withRole returns a client with a new token that has a role, and policies in JSON.
func (a nomadAPI) withRole(t *testing.T, id, policies string) nomadAPI {
	t.Helper()
	token := a.must(t, "PUT /v1/acl/token", `{"Name": "`+id+`", "Type": "client", "Policies": `+policies+
		`, "Roles": [{"ID": "`+id+`"}]}`)
	a.token = find(t, token, `"SecretID":"(.+?)"`)
	return a
}

// createRoles creates a role for each policy and for some pairs, and returns their policies by ID.
func createRoles(t *testing.T, nomad nomadAPI) map[string][]string {
	sets := [][]string{
		{"developer", "storage"}, {"ci", "storage"}, {"developer", "anonymous"}, {"operator", "nodes"},
		{"secrets", "ties"}, {"secrets", "anonymous"}, {"ci", "ties"},
	}
	for _, name := range slices.Sorted(maps.Keys(nomadPolicies)) {
		nomad.must(t, "PUT /v1/acl/policy/"+name, fmt.Sprintf(`{"Name": %q, "Rules": %q}`, name, nomadPolicies[name]))
		sets = append(sets, []string{name})
	}

	roles := map[string][]string{}
	for _, set := range sets {
		role := nomad.must(t, "PUT /v1/acl/role", fmt.Sprintf(`{"Name": %q, "Policies": [{"Name": "%s"}]}`,
			strings.Join(set, "-"), strings.Join(set, `"}, {"Name": "`)))
		roles[find(t, role, `"ID":"(.+?)"`)] = set
	}
	return roles
}

// importNotes runs the import, and returns the report's notes by policy.
func importNotes(t *testing.T, both program) map[string]string {
	out, err := both.command(t.Context(), "migrate nomad --apply --json").Output()
	var report struct {
		Objects []struct {
			Kind, Name string
			Notes      []string
		}
	}
	if err != nil || json.Unmarshal(out, &report) != nil {
		t.Fatalf("import: %v\n%s", err, out)
	}

	notes := map[string]string{}
	for _, o := range report.Objects {
		if o.Kind == "policy" {
			notes[o.Name] = strings.Join(o.Notes, "\n")
		}
	}
	return notes
}

// TestImportedPolicies imports policies from a real Nomad, and sends the same requests to both clusters. Whatever Nomad
// denies must be denied, or named in the report.
func TestImportedPolicies(t *testing.T) {
	droverCLI := newCluster(t, "").droverCommand(t)
	nomadCLI, _ := startNomadServer(t)
	nomad, drover := apiOf(t, nomadCLI, "NOMAD_"), apiOf(t, droverCLI, "DROVER_")

	nomadCLI.await(t, "var put top a=b") // waits for the keyring
	nomad.must(t, "PUT /v1/node/pools", `{"Name": "gpu"}`)
	for _, namespace := range policyNamespaces {
		nomad.must(t, "PUT /v1/namespace/"+namespace, `{"Name": "`+namespace+`"}`)
		for _, path := range []string{"app/db", "app/private", "top"} {
			nomad.must(t, "PUT /v1/var/"+path+"?namespace="+namespace, `{"Items": {"a": "b"}}`)
		}
	}
	roles := createRoles(t, nomad)
	notes := importNotes(t, droverCLI.with(nomadCLI.env...))

	for _, namespace := range policyNamespaces {
		for _, cluster := range []nomadAPI{nomad, drover} {
			register, volume := "PUT /v1/jobs?namespace="+namespace, hostVolume("data-"+namespace, "")
			cluster.must(t, register, mountingJob("fixed", volume, ""))
			cluster.must(t, register, mountingJob("task", volume, `"ParameterizedJob": {},`))
		}
	}

	outcomes := map[string]int{}
	for id, policies := range roles {
		// The jobs are native processes, for which only Drover requires a further policy.
		onNomad, onDrover := nomad.withRole(t, id, `[]`), drover.withRole(t, id, `["host-access"]`)
		for _, op := range policyOperations() {
			before, after := onNomad.allows(t, op), onDrover.allows(t, op)
			outcome := fmt.Sprintf("Nomad allows: %t, Drover allows: %t", before, after)
			outcomes[outcome]++

			named := slices.ContainsFunc(policies, func(p string) bool { return strings.Contains(notes[p], op.gain) })
			acceptable := op.gain != "" && (before || named)
			if before != after && !acceptable {
				t.Errorf("%s: %s: %+v", policies, outcome, op)
			} else if before != after {
				t.Logf("%s: %s: %s", policies, outcome, op.request)
			}
		}
	}
	t.Log(outcomes)

	drover.token = ""
	if drover.allows(t, operation{request: "GET /v1/job/fixed"}) {
		t.Error("the imported anonymous policy applies to requests without a token")
	}
}
