// A cluster of real agents with scripted tasks, for tests and for looking at pages.
import { spawn } from "node:child_process";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";

const program = fileURLToPath(new URL("../../bin/ui-cluster", import.meta.url));
const dist = fileURLToPath(new URL("../dist", import.meta.url));

/** Management tokens, by the URL of an agent. */
export const tokens = new Map();

/** Starts agents of a secure cluster, or of an open one. The UI is served from dist, as it was built last. */
export async function startHerd({ names = ["ams-01", "ams-02", "fra-01"], open = false } = {}) {
  const args = ["--files", dist, "--agents", names.join(","), `--open=${open}`];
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
    url: urls[names[0]],
    /** "stop ams-02" or "start ams-02" */
    async tell(order) {
      child.stdin.write(order + "\n");
      await lines.next();
    },
    async close() {
      const ended = new Promise((done) => child.once("exit", done));
      child.stdin.end();
      await ended;
    },
  };
}

/** Logs every tab of a browser context in with the management token of an agent's cluster. */
export async function logIn(context, url) {
  const token = tokens.get(url);
  if (!token) return;
  await context.addInitScript((secret) => {
    const [prefix, page] = location.pathname.split("/ui/");
    if (page !== undefined) sessionStorage.setItem(`drover.token ${prefix}/`, secret);
  }, token);
}

/** Sends a request to an agent with its management token, and returns the answer's JSON. */
export async function call(url, method, path, body) {
  const headers = tokens.get(url) ? { "X-Drover-Token": tokens.get(url) } : {};
  const res = await fetch(url + path, { method, headers, body: body === undefined ? undefined : JSON.stringify(body) });
  const answer = await res.json();
  if (!res.ok) throw new Error(`${method} ${path}: ${answer.Message}`);
  return answer;
}

/** Registers a job of one group. script is what its task does, see package runtime/fake. */
export function run(url, id, { count = 1, memory = 64, type = "service", script = {}, update, namespace = "default", restart, service } = {}) {
  const port = service ? { Networks: [{ DynamicPorts: [{ Label: "http" }] }], Services: [{ PortLabel: "http", ...service }] } : {};
  const group = {
    ...port,
    Name: id, Count: count,
    Tasks: [{ Name: "server", Driver: "fake", Config: script, Resources: { CPU: 20, MemoryMB: memory } }],
    ...(update ? { Update: update } : {}),
    ...(restart ? { RestartPolicy: restart } : {}),
  };
  return call(url, "PUT", "/v1/jobs", { Job: { ID: id, Namespace: namespace, Type: type, TaskGroups: [group] } });
}

/** Registers a job by its file, as `drover job run` does. */
export async function submit(url, source) {
  const job = await call(url, "PUT", "/v1/jobs/parse", { JobHCL: source });
  return call(url, "PUT", "/v1/jobs", { Job: job, Submission: { Source: source, Format: "hcl2" } });
}

/** Calls check until it returns something, for a time that suits a busy machine. */
export async function until(what, check, patience = 20_000) {
  const end = Date.now() + patience;
  for (;;) {
    const got = await check();
    if (got) return got;
    if (Date.now() > end) throw new Error(`not within ${patience / 1000} s: ${what}`);
    await new Promise((done) => setTimeout(done, 100));
  }
}
