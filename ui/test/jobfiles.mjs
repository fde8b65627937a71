// Job files and helpers that the tests of jobs, variables and logs share.
import { call, submit, waitUntil } from "./cluster.mjs";

/** Returns a service with a route and a secret. The other options are added to the blocks of their name. */
export const blog = ({ name = "blog", command = "/bin/ghost", config = "", update = "" } = {}) => `job "${name}" {
  group "app" {
    count = 2
    update {
      max_parallel     = 2
      min_healthy_time = "${update ? "5s" : "0s"}"
      ${update}
    }
    network {
      port "http" {}
    }
    service {
      name = "${name}"
      port = "http"
      ingress {
        hosts = ["${name}.example.com", "*.${name}.example.com"]
        path  = "/news"
      }
    }
    task "server" {
      driver = "fake"
      config {
        command = "${command}"
        ${config}
      }
      secret "db" {
        path = "${name}/db"
      }
      resources {
        cpu    = 20
        memory = 48
      }
    }
  }
}`;

export const convert = `job "convert" {
  type = "batch"
  parameterized {
    payload       = "required"
    meta_required = ["format"]
    meta_optional = ["quality"]
  }
  group "g" {
    task "t" {
      driver = "fake"
      config { run_for = "100ms" }
      resources { cpu = 20 }
    }
  }
}`;

/** Submits a job file and waits until its deployment succeeds. */
export async function deployed(url, source) {
  const { ID, Version } = await submit(url, source);
  await waitUntil(`version ${Version} of ${ID} is deployed`, async () => {
    const [newest] = await call(url, "GET", `/v1/job/${ID}/deployments`);
    return newest?.JobVersion === Version && newest.Status === "successful";
  });
}

/** Deletes those of the jobs that exist. */
export async function purge(url, ...ids) {
  for (const id of ids) {
    const listed = await call(url, "GET", `/v1/jobs?prefix=${encodeURIComponent(id)}`);
    if (listed.some((j) => j.ID === id)) await call(url, "DELETE", `/v1/job/${encodeURIComponent(id)}?purge=true`);
  }
}
