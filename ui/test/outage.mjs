// Reverse proxies and agent failures. These tests break the cluster, so they run last.
import assert from "node:assert/strict";
import { createServer } from "node:http";
import { test } from "node:test";
import { browser, cluster, open, page, expectText } from "./fixtures.mjs";
import { call, logIn, runJob, waitUntil } from "./cluster.mjs";

test("the UI works behind a reverse proxy with a path prefix", async () => {
  const forward = async (req, res) => {
    const controller = new AbortController(); // otherwise streams would outlive their clients
    res.on("close", () => controller.abort());
    const upstream = await fetch(cluster.url + req.url.replace("/tools/drover", ""), {
      headers: { accept: req.headers.accept ?? "*/*", "x-drover-token": req.headers["x-drover-token"] ?? "" },
      signal: controller.signal,
    });
    const headers = Object.fromEntries([...upstream.headers].filter(([name]) => !/encoding|length/.test(name)));
    res.writeHead(upstream.status, headers);
    for await (const part of upstream.body) res.write(part);
    res.end();
  };
  const proxy = createServer((req, res) => forward(req, res).catch(() => res.destroy()));
  await new Promise((done) => proxy.listen(0, "127.0.0.1", done));
  const other = await browser.newPage();
  try {
    await logIn(other.context(), cluster.url);
    await other.goto(`http://127.0.0.1:${proxy.address().port}/tools/drover/ui/jobs/web@default`);
    await other.getByRole("heading", { name: "web" }).waitFor();
  } finally {
    await other.close();
    proxy.closeAllConnections();
    proxy.close();
  }
});

test("when the leader is killed, the page keeps working without an error", async () => {
  const [first, second] = Object.keys(cluster.urls);
  const leader = async () => (await call(cluster.url, "GET", "/v1/overview?stale")).Cluster.Leader;
  if ((await leader()) === first) {
    // the agent that serves the page must survive
    const members = await call(cluster.url, "GET", "/v1/agent/members");
    const id = members.Members.find((m) => m.Name === second).ID;
    await call(cluster.url, "PUT", `/v1/operator/raft/transfer-leadership?id=${id}`);
    await waitUntil("another leader", async () => (await leader()) !== first);
  }
  await open("");
  const killed = await leader();
  await cluster.send(`stop ${killed}`);
  await expectText(killed, ".problem"); // a lost server is reported as a problem, not as an error
  assert.equal(await page.locator(".banner").count(), 0);
  await runJob(cluster.url, "after-the-leader", {});
  await page.keyboard.press("g");
  await page.keyboard.press("j");
  await page.getByLabel("Search jobs by name").fill("after-the");
  await expectText("after-the-leader");
  await open("jobs/web@default");
  await expectText(`These figures omit ${killed} (the node `);
  await cluster.send(`start ${killed}`);
  await waitUntil("it is back", async () =>
    (await call(cluster.url, "GET", "/v1/overview?stale")).Cluster.Servers.every((s) => s.Alive),
  );
});

test("an agent that stops responding is not reported as a lost quorum", async () => {
  await open("");
  await expectText("payments-worker");
  await page.route(/\/v1\//, () => {}); // requests hang, as they do when the machine has lost power
  try {
    await page.locator(".banner").waitFor();
    assert.match(await page.locator(".banner").innerText(), /^This agent is (not responding|unreachable)\./);
  } finally {
    await page.goto("about:blank");
    await page.unrouteAll({ behavior: "ignoreErrors" });
  }
});

test("without quorum or without its agent, the page keeps its data and shows its age", async () => {
  await open("");
  const [, second, third] = Object.keys(cluster.urls);
  await cluster.send(`stop ${third}`);
  await expectText(third, ".problem"); // a lost server is reported as a problem, not as an error
  await cluster.send(`stop ${second}`);
  await expectText("The cluster has no leader.", ".banner");
  await expectText(/ old$/, ".live");
  await expectText("payments-worker"); // the last data stays on screen
  await cluster.send(`start ${second}`);
  await page.locator(".banner").waitFor({ state: "detached" });
  await cluster.send(`stop ${Object.keys(cluster.urls)[0]}`);
  await expectText("This agent is unreachable.", ".banner");
  // The links include servers that were unreachable in the last response, because they may have recovered.
  for (const name of [second, third]) await page.getByRole("link", { name: `Go to ${name}` }).waitFor();
});
