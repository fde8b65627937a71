package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestNamespaceTeam exercises tokens that are limited to one namespace, from a deployment to the deletion of the
// namespace.
func TestNamespaceTeam(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		h.must("namespace", "apply", "--restricted", "shop")
		token := func(policy string) string {
			return strings.TrimSpace(h.must("acl", "token", "create", "--policy", policy, "-t", "{{.SecretID}}"))
		}
		ci := token("deployer@shop")
		alice := token("developer@shop")
		file := filepath.Join(h.tmp, "shop.hcl")
		job := fmt.Sprintf(`job "web" {
  namespace = "shop"
  group "g" {
    task "t" {
      driver = "docker"
      config { image = "%s/app:1" }
    }
  }
}`, strings.TrimPrefix(h.unusedURL(), "http://"))
		if err := os.WriteFile(file, []byte(job), 0o600); err != nil {
			t.Fatal(err)
		}
		refused := func(want string, args ...string) {
			t.Helper()
			if got := h.runIn(t.Context(), "", args...); got.code != 1 || !strings.Contains(got.all(), want) {
				t.Errorf("%q: exit code %d, want %q in\n%s", args, got.code, want, got.all())
			}
		}

		h.must("job", "run", "--detach", "--token", ci, file) // the namespace comes from the job file
		h.must("job", "stop", "--purge", "--detach", "--namespace", "shop", "web")
		h.must("var", "put", "--token", alice, "--namespace", "shop", "a", "x=y")
		refused("may not read", "var", "get", "--token", alice, "--namespace", "shop", "a")
		refused("the namespace has variables", "namespace", "delete", "shop")
		h.must("var", "purge", "--token", alice, "--namespace", "shop", "a")

		h.must("namespace", "delete", "shop")
		refused("was deleted", "job", "run", "--detach", file)
		refused("revoked", "job", "run", "--detach", "--token", alice, file)
		h.must("namespace", "apply", "shop")
		refused("revoked", "job", "run", "--detach", "--token", alice, file)
	})
}

func TestDispatchWithoutListJobs(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		write := func(text string) string {
			file := filepath.Join(h.tmp, "input.hcl")
			if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
			return file
		}
		h.must("job", "run", write(`{"Job": {"ID": "p", "Type": "batch", "ParameterizedJob": {},
		"TaskGroups": [{"Name": "g", "Tasks": [{"Name": "t", "Driver": "fake", "Config": {"run_for": "1ms"}}]}]}}`))

		for extra, detach := range map[string]string{"": "--detach", `"read-job"`: "--detach=false"} {
			h.must("acl", "policy", "apply", "ci",
				write(`namespace "*" { capabilities = ["dispatch-job", "host-access", `+extra+`] }`))
			token := strings.TrimSpace(h.must("acl", "token", "create", "--policy", "ci", "-t", "{{.SecretID}}"))
			h.must("job", "dispatch", detach, "--token", token, "p")
		}
	})
}
