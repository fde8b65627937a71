// Seeds a cluster with a realistic mix of healthy and failing jobs.
import { call, runJob, submit, waitUntil } from "./cluster.mjs";

const lines = [
  "listening on 0.0.0.0:8080",
  "GET /healthz 200 1ms",
  "GET /cart/81723 200 12ms",
  "POST /cart/81723/items 201 31ms",
  "cache: 1204 of 1310 found",
].join("\n");

/** A typical web job, which uses the fake driver. */
const web = `# The storefront of the shop.
job "web" {
  update {
    max_parallel     = 2
    min_healthy_time = "1s"
  }

  group "web" {
    count = 6

    network {
      port "http" {}
    }

    service {
      name = "web"
      port = "http"

      ingress {
        hosts = ["shop.example.com"]
      }
    }

    task "server" {
      driver = "fake"

      config {
        stdout = trimspace(<<-EOT
          ${lines.replaceAll("\n", "\n          ")}
        EOT
        )
      }

      env {
        VERSION = "2.4.1" # of the shop
      }

      resources {
        cpu    = 20
        memory = 256
      }
    }
  }
}
`;

export async function seedCluster(url) {
  await submit(url, web);
  for (const path of ["shop/db", "nomad/jobs/search"]) {
    await call(url, "PUT", `/v1/var/${path}`, { Items: { password: "not-for-pages" } });
  }
  await runJob(url, "search", {
    count: 4,
    memory: 512,
    script: { stdout: "index loaded in 4.1 s" },
    service: { Name: "search" },
  });
  await runJob(url, "cache", { count: 2, memory: 1024 });
  // The fake driver uses the host network, about which an isolated namespace warns.
  await call(url, "PUT", "/v1/namespace/office", { Name: "office", Isolated: false });
  await runJob(url, "mail", { count: 2, namespace: "office" });
  await runJob(url, "checkout", { count: 3, memory: 400_000 });
  // Nothing listens on the port of a scripted task, so this check fails.
  await runJob(url, "invoices", {
    service: { Name: "invoices", Checks: [{ Name: "alive", Type: "tcp", Interval: 2e9, Timeout: 1e9 }] },
  });
  await runJob(url, "nightly-report", { type: "batch", script: { run_for: "100ms", stdout: "212 reports sent" } });
  await runJob(url, "payments-worker", {
    count: 4,
    memory: 128,
    script: { run_for: "700ms", exit_code: 1, stderr: "panic: dial tcp 10.0.4.7:5432: connect: connection refused" },
    restart: { Attempts: 100, Interval: 3600e9, Delay: 2e9, Mode: "delay" },
  });
  await waitUntil("web runs", async () => (await call(url, "GET", "/v1/job/web/summary")).Summary.web.Running === 6);
  await waitUntil("a crash is reported", async () =>
    (await call(url, "GET", "/v1/overview")).Problems.some((p) => p.Tail),
  );
  await waitUntil("invoices is down", async () =>
    (await call(url, "GET", "/v1/overview")).Problems.some((p) => p.Kind === "service"),
  );
}
