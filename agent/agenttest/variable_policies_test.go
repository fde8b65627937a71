package agenttest

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// TestTemplatesFollowPolicies changes the variables and the policy of a running task, and then deletes the policy.
func TestTemplatesFollowPolicies(t *testing.T) {
	inBubble(t, Options{Servers: 1, Clients: 1}, func(t *testing.T, c *Cluster) {
		admin, ctx := c.Nodes[0].API, t.Context()
		must := func(_ any, err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		put := func(namespace, path, value string) {
			must(admin.PutVariable(ctx, path, map[string]string{"v": value}, nil,
				api.WriteOptions{Namespace: namespace}))
		}
		attach := func(path, capability string) {
			must(admin.PutACLPolicy(ctx, &state.ACLPolicy{
				Name: "mail", JobACL: &state.JobACL{Namespace: "default", JobID: "web"},
				Rules: fmt.Sprintf(`namespace "common" { variables { path "smtp" { capabilities = ["read"] } } }
					namespace "default" { variables { path %q { capabilities = [%q] } } }`, path, capability),
			}, api.WriteOptions{}))
		}
		expect := func(text string, stale ...string) {
			t.Helper()
			time.Sleep(time.Minute)
			allocs, _, err := admin.JobAllocations(ctx, "web", api.QueryOptions{})
			if got := c.passwords(); err != nil || got[text] != 1 || !slices.Equal(allocs[0].StaleVariables, stale) {
				t.Fatalf("got %v, want %q with the stale variables %q: %+v, %v", got, text, stale, allocs, err)
			}
		}

		put("common", "smtp", "one")
		put("common", "hidden", "x")
		put("default", "a", "A")
		put("default", "b", "B")
		attach("a", "read")
		j := passwordJob(1)
		j.TaskGroups[0].Tasks[0].Templates[0].EmbeddedTmpl = `{{ range nomadVarList "@*" }}{{ .Path }}=` +
			`{{ len .Items }} {{ end }}{{ (nomadVar "smtp@common").v }}`
		must(nil, c.Run(c.Nodes[0], j))
		expect("smtp=1 a=1 one")

		put("common", "smtp", "two")
		expect("smtp=1 a=1 two")
		attach("b", "list")
		expect("smtp=1 b=0 two")

		must(admin.DeleteACLPolicy(ctx, "mail", api.WriteOptions{}))
		put("common", "smtp", "three")
		expect("smtp=1 b=0 two", "*", "*@*", "smtp@common")
		attach("a", "read")
		expect("smtp=1 a=1 three")
	})
}
