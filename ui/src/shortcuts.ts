// The keyboard. Single keys do nothing where text is written, and can be switched off: see the list behind "?".
import { singleKeys } from "./preferences";
import { openKeys } from "./components/shortcuthelp";
import { openPalette } from "./components/palette";
import { go } from "./router";
import { routes } from "./routes";

/** How long "g" waits for its letter. */
const patience = 1_500;

/** Moves the focus to the name of the next row or card. */
function step(by: 1 | -1) {
  const names = [...document.querySelectorAll<HTMLElement>("main a.name, main a.card")];
  const at = names.indexOf(document.activeElement as HTMLElement);
  names[at < 0 ? 0 : Math.max(0, Math.min(names.length - 1, at + by))]?.focus();
}

function search() {
  const field = document.querySelector<HTMLInputElement>('main input[type="search"]');
  if (field) field.focus();
  else openPalette();
}

const actions: Record<string, () => void> = { "/": search, "?": openKeys, j: () => step(1), k: () => step(-1) };

export function keys() {
  let since = 0;
  document.addEventListener("keydown", (e) => {
    if ((e.ctrlKey || e.metaKey) && e.key.toLowerCase() === "k") {
      e.preventDefault();
      openPalette();
      return;
    }
    const at = e.target as HTMLElement;
    if (e.ctrlKey || e.metaKey || e.altKey || singleKeys.value === "off") return;
    if (at.closest("input:not([type=checkbox], [type=radio]), select, textarea, dialog, [contenteditable]")) return;
    const route = Date.now() - since < patience ? routes.find((r) => r.key === e.key) : undefined;
    since = e.key === "g" ? Date.now() : 0;
    const act = route ? () => go(route.path || "./") : actions[e.key];
    if (!act) return;
    e.preventDefault();
    act();
  });
}
