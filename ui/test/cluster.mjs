// Starts and controls a cluster of real agents with scripted tasks, for tests and screenshots.
import { spawn } from "node:child_process";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";

const program = fileURLToPath(new URL("../../bin/ui-cluster", import.meta.url));
const dist = fileURLToPath(new URL("../dist", import.meta.url));

/** Management tokens by agent URL. */
export const tokens = new Map();

/** Starts a secure or an open cluster. Its agents serve the latest build of the UI from dist. */
export async function startCluster({
  names = ["ams-01", "ams-02", "fra-01"],
  open = false,
  region = "",
  containers = false,
} = {}) {
  const args = ["--files", dist, "--agents", names.join(","), `--open=${open}`, `--region=${region}`];
  if (containers) args.push("--containers");
  const child = spawn(program, args, { stdio: ["pipe", "pipe", "inherit"] });
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  const urls = {};
  for (;;) {
    const { value, done } = await lines.next();
    if (done) throw new Error("the agents did not start");
    const [name, rest] = value.split(" ");
    if (name === "ready") {
      for (const url of Object.values(urls)) tokens.set(url, rest);
      break;
    }
    urls[name] = rest;
  }
  return {
    urls,
    process: child,
    url: urls[names[0]],
    /** Sends a command such as "stop ams-02" or "start ams-02", and waits for it to finish. */
    async send(command) {
      child.stdin.write(command + "\n");
      await lines.next();
    },
    async close() {
      const exited = new Promise((done) => child.once("exit", done));
      child.stdin.end();
      await exited;
    },
  };
}

/** Logs in every tab of a browser context with a token, by default the cluster's management token. */
export async function logIn(context, url, token = tokens.get(url)) {
  if (!token) return;
  await context.addInitScript((secret) => {
    const [prefix, page] = location.pathname.split("/ui/");
    if (page !== undefined) sessionStorage.setItem(`drover.token ${prefix}/`, secret);
  }, token);
}

/**
 * Sends a request to an agent with its management token, and returns the decoded response. A read is repeated while the
 * servers elect a leader, which they may do after an agent has stopped or started.
 */
export async function call(url, method, path, body) {
  const headers = tokens.get(url) ? { "X-Drover-Token": tokens.get(url) } : {};
  const res = await waitUntil(`${path} is available`, async () => {
    const res = await fetch(url + path, { method, headers, body: JSON.stringify(body) });
    if (method !== "GET" || res.status !== 503) return res;
    await res.body.cancel();
  });
  const result = await res.json();
  if (!res.ok) throw new Error(`${method} ${path}: ${result.Message}`);
  return result;
}

/** Creates a token that can read everything and change nothing. */
export const viewerToken = async (url) =>
  (await call(url, "PUT", "/v1/acl/token", { Policies: ["viewer"], Name: `viewer-${crypto.randomUUID()}` })).SecretID;

/** Creates a token with the policy that people use for everyday work. Tasks of the fake driver need host access. */
export async function developerToken(url) {
  const token = { Policies: ["developer", "host-access"], Name: `dev-${crypto.randomUUID()}` };
  return (await call(url, "PUT", "/v1/acl/token", token)).SecretID;
}

/** Registers a job with one group. The script configures its task; see package runtime/fake. */
export function runJob(
  url,
  id,
  { count = 1, memory = 64, type = "service", script = {}, update, namespace = "default", restart, service } = {},
) {
  const port = service
    ? { Networks: [{ DynamicPorts: [{ Label: "http" }] }], Services: [{ PortLabel: "http", ...service }] }
    : {};
  const group = {
    ...port,
    Name: id,
    Count: count,
    Tasks: [{ Name: "server", Driver: "fake", Config: script, Resources: { CPU: 20, MemoryMB: memory } }],
    ...(update ? { Update: update } : {}),
    ...(restart ? { RestartPolicy: restart } : {}),
  };
  return call(url, "PUT", "/v1/jobs", { Job: { ID: id, Namespace: namespace, Type: type, TaskGroups: [group] } });
}

/** Registers a job from its source, as `drover job run` does. */
export async function submit(url, source) {
  const job = await call(url, "PUT", "/v1/jobs/parse", { JobHCL: source });
  return call(url, "PUT", "/v1/jobs", { Job: job, Submission: { Source: source, Format: "hcl2" } });
}

/** Polls check until it returns a truthy value. The default timeout allows for a busy machine. */
export async function waitUntil(description, check, timeout = 20_000) {
  const end = Date.now() + timeout;
  for (;;) {
    const result = await check();
    if (result) return result;
    if (Date.now() > end) throw new Error(`timed out after ${timeout / 1000} s waiting until ${description}`);
    await new Promise((done) => setTimeout(done, 100));
  }
}
