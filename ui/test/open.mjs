// An open cluster, which requires no token.
import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";
import { newPage } from "./fixtures.mjs";
import { call, runJob, startCluster, waitUntil } from "./cluster.mjs";

describe("an open cluster", () => {
  let cluster, page, alloc;

  before(async () => {
    cluster = await startCluster({ names: ["dev"], open: true });
    page = await newPage(cluster.url);
    await runJob(cluster.url, "search", { count: 3 });
    alloc = await waitUntil("search runs", async () =>
      (await call(cluster.url, "GET", "/v1/job/search/allocations")).find(
        (a) => a.Index === 2 && a.ClientStatus === "running",
      ),
    );
  });

  after(async () => {
    await page?.context().close();
    await cluster?.close();
  });

  test("pages need no login, and allow changes", async () => {
    await page.goto(`${cluster.url}/ui/jobs/search@default`);
    await page.getByRole("heading", { name: "search" }).waitFor();
    await page.getByRole("button", { name: "Stop…", exact: true, disabled: false }).waitFor();
    assert.equal(await page.getByRole("button", { name: "Log out" }).count(), 0);
  });

  test("a terminal needs no token", async () => {
    await page.goto(`${cluster.url}/ui/allocations/${alloc.ID}/exec`);
    await page.frameLocator("iframe").locator(".xterm-rows").getByText("$").waitFor();
  });
});
