// One secure cluster of real agents and one browser for all tests, which go by the order of ui.test.mjs. Faults are what
// the browser complained about: errors, breaches of the policy, foreign requests.
import { mkdirSync } from "node:fs";
import { after, before } from "node:test";
import { logIn, startHerd } from "./cluster.mjs";
import { launch, pictures, sizes } from "./screenshots.mjs";
import { setScene } from "./seed.mjs";

const patience = 30_000;
export let herd, browser, page;
export const faults = [];

before(async () => {
  mkdirSync(pictures, { recursive: true });
  [herd, browser] = await Promise.all([startHerd(), launch()]);
  await setScene(herd.url);
  page = await newPage();
});

after(async () => {
  await browser?.close();
  await herd?.close();
});

/** Opens one more tab, in a separate browser profile that is logged in. */
export async function newPage(url = herd.url) {
  const context = await browser.newContext({ viewport: sizes[1440] });
  context.setDefaultTimeout(patience);
  await logIn(context, url);
  const page = await context.newPage();
  // An agent that cannot reach another one for a moment says so by 5xx, and the page asks again: what a page must show is
  // waited for. Everything else that the browser complains about is a fault of the page.
  page.on("console", (m) => m.type() === "error" && !/status of 50\d/.test(m.text()) && faults.push(m.text()));
  page.on("pageerror", (e) => faults.push(String(e)));
  page.on("request", (r) => r.url().startsWith(url) || /^(data|blob):/.test(r.url()) || faults.push(`asks ${r.url()}`));
  return page;
}

export async function open(path) {
  await page.goto(`${herd.url}/ui/${path}`);
  await page.locator("h1").waitFor();
}

/** Waits until a text is on the page. */
export const see = (text, where = "main") => page.locator(where).getByText(text).first().waitFor();
