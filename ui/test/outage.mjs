// A proxy before the agents, and agents that go. What breaks the cluster comes last.
import assert from "node:assert/strict";
import { createServer } from "node:http";
import { test } from "node:test";
import { browser, herd, open, page, see } from "./fixtures.mjs";
import { call, logIn, run, until } from "./cluster.mjs";

test("it works below any prefix of a proxy", async () => {
  const pass = async (req, res) => {
    const gone = new AbortController(); // or streams would outlive their readers
    res.on("close", () => gone.abort());
    const answer = await fetch(herd.url + req.url.replace("/tools/drover", ""), {
      headers: { accept: req.headers.accept ?? "*/*", "x-drover-token": req.headers["x-drover-token"] ?? "" },
      signal: gone.signal,
    });
    const headers = Object.fromEntries([...answer.headers].filter(([name]) => !/encoding|length/.test(name)));
    res.writeHead(answer.status, headers);
    for await (const part of answer.body) res.write(part);
    res.end();
  };
  const proxy = createServer((req, res) => pass(req, res).catch(() => res.destroy()));
  await new Promise((done) => proxy.listen(0, "127.0.0.1", done));
  const other = await browser.newPage();
  try {
    await logIn(other.context(), herd.url);
    await other.goto(`http://127.0.0.1:${proxy.address().port}/tools/drover/ui/jobs/web@default`);
    await other.getByRole("heading", { name: "web" }).waitFor();
  } finally {
    await other.close();
    proxy.closeAllConnections();
    proxy.close();
  }
});

test("when the leader is killed, the page goes on without an error", async () => {
  const [first, second] = Object.keys(herd.urls);
  const leader = async () => (await call(herd.url, "GET", "/v1/overview?stale")).Cluster.Leader;
  if ((await leader()) === first) { // the page's own agent is to live
    const members = await call(herd.url, "GET", "/v1/agent/members");
    const id = members.Members.find((m) => m.Name === second).ID;
    await call(herd.url, "PUT", `/v1/operator/raft/transfer-leadership?id=${id}`);
    await until("another leader", async () => (await leader()) !== first);
  }
  await open("");
  const killed = await leader();
  await herd.tell(`stop ${killed}`);
  await see(killed, ".problem"); // a server is lost: a problem, and no error
  assert.equal(await page.locator(".banner").count(), 0);
  await run(herd.url, "after-the-leader", {});
  await page.keyboard.press("g");
  await page.keyboard.press("j");
  await page.getByLabel("Search jobs by name").fill("after-the");
  await see("after-the-leader");
  await herd.tell(`start ${killed}`);
  await until("it is back", async () =>
    (await call(herd.url, "GET", "/v1/overview?stale")).Cluster.Servers.every((s) => s.Alive));
});

test("without a majority the page keeps its data and says how old it is; so it does without its agent", async () => {
  await open("");
  const [, second, third] = Object.keys(herd.urls);
  await herd.tell(`stop ${third}`);
  await see(third, ".problem"); // a server is lost: a problem, and no error
  await herd.tell(`stop ${second}`);
  await see("The servers have no leader.", ".banner");
  await see(/ old$/, ".live");
  await see("payments-worker"); // the last data stays
  await herd.tell(`start ${second}`);
  await page.locator(".banner").waitFor({ state: "detached" });
  await herd.tell(`stop ${Object.keys(herd.urls)[0]}`);
  await see("This agent does not answer.", ".banner");
  // Also to those that were silent when this was last read: they may be back.
  for (const name of [second, third]) await page.getByRole("link", { name: `Go to ${name}` }).waitFor();
});
