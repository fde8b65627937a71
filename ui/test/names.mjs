// Names with HTML, quotation marks and URL syntax stay text in pages, links, filters and commands.
import assert from "node:assert/strict";
import { test } from "node:test";
import { call, waitUntil } from "./cluster.mjs";
import { browserErrors, cluster, newPage } from "./fixtures.mjs";

test("a job with special characters in its name is found, shown and stopped", async (t) => {
  const name = `<img/src=x>"a"&b#c?d;e`;
  const id = encodeURIComponent(name);
  const known = browserErrors.length;
  const TaskGroups = [
    {
      Name: "<i>g",
      Networks: [{ DynamicPorts: [{ Label: "http" }] }],
      Services: [{ Name: "odd", PortLabel: "http" }],
      Tasks: [{ Name: "<u>t", Driver: "fake", Config: { stdout: "<img src=y>" }, Resources: { CPU: 20, MemoryMB: 32 } }],
    },
  ];
  await call(cluster.url, "PUT", "/v1/jobs", { Job: { ID: name, Namespace: "office", TaskGroups } });
  const tab = await newPage();
  t.after(async () => {
    await tab.context().close();
    await call(cluster.url, "DELETE", `/v1/job/${id}?namespace=office&purge=true`);
  });
  const shows = async (text) => {
    await tab.locator("main").getByText(text).filter({ visible: true }).first().waitFor();
    assert.equal(await tab.locator("img").count(), 0);
  };
  const alloc = await waitUntil("it runs", async () =>
    (await call(cluster.url, "GET", `/v1/job/${id}/allocations?namespace=office`)).find((a) => a.Ready),
  );

  for (const path of ["events", "services", `clients/${alloc.NodeID}`, `allocations/${alloc.ID}`]) {
    await tab.goto(`${cluster.url}/ui/${path}`);
    await shows(name);
  }
  await tab.goto(`${cluster.url}/ui/jobs`);
  await tab.getByLabel("Search jobs by name").fill('"a"');
  await shows("1 job,");
  await tab.getByRole("link", { name }).click();
  await tab.getByRole("region", { name: "Summary" }).getByRole("link", { name: "odd" }).waitFor();
  await shows("<img src=y>");
  await tab.getByRole("button", { name: "Stop…" }).click();
  await shows(`drover job stop --namespace office '${name}'`);
  await tab.getByRole("button", { name: "Stop", exact: true }).click();
  await tab.getByRole("button", { name: "Start…" }).waitFor();
  assert.deepEqual(browserErrors.slice(known), []);
});
