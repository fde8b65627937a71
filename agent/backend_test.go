package agent

import (
	"strings"
	"testing"

	"github.com/drover-io/drover/jobspecs"
	"github.com/drover-io/drover/state"
)

// TestJobFilesAreChecked checks that driver errors and warnings point to the right position in the file.
func TestJobFilesAreChecked(t *testing.T) {
	text := `job "web" {
  group "g" {
    network {
      port "http" { to = 80 }
    }
    task "box" {
      driver = "docker"
      config {
        image      = "nginx"
        privilegd  = true
        ports      = ["htp"]
        ulimit { files = "1" }
        healthchecks { disable = true }
        volumes = ["conf:/etc/box"]
      }
      env {
        HOST = "${HOST}"
        PORT = "${NOMAD_PORT_http}"
      }
      template {
        destination = "conf/a"
        data        = "seen"
      }
      template {
        destination = "/etc/b"
        data        = "unseen"
      }
    }
    task "plain" {
      driver = "raw_exec"
      config { comand = "/bin/true" }
    }
  }
}
`
	job, diags := jobspecs.Parse(jobspecs.Source{Name: "web.hcl", Data: []byte(text)}, jobspecs.Inputs{Check: CheckJob})
	var output strings.Builder
	for _, d := range diags {
		output.WriteString(d.String() + "\n")
	}
	for _, want := range []string{
		`web.hcl:10:22: config.privilegd: unknown key; did you mean "privileged"?`,
		`web.hcl:11:22: config.ports: the group's network has no port "htp"; did you mean "http"?`,
		`config.ulimit: unknown limit "files"`,
		`web.hcl:17:16: env.HOST: ${HOST} is not expanded; to use a variable from your shell, write env("HOST")`,
		`web.hcl:25:23: template[1].destination: etc/b is not visible in the container; use local/etc/b`,
		`web.hcl:31:25: config.comand: unknown key; did you mean "command"?`,
	} {
		if job != nil || !strings.Contains(output.String(), want) {
			t.Errorf("missing %q in:\n%s", want, output.String())
		}
	}
	_, warnings, err := parseJob([]byte(`{"ID": "web", "TaskGroups": [{"Name": "g", "Networks": [{"Mode": "host", "DynamicPorts": [{"Label": "http", "To": 80}]}],
		"Tasks": [{"Name": "t", "Driver": "docker", "Config": {"image": "nginx", "healthchecks": [{"disable": true}]}}]}]}`))
	if err != nil || len(warnings) != 2 || !strings.Contains(warnings[0], "config.healthchecks: ignored") ||
		!strings.Contains(warnings[1], `port "http" is not mapped to 80`) {
		t.Errorf("%q, %v", warnings, err)
	}
	_, _,
		err = parseJob([]byte(`{"ID": "web", "TaskGroups": [{"Name": "g", "Tasks": [{"Name": "t", "Driver": "docker", "Config": {}}]}]}`))
	if err == nil || !strings.Contains(err.Error(), `group "g" task "t": config.image: missing`) {
		t.Error(err)
	}
	undeclared := &state.Job{TaskGroups: []state.TaskGroup{{Tasks: []state.Task{{Driver: "fake"}}}}}
	if problems, _ := CheckJob(undeclared); len(problems) > 0 {
		t.Error(problems)
	}
}
