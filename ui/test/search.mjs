// The search of the command palette.
import { test } from "node:test";
import { cluster, open, page } from "./fixtures.mjs";
import { call } from "./cluster.mjs";
import { purge } from "./jobfiles.mjs";

test("the search finds host names, images, variables and short IDs", async () => {
  const Tasks = [{ Name: "t", Driver: "fake", Config: { image: "ghcr.io/acme/thumbnailer:3.2" } }];
  await call(cluster.url, "PUT", "/v1/jobs", { Job: { ID: "thumbs", TaskGroups: [{ Name: "g", Count: 0, Tasks }] } });
  const [node] = await call(cluster.url, "GET", "/v1/nodes");
  const [deployment] = await call(cluster.url, "GET", "/v1/job/web/deployments");
  await open("");
  for (const [text, option, heading] of [
    ["https://SHOP.example.com/cart?id=1", "shop.example.com host of application web", "web"],
    ["thumbnailer:3", "ghcr.io/acme/thumbnailer:3.2 image of thumbs in default", "thumbs"],
    [node.ID.slice(0, 8), `node ${node.Name}`, node.Name],
    [deployment.ID.slice(0, 8), "deployment of web", "web"],
    ["shop/d", "shop/db variable in default", "shop/db"],
  ]) {
    await page.keyboard.press("Control+k");
    await page.getByRole("combobox", { name: "Name, host name, image or ID" }).fill(text);
    await page.getByRole("option", { name: option }).click();
    await page.getByRole("heading", { level: 1, name: heading, exact: true }).waitFor();
  }
  await purge(cluster.url, "thumbs");
});
