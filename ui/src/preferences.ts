// What a reader chose for this browser: it lasts, and counts in all tabs.
import { effect, type Signal, signal } from "@preact/signals";

/** A choice by its name; "" means the usual. Where the browser stores nothing it lasts until the page is loaded again. */
function choice(name: string): Signal<string> {
  const key = `drover.${name}`;
  const stored = () => {
    try {
      return localStorage.getItem(key) ?? "";
    } catch {
      return "";
    }
  };
  const value = signal(stored());
  effect(() => {
    const chosen = value.value;
    try {
      if (chosen) localStorage.setItem(key, chosen);
      else localStorage.removeItem(key);
    } catch {
      // it lasts until the page is loaded again
    }
  });
  addEventListener("storage", (e) => e.key === key && (value.value = stored()));
  return value;
}

export const theme = choice("theme"); // "light", "dark" or that of the system
export const density = choice("density"); // "dense", or rows of the usual height
export const singleKeys = choice("keys"); // "off", or keys without Ctrl do something

const pinned = choice("pinned"); // jobs, a line each: "default/web"

/** Jobs that stand on the overview, as "namespace/ID". */
export const pins = () => pinned.value.split("\n").filter(Boolean);

export function pin(job: string, on: boolean) {
  pinned.value = [...pins().filter((j) => j !== job), ...(on ? [job] : [])].join("\n");
}

/** Has the page look as chosen. theme.ts did that before it was painted. */
export function dress() {
  const root = document.documentElement;
  effect(() => {
    root.dataset["theme"] = theme.value;
    root.dataset["density"] = density.value;
  });
}

export function switchTheme() {
  const dark = theme.value ? theme.value === "dark" : matchMedia("(prefers-color-scheme: dark)").matches;
  theme.value = dark ? "light" : "dark";
}
