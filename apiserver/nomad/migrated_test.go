package nomad_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func TestAfterAutomaticRevert(t *testing.T) {
	withCluster(t, func(_ *testing.T, c client) {
		for _, v := range [][2]string{{"good", ""}, {"bad", `"run_for": "1s", "exit_code": 1`}} {
			edit := strings.NewReplacer(`"Update": {`, `"Update": {"AutoRevert": true,`,
				`"PolicyOverride": false`, `"Submission": {"Format": "hcl2", "Source": "`+v[0]+`"}`)
			c.follow(c.do(200, "PUT /v1/jobs", edit.Replace(job(v[1], 32))))
		}
		time.Sleep(time.Minute)

		c.do(200, "GET /v1/job/web/submission?version=2", "", `"Source":"good"`)
		allocs := c.do(200, "GET /v1/job/web/allocations", "", `"ClientStatus":"failed"`).text
		if got := strings.Count(allocs, `"DesiredStatus":"run"`); got != 1 {
			c.t.Errorf("%d allocations should run, want 1: %s", got, allocs)
		}
		if strings.Contains(allocs, `"NextAllocation"`) {
			c.t.Errorf("the allocation that still runs counts as replaced: %s", allocs)
		}
	})
}

func TestPythonDispatchAndPurge(t *testing.T) {
	withCluster(t, func(_ *testing.T, c client) {
		c.do(200, "PUT /v1/jobs", `{"Job": {"ID": "p", "Type": "batch", "ParameterizedJob": {},
			"TaskGroups": [{"Name": "g", "Tasks": [{"Name": "t", "Driver": "fake"}]}]}}`)
		c.header = http.Header{"X-Nomad-Token": {"x"}, "User-Agent": {"python-requests/2.32.3"}}
		dispatch := func(token string) string {
			return c.do(200, "POST /v1/job/p/dispatch", `{"Meta": null, "Payload": null, "IdPrefixTemplate": null,
				"idempotency_token": `+token+`}`, `"EvalID"`).field("DispatchedJobID")
		}

		if first := dispatch(`"a"`); dispatch(`"a"`) != first || dispatch("null") == first {
			c.t.Error("only the same token must return the same run")
		}
		c.do(200, "DELETE /v1/job/p?purge=False&global=True", "")
		c.do(200, "DELETE /v1/job/p?purge=True", "")
	})
}

func TestScaleSystemJob(t *testing.T) {
	withCluster(t, func(_ *testing.T, c client) {
		c.follow(c.do(200, "PUT /v1/jobs", strings.Replace(job("", 32), `"ID"`, `"Type": "system", "ID"`, 1)))
		for _, step := range [][2]string{{"0", `"Running":0`}, {"1", `"Running":[12]`}} {
			if c.follow(c.do(200, "PUT /v1/job/web/scale", `{"Count": `+step[0]+`}`)) == "failed" {
				c.t.Errorf("scaling to %s failed", step[0])
			}
			time.Sleep(time.Minute)
			c.do(200, "GET /v1/job/web/scale", "", step[1])
		}
		c.do(400, "PUT /v1/job/web/scale", `{"Count": 2}`, "0 or 1")
	})
}

// TestImportedRoleAndPolicy sends the requests of a Terraform state that was created with Nomad.
func TestImportedRoleAndPolicy(t *testing.T) {
	withCluster(t, func(t *testing.T, c client) {
		const id = "11111111-2222-3333-4444-555555555555"
		const rules = `"Rules": "namespace \"*\" { policy = \"write\" } host_volume \"a\" { policy = \"write\" }"`
		c.do(200, "PUT /v1/acl/policy/team", `{"Semantics": "nomad", `+rules+`}`)
		role := &state.ACLRole{Name: "team", NomadID: id, Policies: []string{"team"}}
		if _, err := c.cluster.Nodes[0].API.PutACLRole(t.Context(), role, api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}

		c.do(200, "PUT /v1/acl/policy/team", `{`+rules+`}`)
		c.do(200, "PUT /v1/acl/role/"+id, `{"ID": "`+id+`", "Name": "team", "Policies": [{"Name": "team"}]}`, id)
		token := c.do(200, "PUT /v1/acl/token", `{"Name": "ci", "Type": "client", "Roles": [{"ID": "`+id+`"}]}`, id)
		c.do(200, "GET /v1/acl/token/"+token.field("AccessorID"), "", id+`","Name":"team"`)

		admin := c.as(c.do(200, "PUT /v1/acl/token", `{"Name": "admin", "Type": "management"}`).field("SecretID"))
		c.do(200, "PUT /v1/acl/policy/anonymous", `{"Rules": "node { policy = \"read\" }"}`) // enforces tokens
		container := strings.NewReplacer(`"fake"`, `"docker"`, `"Tasks"`, `"Networks": [{"Mode": "bridge"}], "Tasks"`).
			Replace(job(`"image": "app:1"`, 32))
		for volume, status := range map[string]int{
			`"Type": "host", "Source": "a"`: 200, `"Type": "host", "Source": "b"`: 403,
			`"Type": "csi", "Source": "b"`: 403,
		} {
			c.as(token.field("SecretID")).do(status, "PUT /v1/jobs",
				strings.Replace(container, `"Update"`, `"Volumes": {"v": {`+volume+`}}, "Update"`, 1))
		}

		admin.do(200, "DELETE /v1/acl/role/"+id, "")
		admin.do(404, "GET /v1/acl/role/name/team", "")
	})
}
