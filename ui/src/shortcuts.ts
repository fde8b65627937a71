// Keyboard shortcuts. Single-key shortcuts are ignored in text fields and can be disabled in the settings.
import { singleKeys } from "./preferences";
import { openShortcutHelp } from "./components/shortcuthelp";
import { openPalette } from "./components/palette";
import { navigate } from "./router";
import { routes } from "./routes";

/** The time in milliseconds within which the second key of a "g" sequence must follow. */
const sequenceTimeout = 1_500;

/** Moves the focus to the link of the next or previous row or card. */
function moveFocus(offset: 1 | -1) {
  const links = [...document.querySelectorAll<HTMLElement>("main a.name, main a.card")];
  const index = links.indexOf(document.activeElement as HTMLElement);
  links[index < 0 ? 0 : Math.max(0, Math.min(links.length - 1, index + offset))]?.focus();
}

function focusSearch() {
  const field = document.querySelector<HTMLInputElement>('main input[type="search"]');
  if (field) field.focus();
  else openPalette();
}

const actions: Record<string, () => void> = {
  "/": focusSearch,
  "?": openShortcutHelp,
  j: () => moveFocus(1),
  k: () => moveFocus(-1),
};

export function installShortcuts() {
  let prefixTime = 0;
  document.addEventListener("keydown", (e) => {
    if ((e.ctrlKey || e.metaKey) && e.key.toLowerCase() === "k") {
      e.preventDefault();
      openPalette();
      return;
    }
    const target = e.target as HTMLElement;
    if (e.ctrlKey || e.metaKey || e.altKey || singleKeys.value === "off") return;
    if (target.closest("input:not([type=checkbox], [type=radio]), select, textarea, dialog, [contenteditable]")) return;
    const route = Date.now() - prefixTime < sequenceTimeout ? routes.find((r) => r.key === e.key) : undefined;
    prefixTime = e.key === "g" ? Date.now() : 0;
    const action = route ? () => navigate(route.path || "./") : actions[e.key];
    if (!action) return;
    e.preventDefault();
    action();
  });
}
