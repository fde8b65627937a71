// User preferences. They are kept in localStorage and shared by all tabs of the browser.
import { effect, type Signal, signal } from "@preact/signals";

/**
 * Returns a signal for the named preference; "" selects the default. Without localStorage, the value lasts until the
 * page is reloaded.
 */
function preference(name: string): Signal<string> {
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
    const current = value.value;
    try {
      if (current) localStorage.setItem(key, current);
      else localStorage.removeItem(key);
    } catch {
      // Storage is unavailable, so the value lasts until the page is reloaded.
    }
  });
  addEventListener("storage", (e) => e.key === key && (value.value = stored()));
  return value;
}

export const theme = preference("theme"); // "light", "dark", or "" to follow the system
export const density = preference("density"); // "dense", or "" for the default row height
export const singleKeys = preference("keys"); // "off" disables shortcuts that have no modifier key

// One job per line, such as "default/web". Browsers have stored the key "pinned", so it must not change.
const favouriteJobs = preference("pinned");

/** Returns the user's favourite jobs as "namespace/ID". */
export const favourites = () => favouriteJobs.value.split("\n").filter(Boolean);

export function setFavourite(job: string, on: boolean) {
  favouriteJobs.value = [...favourites().filter((j) => j !== job), ...(on ? [job] : [])].join("\n");
}

/**
 * Keeps the theme and density of the document in sync with the preferences. theme.ts sets them before the first paint.
 */
export function applyPreferences() {
  const root = document.documentElement;
  effect(() => {
    root.dataset["theme"] = theme.value;
    root.dataset["density"] = density.value;
  });
}

export function toggleTheme() {
  const dark = theme.value ? theme.value === "dark" : matchMedia("(prefers-color-scheme: dark)").matches;
  theme.value = dark ? "light" : "dark";
}
