// An open cluster, which asks nobody for a token.
import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";
import { newPage } from "./fixtures.mjs";
import { call, run, startHerd, until } from "./cluster.mjs";

describe("an open cluster", () => {
  let herd, page, alloc;

  before(async () => {
    herd = await startHerd({ names: ["dev"], open: true });
    page = await newPage(herd.url);
    await run(herd.url, "search", { count: 3 });
    alloc = await until("search runs", async () =>
      (await call(herd.url, "GET", "/v1/job/search/allocations")).find((a) => a.Index === 2 && a.ClientStatus === "running"));
  });

  after(async () => {
    await page?.context().close();
    await herd?.close();
  });

  test("pages need no login, and allow changes", async () => {
    await page.goto(`${herd.url}/ui/jobs/search@default`);
    await page.getByRole("heading", { name: "search" }).waitFor();
    assert.ok(await page.getByRole("button", { name: "Stop…", exact: true }).isEnabled());
    assert.equal(await page.getByRole("button", { name: "Log out" }).count(), 0);
  });

  test("a terminal needs no token", async () => {
    await page.goto(`${herd.url}/ui/allocations/${alloc.ID}/exec`);
    await page.frameLocator("iframe").locator(".xterm-rows").getByText("$").waitFor();
  });
});
