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
