// Example jobs for the editor. Most come from examples/, without their leading comments about the CLI.
import batch from "../../../examples/batch.nomad.hcl";
import dispatch from "../../../examples/dispatch.nomad.hcl";
import periodic from "../../../examples/periodic.nomad.hcl";

const web = `job "web" {
  group "web" {
    count = 2

    network {
      port "http" {
        to = 80 # the container's port; published on a dynamic port of the node
      }
    }

    service {
      name = "web"
      port = "http"
      check {
        type     = "http"
        path     = "/"
        interval = "10s"
        timeout  = "2s"
      }
    }

    task "nginx" {
      driver = "docker"

      config {
        image = "nginx:1.29"
        ports = ["http"]
      }

      resources {
        cpu    = 100 # MHz
        memory = 64  # MiB
      }
    }
  }
}
`;

const stripHeader = (text: string) => text.replace(/^(#.*\n)+\n?/, "");

export const examples = [
  { name: "Web server", about: "Two replicas of a container, with a health check", source: web },
  { name: "Batch job", about: "Runs to completion and is retried on failure", source: stripHeader(batch) },
  { name: "Periodic job", about: "Runs on a cron schedule", source: stripHeader(periodic) },
  { name: "Parameterized job", about: "Runs with a payload each time it is dispatched", source: stripHeader(dispatch) },
];
