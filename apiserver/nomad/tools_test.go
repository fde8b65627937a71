package nomad_test

import (
	"encoding/json"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/drover-io/drover/agent"
	"github.com/drover-io/drover/internal/testing/memdir"
	"github.com/drover-io/drover/jobspecs/apart"
)

func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == apart.Command { // an agent runs this binary to parse a job file
		os.Exit(apart.Main(agent.CheckJob))
	}
	os.Exit(memdir.Run(m))
}

// TestAnsibleTokens sends the requests of the module nomad_token, which reads every field of the response.
func TestAnsibleTokens(t *testing.T) {
	withCluster(t, func(t *testing.T, c client) {
		c.header = http.Header{"X-Nomad-Token": {"x"}, "User-Agent": {"python-requests/2.32.3"}}
		fields := []string{`"ExpirationTime":null`, `"ExpirationTTL":""`, `"Global":false`, `"Hash":".+?"`,
			`"Roles":null`, `"SecretID":".+?"`}
		created := c.do(200, "POST /v1/acl/token",
			`{"Name": "ci", "Type": "client", "Policies": ["viewer"], "Global": false}`, fields...)
		id := created.field("AccessorID")
		updated := c.do(200, "POST /v1/acl/token/"+id,
			`{"Name": "ci", "Type": "client", "Policies": ["deployer"], "Global": false, "AccessorID": "`+id+`"}`,
			fields...)
		if updated.field("Hash") == created.field("Hash") || updated.field("SecretID") != created.field("SecretID") {
			t.Errorf("created %s, updated %s", created.text, updated.text)
		}
		if own := c.do(200, "POST /v1/acl/token", `{"Name": "own", "Policies": ["viewer"]}`); own.field("Hash") !=
			"<nil>" {
			t.Errorf("a request in Drover's format got %s", own.text)
		}
	})
}

func TestSearchResolvesEvaluationsAndDeployments(t *testing.T) {
	withCluster(t, func(_ *testing.T, c client) {
		change := c.do(200, "PUT /v1/jobs", job("", 32))
		c.follow(change)
		eval, deployment := change.field("EvalID"), c.do(200, "GET /v1/job/web/deployment", "").field("ID")
		search := func(context, prefix string, patterns ...string) {
			c.do(200, "PUT /v1/search", `{"Prefix": "`+prefix+`", "Context": "`+context+`"}`, patterns...)
		}
		search("all", eval[:8], `"evals":\["`+eval+`"\]`, `"deployment":\[\]`)
		search("all", deployment[:8], `"deployment":\["`+deployment+`"\]`, `"evals":\[\]`)
		search("deployment", "", `"Matches":{"deployment":\["`+deployment+`"\]}`)
		search("all", "we", `"jobs":\["web"\]`, `"evals":\[\]`)
	})
}

func TestHostVolumes(t *testing.T) {
	withCluster(t, func(_ *testing.T, c client) {
		const volume = `{"Volume": {"Name": "data", "PluginID": "mkdir", "RequestedCapacityMinBytes": 1073741824,
			"RequestedCapacityMaxBytes": 2147483648,
			"RequestedCapabilities": [{"AccessMode": "single-node-writer", "AttachmentMode": "file-system"}]}}`
		id := c.do(200, "PUT /v1/volume/host/create", volume).field("Volume.ID")
		c.do(200, "GET /v1/volume/host/"+id, "", `"RequestedCapacityMinBytes":1073741824`,
			`"RequestedCapacityMaxBytes":2147483648`)
		c.do(200, "PUT /v1/volume/host/create", strings.Replace(volume, `"Name"`, `"ID": "`+id+`", "Name"`, 1))

		c.do(200, "PUT /v1/acl/policy/anonymous", `{"Rules": "node { policy = \"read\" }"}`) // enforces tokens
		c.header = http.Header{}
		c.do(403, "GET /v1/volumes?type=host&node_pool=", "", "^Permission denied")
	})
}

// TestAnsibleJobs sends the requests of the module nomad_job, which submits the parsed job as it receives it.
func TestAnsibleJobs(t *testing.T) {
	withCluster(t, func(t *testing.T, c client) {
		c.header = http.Header{"X-Nomad-Token": {"x"}, "User-Agent": {"python-requests/2.32.3"}}
		file, err := json.Marshal(`job "web" {
			group "g" {
				network {
					mbits = 10 # causes a warning
				}
				task "t" { driver = "fake" }
			}
		}`)
		if err != nil {
			t.Fatal(err)
		}
		const ns = "?namespace=shop"
		parsed := c.do(200, "POST /v1/jobs/parse"+ns, `{"JobHCL": `+string(file)+`, "Canonicalize": false}`).text
		plan := func(want string) {
			c.do(200, "POST /v1/job/web/plan"+ns, `{"job": `+parsed+`, "Diff": true, "PolicyOverride": false}`,
				`"Diff":{"Type":"`+want+`"`)
		}
		plan("Added")
		c.do(200, "POST /v1/jobs"+ns, `{"job": `+parsed+`}`)
		plan("None")
		c.do(200, "DELETE /v1/job/web"+ns, "")
		stopped := c.await("/v1/job/web"+ns, `"Status":"dead"`).text
		started := strings.NewReplacer(`"Stop":true`, `"Stop":false`, `"Status":"dead"`, `"Status":"running"`).
			Replace(stopped)
		c.do(200, "POST /v1/validate/job", `{"job": `+started+`}`, `"Error":""`)
		c.do(200, "POST /v1/jobs"+ns, `{"job": `+started+`}`)
		plan("None")
		c.do(200, "GET /v1/acl/tokens"+ns, "")
	})
}
