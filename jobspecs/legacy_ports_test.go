package jobspecs

import (
	"fmt"
	"testing"
)

// TestPortsOfOtherTasks checks that references to the ports of another task's network are converted with the network.
func TestPortsOfOtherTasks(t *testing.T) {
	job, diags := Parse(Source{Name: "shop.hcl", Data: []byte(`job "shop" {
  group "g" {
    network {
      port "my-db_admin" {}
    }
    task "web" {
      driver = "docker"
      config {
        image = "web"
        args  = ["--db=${NOMAD_ADDR_my-db_sql}"]
      }
      env {
        DB    = "${NOMAD_IP_my_db_sql}:${NOMAD_PORT_my_db_sql}"
        ADMIN = "${NOMAD_PORT_my_db_admin} ${NOMAD_PORT_my_db_sql2} NOMAD_PORT_my_db_sql"
      }
      template {
        destination = "local/db"
        data        = "{{ env \"NOMAD_ADDR_my_db_sql\" }}"
      }
    }
    task "my-db" {
      driver = "docker"
      config { image = "db" }
      resources {
        network {
          port "sql" {}
          port "admin" {}
        }
      }
    }
  }
}`)}, Inputs{})
	if job == nil {
		t.Fatal(diags)
	}
	web := job.TaskGroups[0].Tasks[0]
	for got, want := range map[string]string{
		web.Env["DB"]:                  "${NOMAD_HOST_IP_sql}:${NOMAD_HOST_PORT_sql}",
		web.Env["ADMIN"]:               "${NOMAD_PORT_my_db_admin} ${NOMAD_PORT_my_db_sql2} NOMAD_PORT_my_db_sql",
		fmt.Sprint(web.Config["args"]): "[--db=${NOMAD_HOST_ADDR_sql}]",
		web.Templates[0].EmbeddedTmpl:  `{{ env "NOMAD_HOST_ADDR_sql" }}`,
	} {
		if got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

// TestSameLabelInTwoTasks checks that each task keeps its own port if the networks of both use the same label.
func TestSameLabelInTwoTasks(t *testing.T) {
	task := func(name string, to int) string {
		return fmt.Sprintf(`task %q {
  driver = "docker"
  config {
    image = "app"
    args  = ["${NOMAD_PORT_http}", "${NOMAD_ADDR_web_http}", "${NOMAD_ADDR_my_api_http}"]
    port_map { http = %d }
  }
  service {
    name = %[1]q
    port = "http"
    tags = ["${NOMAD_HOST_PORT_http}"]
    check {
      type     = "tcp"
      port     = "http"
      interval = "5s"
      timeout  = "1s"
    }
  }
  resources {
    network {
      port "http" {}
    }
  }
}
`, name, to)
	}
	text := "job \"shop\" {\ngroup \"g\" {\n" + task("web", 80) + task("my-api", 81) + "}\n}"
	job, diags := Parse(Source{Name: "shop.hcl", Data: []byte(text)}, Inputs{})
	if job == nil {
		t.Fatal(diags)
	}
	const others = " ${NOMAD_HOST_ADDR_http} ${NOMAD_HOST_ADDR_http_my_api}]"
	g := job.TaskGroups[0]
	for i, want := range []string{
		"http 80 http http [${NOMAD_HOST_PORT_http}]  [${NOMAD_PORT_http}" + others,
		"http_my_api 81 http_my_api http_my_api [${NOMAD_HOST_PORT_http_my_api}] ${NOMAD_PORT_http_my_api} " +
			"[${NOMAD_PORT_http_my_api}" + others,
	} {
		port, task := g.Networks[0].DynamicPorts[i], &g.Tasks[i]
		s := task.Services[0]
		got := fmt.Sprintln(port.Label, port.To, s.PortLabel, s.Checks[0].PortLabel, s.Tags,
			task.Env["NOMAD_PORT_http"], task.Config["args"])
		if got != want+"\n" || !task.Publishes(port.Label) {
			t.Errorf("task %s with config %v:\ngot  %swant %s", task.Name, task.Config, got, want)
		}
	}
}
