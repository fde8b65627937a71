// The terminal of a secure cluster, in an allocation on another node than the agent that serves the page.
import assert from "node:assert/strict";
import { before, describe, test } from "node:test";
import { look } from "./allpages.mjs";
import { faults, herd, page } from "./fixtures.mjs";
import { call, until } from "./cluster.mjs";

describe("the terminal", () => {
  let alloc;

  before(async () => {
    const { NodeID: here } = await call(herd.url, "GET", "/v1/agent/self");
    alloc = await until("search runs on another node", async () =>
      (await call(herd.url, "GET", "/v1/job/search/allocations"))
        .find((a) => a.NodeID !== here && a.DesiredStatus === "run" && a.ClientStatus === "running"));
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
    await shows(new RegExp(`search\\.search\\[${alloc.Index}\\]`));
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
