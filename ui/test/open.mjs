// An open cluster, which asks nobody for a token. The terminal is tested here: it cannot authenticate with a token yet.
import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";
import { look } from "./every.mjs";
import { faults, newPage } from "./frame.mjs";
import { call, run, startHerd, until } from "./herd.mjs";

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

  test("a terminal opens in the chosen allocation, echoes, follows its window's size and says the exit code", async () => {
    await page.goto(`${herd.url}/ui/allocations/${alloc.ID}`);
    await page.getByRole("link", { name: "Terminal" }).click();
    const screen = page.frameLocator("iframe").locator(".xterm-rows");
    const shows = (text) => until(`the terminal shows ${text}`, async () => text.test(await screen.innerText()));
    await shows(/\$/);
    const type = (text) => page.keyboard.type(text + "\n");
    await type("echo hello there");
    await shows(/echo hello there\s+hello there/);
    await type("env");
    await shows(/search\.search\[2\]/);
    const size = async () => {
      await type("stty size");
      await until("a size", async () => /stty size\s+\d+ \d+\s+\$\s*$/.test(await screen.innerText()));
      return (await screen.innerText()).match(/\d+ \d+(?=\s+\$\s*$)/)[0];
    };
    const before = await size();
    await page.setViewportSize({ width: 1000, height: 700 });
    await until("another size", async () => (await size()) !== before);
    await type("exit 3");
    await page.locator("main").getByText("Ended with exit code 3.").first().waitFor();
    await page.getByRole("button", { name: "Connect again" }).click();
    await shows(/^\s*\$/);
  });

  test("the terminal can be used by everybody, on every screen", async () => {
    const known = faults.length;
    assert.deepEqual([...await look(page, "terminal", `allocations/${alloc.ID}/exec`, herd.url), ...faults.slice(known)], []);
  });
});
