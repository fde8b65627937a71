// Sites on the node map.
import assert from "node:assert/strict";
import { test } from "node:test";
import { auditTab } from "./audit.mjs";
import { call } from "./cluster.mjs";
import { cluster, newPage, open, page } from "./fixtures.mjs";

const site = (Name, more) => ({ Name, Status: "degraded", Nodes: 1, Ready: 1, Public: 0, Voters: 0, ...more });
const unreachable = (A) => ({ A, B: "shop", Status: "failing", Fault: "site_unreachable" });

test("the node map of a cluster without sites does not mention them", async () => {
  await open("clients");
  await page.locator(".card").first().waitFor();
  assert.equal(await page.locator(".sites").count(), 0);
  const options = await page.getByLabel("Group by").locator("option").allInnerTexts();
  assert.deepEqual(options, ["datacenter", "pool", "class"]);
});

test("the node map groups nodes by site, and follows the paths between sites", async (t) => {
  const topology = await call(cluster.url, "GET", "/v1/topology");
  topology.Nodes.Site = ["aws", "home", "office"].map((name) => topology.Words.push(name) - 1);
  const relay = { Relay: topology.Nodes.Name[0], RelayID: topology.Nodes.ID[0] };
  const sites = {
    Server: relay.Relay,
    Sites: [
      site("aws", { Public: 1, Voters: 1, HoldsQuorum: true }),
      site("home", { Status: "ready", RoundTrip: 23e6 }),
      site("office", { RoundTrip: 8e6 }),
      site("shop", { Status: "unreachable", Ready: 0 }),
    ],
    Paths: [
      { A: "home", B: "office", Status: "relayed", ...relay },
      { A: "aws", B: "home", Status: "direct" },
      { A: "aws", B: "office", Status: "failing", Fault: "packet_loss" },
      ...["aws", "home", "office"].map(unreachable),
    ],
  };

  const tab = await newPage();
  t.after(() => tab.close());
  await tab.route(/v1\/topology/, (route) => route.fulfill({ json: topology }));
  await tab.route(/v1\/sites/, (route) => route.fulfill({ json: sites }));
  await tab.goto(`${cluster.url}/ui/clients`);

  const shows = (text) => tab.getByRole("region", { name: "Sites" }).getByText(text).waitFor();
  await shows("aws – home direct");
  await shows(`home – office relayed through ${relay.Relay}`);
  await shows("aws – office failing: packet loss on 4791/udp");
  await shows("holds the quorum");
  await shows("23.0 ms");
  await tab.getByRole("region", { name: "home" }).getByRole("heading", { name: topology.Nodes.Name[1] }).waitFor();
  assert.equal(await tab.locator(".site-lines line").count(), 6);
  assert.deepEqual(await auditTab(tab, "sites"), []);

  sites.Paths[0] = { A: "home", B: "office", Status: "none", Fault: "no_relay" };
  await shows("home – office none: no relay");
});
