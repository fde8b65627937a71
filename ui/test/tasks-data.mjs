// The applications of tasks.mjs, on the real machine that e2e/ui/machine starts.
import { readFileSync } from "node:fs";
import http from "node:http";
import https from "node:https";
import { tokens } from "./cluster.mjs";
import { openWorkspace } from "./workspace.mjs";

const { DROVER_ADDR: url, DROVER_TOKEN: token, ACME_ROOT: rootFile, REGISTRY: registry } = process.env;
const image = `${registry}/guestbook`;
const quickly = "{update_config: {monitor: 200ms}}";

const shopProject = (version) => `name: shop
x-app: &app
  image: ${image}:${version}
  env_file: shop.env
  deploy: ${quickly}
services:
  web:
    <<: *app
    restart: always
    volumes: [data:/data]
    x-drover: {hosts: [shop.test], tls: auto, port: 8080}
  worker: {<<: *app, restart: always, command: worker}
  report:
    <<: *app
    command: report
    volumes: ["data:/data:ro"]
    x-drover: {schedule: "0 3 1 1 *"}
volumes:
  data:
    x-drover: {capacity: 32MiB}
`;

const docsProject = (greeting) => `name: docs
services:
  web:
    image: ${image}:1.0
    restart: always
    deploy: ${quickly}
    environment: {GREETING: ${greeting}}
    x-drover: {hosts: [docs.test], tls: "off", port: 8080}
`;

/** Sends a request to a site, trusting only the ACME server's root. A failed request has the status 0. */
export function visit(site, method = "GET", body = "") {
  const { protocol, hostname } = new URL(site);
  const options = { host: new URL(url).hostname, servername: hostname, headers: { Host: hostname }, agent: false };
  return new Promise((resolve) =>
    (protocol === "https:" ? https : http)
      .request({ ...options, method, ca: readFileSync(rootFile) }, async (res) => {
        const text = Buffer.concat(await res.toArray().catch(() => [])).toString();
        resolve({ status: res.statusCode, version: res.headers["x-version"], text });
      })
      .on("error", (e) => resolve({ status: 0, text: e.message }))
      .end(body),
  );
}

/** Points the tag "stable" at a version of the guestbook, and returns its digest. */
export async function publish(version) {
  const manifests = `http://${registry}/v2/guestbook/manifests`;
  const source = await fetch(`${manifests}/${version}`);
  const headers = { "Content-Type": source.headers.get("Content-Type") };
  const res = await fetch(`${manifests}/stable`, { method: "PUT", headers, body: await source.arrayBuffer() });
  if (!res.ok) throw new Error(`publish ${version}: ${await res.text()}`);
  return res.headers.get("Docker-Content-Digest");
}

/**
 * Deploys the applications into the namespace shop: the Compose project shop, docs from Git, blog from the tag
 * "stable", and payments, which crashes. It returns the workspace, a token of developer@shop, and functions that
 * release new versions.
 */
export async function deployApplications() {
  tokens.set(url, token);
  const workspace = await openWorkspace(url, registry.split(":")[0]);
  const { drover, write, commit, repository } = workspace;

  async function releaseShop(version) {
    write({ "shop/compose.yml": shopProject(version), "shop/shop.env": "GREETING=welcome\nAPI_KEY=unchanged\n" });
    await drover("apply -f shop --namespace shop --wait", ci);
  }
  const commitDocs = (greeting) => commit(`Greet with ${greeting}`, { "docs/compose.yml": docsProject(greeting) });

  let ci;
  try {
    await drover("namespace apply --restricted shop");
    ci = await workspace.token("ci", "ci@shop");
    const developer = await workspace.token("developer", "developer@shop");
    await publish("1.0");
    await commitDocs("hello");

    const deploy = "deploy --namespace shop --port 8080 --detach";
    await Promise.all([
      releaseShop("1.0"),
      drover(`stack follow docs ${repository} --insecure --path docs --policy developer@shop`),
      drover(`${deploy} ${image}:stable --name blog --host blog.test --tls off`, ci),
      drover(`${deploy} ${image}:2 --name payments`, ci),
    ]);
    return { ...workspace, developer, releaseShop, commitDocs };
  } catch (e) {
    workspace.close();
    throw e;
  }
}
