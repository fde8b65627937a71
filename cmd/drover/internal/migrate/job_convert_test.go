package migrate

import (
	"strings"
	"testing"

	"github.com/drover-io/drover/state"
)

// connectJob has what Nomad adds for a service with a sidecar and an exposed check.
const connectJob = `{"ID": "api", "Stop": true, "Version": 4, "TaskGroups": [{"Name": "g", "Count": 2,
	"Update": {"MinHealthyTime": 1000000000}, "Migrate": {"MinHealthyTime": 10000000000},
	"Constraints": [{"LTarget": "${attr.consul.version}", "Operand": "semver", "RTarget": ">= 1.8.0"}],
	"Networks": [{"Mode": "bridge", "DynamicPorts": [{"Label": "connect-proxy-api", "To": -1},
		{"Label": "svc_api_ck_b0f1c1", "To": -1}, {"Label": "admin"}]}],
	"Services": [{"Name": "api", "PortLabel": "8080", "Namespace": "default", "Provider": "consul",
		"Checks": [{"Type": "http", "Path": "/", "Expose": true, "PortLabel": "svc_api_ck_b0f1c1",
			"Interval": 10000000000, "Timeout": 2000000000}],
		"Connect": {"SidecarService": {"Proxy": {"Expose": {"Paths": [
			{"Path": "/", "LocalPathPort": 8080, "ListenerPort": "svc_api_ck_b0f1c1"}]}}}}}],
	"Tasks": [{"Name": "main", "Driver": "docker", "Config": {"image": "api:1"},
		"Services": [{"Name": "admin", "PortLabel": "admin", "Provider": "consul", "TaskName": "main"}]},
		{"Name": "connect-proxy-api", "Kind": "connect-proxy:api", "Driver": "docker"}]}]}`

const connectSource = `variable "image" {}
variable "unused" {
  default   = ""
  sensitive = true
}
job "api" {
  group "g" {
    update { min_healthy_time = "1s" }
    network {
      mode = "bridge"
      port "admin" {}
    }
    service {
      name = "api"
      port = "8080"
      check {
        type     = "http"
        path     = "/"
        expose   = true
        interval = "10s"
        timeout  = "2s"
      }
      connect {
        sidecar_service {}
      }
    }
    task "main" {
      driver = "docker"
      config { image = var.image }
      service {
        name = "admin"
        port = "admin"
      }
    }
  }
}`

func TestSourceIsKeptIfItReproducesTheJob(t *testing.T) {
	for variables, problem := range map[string]string{
		"image = \"api:1\"\nunused = \"secret\"": "",
		`image = "api:2"`:                        "differs from the job in group.g.task.main.config.image",
		"":                                       "cannot be evaluated",
	} {
		spec, _, err := convertJob([]byte(connectJob))
		if err != nil {
			t.Fatal(err)
		}
		if c := spec.TaskGroups[0].Constraints; len(c) > 0 {
			t.Errorf("got the implied constraints %v", c)
		}
		j := &nomadJob{spec: spec}
		err = j.useSource(state.Submission{Source: connectSource, Variables: variables})
		switch {
		case problem == "" && (err != nil || j.submission.Variables != "image = \"api:1\"\n"):
			t.Errorf("%q: got %+v and error %v", variables, j.submission, err)
		case problem != "" && (err == nil || !strings.Contains(err.Error(), problem) || j.submission != nil):
			t.Errorf("%q: got error %v, want %q and no source", variables, err, problem)
		}
		g := j.spec.TaskGroups[0]
		if j.spec.Stop || g.Count != 2 || len(g.Tasks) != 1 || g.Tasks[0].Config["image"] != "api:1" ||
			len(g.Networks[0].DynamicPorts) != 1 {
			t.Errorf("%q: got %+v, want Nomad's job without its sidecar", variables, g)
		}
	}
}
