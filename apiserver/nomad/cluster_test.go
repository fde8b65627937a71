package nomad_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/agent/agenttest"
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/simtime"
)

// client sends requests to the API port of a worker, with the headers of Nomad's Go client.
type client struct {
	t       *testing.T
	cluster *agenttest.Cluster
	http    *http.Client
	header  http.Header
}

func withCluster(t *testing.T, f func(t *testing.T, c client)) {
	t.Parallel()
	simtime.Test(t, func(t *testing.T) {
		cluster := agenttest.New(t, t.TempDir(), agenttest.Options{Servers: 1, Clients: 1})
		defer cluster.Close()
		cluster.WaitReady(time.Minute)
		host := cluster.Net.Host("10.0.9.8")
		transport := &http.Transport{DisableKeepAlives: true,
			DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) { return host.Dial(ctx, addr) }}
		f(t, client{t, cluster, &http.Client{Transport: transport},
			http.Header{"Accept-Encoding": {"gzip"}, "X-Nomad-Token": {"ignored by an open cluster"}}})
	})
}

func (c client) as(secret string) client {
	c.header = http.Header{"Accept-Encoding": {"gzip"}, "X-Nomad-Token": {secret}}
	return c
}

// response is the body of a response.
type response struct {
	text  string
	index string
}

// field returns the value at a path such as "Diff.Type", as text.
func (r response) field(path string) string {
	var v any
	_ = json.Unmarshal([]byte(r.text), &v) // the result is then "<nil>"
	for name := range strings.SplitSeq(path, ".") {
		object, _ := v.(map[string]any)
		v = object[name]
	}
	return fmt.Sprint(v)
}

// do sends a request such as "GET /v1/jobs", and checks the response's status and that its body matches all patterns.
func (c client) do(status int, request, body string, patterns ...string) response {
	c.t.Helper()
	method, path, _ := strings.Cut(request, " ")
	req, err := http.NewRequestWithContext(c.t.Context(), method, "http://10.0.0.2:4646"+path, strings.NewReader(body))
	if err != nil {
		c.t.Fatal(err)
	}
	req.Header = c.header
	res, err := c.http.Do(req)
	if err != nil {
		c.t.Fatal(err)
	}
	defer func() { _ = res.Body.Close() }()
	data, err := io.ReadAll(res.Body)
	if err != nil || res.StatusCode != status {
		c.t.Fatalf("%s: got %s, want %d: %s, %v", request, res.Status, status, data, err)
	}
	for _, pattern := range patterns {
		if !regexp.MustCompile(pattern).Match(data) {
			c.t.Errorf("%s: no match for %s in %.3000s", request, pattern, data)
		}
	}
	return response{string(data), res.Header.Get("X-Nomad-Index")}
}

// await reads path until its Status is none of the transient ones.
func (c client) await(path string, patterns ...string) response {
	c.t.Helper()
	c.cluster.Eventually(15*time.Minute, func() error {
		if status := c.do(200, "GET "+path, "").field("Status"); status == "pending" || status == "running" {
			time.Sleep(time.Second)
			return fmt.Errorf("%s is %s", path, status)
		}
		return nil
	})
	return c.do(200, "GET "+path, "", patterns...)
}

// follow returns the outcome of a change as Terraform determines it: the status of its deployment or evaluation.
func (c client) follow(change response, patterns ...string) string {
	c.t.Helper()
	eval := c.await("/v1/evaluation/"+change.field("EvalID"), patterns...)
	if id := eval.field("DeploymentID"); id != "" {
		return c.await("/v1/deployment/" + id).field("Status")
	}
	return eval.field("Status")
}

func job(config string, memory int) string {
	return fmt.Sprintf(`{"Job": {"ID": "web", "Namespace": null, "NextRelease": {"On": false}, "TaskGroups": [{
		"Name": "g", "RestartPolicy": {"Attempts": 0, "Mode": "fail"},
		"Update": {"MinHealthyTime": "2s", "HealthyDeadline": "20s", "ProgressDeadline": "30s"},
		"Tasks": [{"Name": "t", "Driver": "fake", "Config": {%s}, "Resources": {"MemoryMB": %d}}]}]},
		"NextRelease": 0, "PolicyOverride": false}`, config, memory)
}

func TestEvaluationsLeadToTheOutcome(t *testing.T) {
	withCluster(t, func(t *testing.T, c client) {
		const register, stop = "PUT /v1/jobs?namespace=shop&next=1", "DELETE /v1/job/web?namespace=shop"
		const scale = "PUT /v1/job/web/scale?namespace=shop"
		expect := func(want, request, body string, patterns ...string) response {
			t.Helper()
			change := c.do(200, request, body)
			if got := c.follow(change, patterns...); got != want {
				t.Errorf("%s %s: the outcome is %s, want %s", request, body, got, want)
			}
			return change
		}
		first := expect("successful", register, job("", 32), `"JobID":"web"`).field("EvalID")
		c.do(200, "GET /v1/evaluation/"+first+"/allocations", "", `"Healthy":true`)
		c.do(200, "GET /v1/evaluations?namespace=*&prefix="+first[:8], "", first)
		c.do(200, "GET /v1/job/web?namespace=shop", "", `"Stable":true`)
		expect("failed", register, job(`"run_for": "1s", "exit_code": 1`, 32))
		c.do(200, "GET /v1/job/web?namespace=shop", "", `"Stable":false`)
		expect("failed", register, job("", 900_000), `"DimensionExhausted":{"[^"]*memory`)
		expect("successful", "PUT /v1/job/web/revert?namespace=shop", `{"JobVersion": 0}`)

		// These changes start no deployment, and must not succeed because an earlier one did.
		expect("successful", scale, `{"Count": 3}`)
		c.do(200, "GET /v1/job/web/summary?namespace=shop", "", `"Ready":3`)
		expect("complete", stop, "")
		c.do(200, "PUT /v1/job/web/plan?namespace=shop", job("", 32), `"Name":"Stop","Old":"true"`)
		expect("successful", "PUT /v1/job/web/start?namespace=shop", "")
		c.do(200, "GET /v1/job/web/summary?namespace=shop", "", `"Ready":3`)
		expect("failed", scale, `{"Count": 1500}`, `"FailedTGAllocs":{"g"`)

		c.do(200, "GET /v1/event/stream?namespace=shop&topic=Deployment:web&topic=Evaluation&follow=false", "",
			`"DeploymentStatusUpdate".*"Status":"failed"`, `"EvaluationUpdated".*"job-deregister"`)
		purge := expect("complete", stop+"&purge=true", "")
		time.Sleep(time.Minute)
		c.do(404, "GET /v1/evaluation/"+first, "")
		c.do(200, "GET /v1/evaluation/"+purge.field("EvalID"), "", `"Status":"complete"`)
	})
}

// TestDeploymentWakesInAnyNamespace checks the blocking query with which `nomad job run` follows a deployment.
func TestDeploymentWakesInAnyNamespace(t *testing.T) {
	withCluster(t, func(t *testing.T, c client) {
		eval := c.await("/v1/evaluation/" + c.do(200, "PUT /v1/jobs?namespace=shop", job("", 32)).field("EvalID"))
		read, start := "GET /v1/deployment/"+eval.field("DeploymentID")+"?namespace=shop&index=", time.Now()
		for d := c.do(200, read+"0", "", `"Status":"running"`); d.field("Status") == "running"; {
			d = c.do(200, read+d.index, "")
		}
		if took := time.Since(start); took > time.Minute {
			t.Errorf("the end of the deployment was reported after %s", took)
		}
	})
}

func TestJobRequests(t *testing.T) {
	withCluster(t, func(_ *testing.T, c client) {
		c.do(200, "PUT /v1/validate/job", job("", 32), `"Error":""`)
		c.do(200, "PUT /v1/validate/job", job("", -1), `"ValidationErrors":\[".*(?i:memory)`)
		c.do(400, "PUT /v1/jobs", strings.Replace(job("", 32), "false}, ", "true}, ", 1), "NextRelease")
		c.do(400, "PUT /v1/job/other", job("", 32), "does not match")
		c.do(200, "PUT /v1/jobs", `{"job": {"ID": "p", "Type": "batch", "ParameterizedJob": {"Payload": "optional"},
			"TaskGroups": [{"Name": "g", "Tasks": [{"Name": "t", "Driver": "fake"}]}]}}`, `"EvalID":""`)
		c.follow(c.do(200, "PUT /v1/job/p/dispatch", ""), `"JobID":"p/dispatch-`, `"Status":"complete"`)
		c.do(200, "GET /v1/jobs?filter="+url.QueryEscape("ParameterizedJob is not nil"), "", `^\[{"ID":"p",`)
		c.do(200, "GET /v1/job/p/deployment", "", "^null$")
		c.do(501, "GET /v1/operator/autopilot/health", "", "^not supported")

		// The port's other clients get Drover's format, whichever header carries their token.
		c.header = http.Header{"X-Nomad-Token": {"x"}}
		c.do(404, "GET /v1/job/p/deployment", "", `"Code":"not_found"`)
		c.do(400, "GET /v1/jobs?next=1", "", "has no parameter")
		c.do(200, "PUT /v1/job/web/plan", job("", 32), `"Diff":{"Type":"Added"`) // as Ansible sends it
		c.do(200, "PUT /v1/jobs", `{"job": `+c.do(200, "GET /v1/job/p", "").text+`}`, `"Changed":false`)
	})
}

func TestVariableLocks(t *testing.T) {
	withCluster(t, func(t *testing.T, c client) {
		const put, lock = "PUT /v1/var/app/leader", `{"Lock": {"TTL": "10s", "LockDelay": "5s"}}`
		c.do(200, put, `{"Items": {"a": "1"}}`)
		c.do(409, put+"?cas=0", `{"Items": {"a": "2"}}`, `"Items":{"a":"1"}`)
		c.do(400, put+"?lock-acquire", `{"Lock": {"TTL": "1ms"}}`, "Lock.TTL")
		acquired := c.do(200, put+"?lock-acquire", lock, `"Items":{"a":"1"}`)
		held := fmt.Sprintf(`{"Lock": {"ID": %q}, "Items": {"a": "3"}}`, acquired.field("Lock.ID"))
		for range 3 {
			time.Sleep(8 * time.Second)
			c.do(200, put+"?lock-renew", held, `"ModifyIndex":`+acquired.field("ModifyIndex"))
			c.do(409, put+"?lock-acquire", lock)
		}
		c.do(409, put, `{"Items": {"a": "1"}}`, "holds its lock")
		c.do(423, put+"?cas="+acquired.field("ModifyIndex"), `{"Items": {"a": "2"}}`, "holds its lock")
		c.do(409, "DELETE /v1/var/app/leader", "", "holds its lock")
		c.do(200, put, held, `"TTL":"10s"`)
		time.Sleep(12 * time.Second) // expired, but within the delay
		c.do(409, put+"?lock-renew", held, "expired")
		c.do(409, put+"?lock-acquire", lock)
		time.Sleep(4 * time.Second)
		next := c.do(200, put+"?lock-acquire", lock)
		c.do(409, put+"?lock-release", held)
		c.do(200, put+"?lock-release", fmt.Sprintf(`{"Lock": {"ID": %q}}`, next.field("Lock.ID")), `{"a":"3"}`)

		index, start := c.do(200, "GET /v1/var/app/leader", "").index, time.Now()
		for after, path := range map[time.Duration]string{time.Second: "other", time.Minute: "app/leader"} {
			time.AfterFunc(after, func() {
				_, err := c.cluster.Nodes[0].API.PutVariable(t.Context(), path, map[string]string{"a": "4"}, nil,
					api.WriteOptions{})
				if err != nil {
					t.Error(err)
				}
			})
		}
		c.do(200, "GET /v1/var/app/leader?index="+index, "", `{"a":"4"}`)
		if took := time.Since(start); took > 2*time.Minute {
			t.Errorf("the blocking read returned after %s", took)
		}
		c.do(200, "DELETE /v1/var/missing", "")
	})
}

// TestObjectsReadBack checks that what Terraform writes is what it reads, and who may read secrets.
func TestObjectsReadBack(t *testing.T) {
	withCluster(t, func(t *testing.T, c client) {
		const rules = `"# locks\nnamespace \"default\" {\n policy = \"read\"\n variables {\n path \"*\" ` +
			`{ capabilities = [\"write\"] }\n}\n}"`
		c.do(200, "PUT /v1/acl/policy/p", `{"Name": "p", "JobACL": {"JobID": ""}, "Rules": `+rules+`}`)
		c.do(200, "GET /v1/acl/policy/p", "", regexp.QuoteMeta(rules))
		c.do(400, "PUT /v1/acl/policy/q", `{"Rules": "nodes {}"}`, "rules:1")
		c.do(200, "PUT /v1/acl/role", `{"Name": "r", "Policies": [{"Name": "p"}]}`, `"ID":"r"`)
		c.do(409, "PUT /v1/acl/role", `{"Name": "r", "Policies": [{"Name": "p"}]}`)
		token := c.do(200, "PUT /v1/acl/token", `{"Roles": [{"ID": "r"}], "Global": true, "ExpirationTTL": "8h"}`)
		read := "GET /v1/acl/token/" + token.field("AccessorID")
		if got := c.do(200, read, "", `"Global":true`, `"ExpirationTTL":"8h0m0s"`); got.text != token.text {
			t.Errorf("created %s, read %s", token.text, got.text)
		}
		if list := c.do(200, "GET /v1/acl/tokens", "").text; strings.Contains(list, token.field("SecretID")) {
			t.Errorf("the list has a secret: %s", list)
		}

		c.do(200, "PUT /v1/namespace/shop", `{"Capabilities": {"DisableHostAccess": true}}`)
		c.do(200, "PUT /v1/namespace", `{"Name": "shop", "Description": "d", "VaultConfiguration": null}`)
		c.do(200, "GET /v1/namespace/shop", "", `"Description":"d"`, `"DisableHostAccess":true`)
		c.do(400, "PUT /v1/namespace", `{"Name": "shop", "VaultConfiguration": {"Default": "x"}}`, "not supported")

		c.follow(c.do(200, "PUT /v1/jobs?namespace=old", job("", 32)))
		c.do(409, "DELETE /v1/namespace/old", "", "has non-terminal jobs")
		c.do(200, "DELETE /v1/job/web?namespace=old", "")
		c.await("/v1/job/web?namespace=old")
		c.do(200, "DELETE /v1/namespace/old", "")
		c.do(404, "GET /v1/namespace/old", "")

		hidden := c.do(200, "PUT /v1/jobs?namespace=other", job("", 32)).field("EvalID")
		c.do(200, "PUT /v1/var/db", `{"Items": {"password": "canary"}}`)
		c.do(200, "PUT /v1/acl/policy/anonymous", `{"Rules": "node { policy = \"read\" }"}`) // enforces tokens
		user := c.as(token.field("SecretID"))
		user.do(403, read, "", "^Permission denied")
		user.do(404, "GET /v1/evaluation/"+hidden, "")
		user.do(409, "PUT /v1/var/db?cas=0", `{"Items": {"a": "b"}}`, `"Items":null`)
		user.do(200, "PUT /v1/var/db?lock-acquire", "", `"Items":{}`)
		user.do(200, "GET /v1/vars", "", `"Lock":{"ID":"",`)
	})
}

func TestNodeMetadata(t *testing.T) {
	withCluster(t, func(_ *testing.T, c client) {
		node := c.cluster.Nodes[0]
		apply := func(status int, meta string) {
			c.do(status, "POST /v1/client/metadata", fmt.Sprintf(`{"NodeID": %q, "Meta": %s}`, node.ID(), meta))
		}
		apply(200, `{"rack": "r1", "row": "2"}`)
		apply(200, `{"row": null}`)
		apply(400, `{"a b": "c"}`)
		apply(400, `{"big": "`+strings.Repeat("x", 20_000)+`"}`)
		time.Sleep(time.Second)
		c.do(200, "GET /v1/node/"+node.ID(), "", `"Meta":{"rack":"r1"}`)
		node.Stop()
		node.Start()
		c.cluster.WaitReady(time.Minute)
		c.do(200, "GET /v1/client/metadata?node_id="+node.ID(), "", `"Dynamic":{"rack":"r1"}`)
	})
}
