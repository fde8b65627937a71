// The command palette (Ctrl-K). It finds pages and the objects of the cluster, and offers a few actions.
import { signal } from "@preact/signals";
import { useEffect, useRef, useState } from "preact/hooks";
import { toggleTheme } from "../preferences";
import { navigate } from "../router";
import { routes } from "../routes";
import type { SearchResult } from "./search";
import { openShortcutHelp } from "./shortcuthelp";

const open = signal(false);

/** Opens the palette synchronously, so that it receives the keys typed right after Ctrl-K. */
export function openPalette() {
  const dialog = document.querySelector<HTMLDialogElement>("dialog.palette");
  if (dialog && !dialog.open) dialog.showModal();
  open.value = true;
}

const actions: SearchResult[] = [
  { name: "Toggle dark mode", detail: "action", url: "", run: toggleTheme },
  { name: "Show keyboard shortcuts", detail: "action, ?", url: "", run: openShortcutHelp },
];

const matchingPages = (text: string): SearchResult[] =>
  [
    ...routes
      .filter((r) => r.icon || r.key)
      .map((r): SearchResult => ({ name: r.title, detail: r.key ? `page, g ${r.key}` : "page", url: r.path || "./" })),
    ...actions,
  ].filter((h) => h.name.toLowerCase().includes(text.toLowerCase()));

async function search(text: string): Promise<{ hits: SearchResult[]; error?: string }> {
  const pages = matchingPages(text);
  if (text.length < 2) return { hits: pages };
  try {
    const { hits, error } = await (await import("./search")).searchCluster(text);
    // An application comes before a page whose title only contains the text.
    const apps = hits.filter((h) => h.url.startsWith("applications/") && h.name.startsWith(text));
    const named = pages.filter((h) => h.name.toLowerCase() === text.toLowerCase());
    return { hits: [...new Set([...named, ...apps, ...pages, ...hits])], error };
  } catch (e) {
    return { hits: pages, error: (e as Error).message };
  }
}

export function Palette() {
  const dialog = useRef<HTMLDialogElement>(null);
  const [text, setText] = useState("");
  const [{ hits, error, searched }, setResult] = useState({ hits: [] as SearchResult[], error: "", searched: "" });
  const [selected, setSelected] = useState(0);
  useEffect(() => {
    if (!open.value) return;
    let active = true;
    const timer = setTimeout(
      async () => {
        const found = await search(text.trim());
        if (!active) return;
        setResult({ hits: found.hits, error: found.error ?? "", searched: text });
        setSelected(0);
      },
      text ? 120 : 0,
    );
    return () => {
      active = false;
      clearTimeout(timer);
    };
  }, [text, open.value]);
  useEffect(() => void document.getElementById(`hit-${selected}`)?.scrollIntoView({ block: "nearest" }), [selected]);
  const activate = (hit?: SearchResult) => {
    if (!hit) return;
    dialog.current?.close();
    if (hit.run) hit.run();
    else navigate(hit.url);
  };
  const onKeyDown = (e: KeyboardEvent) => {
    const step = { ArrowDown: 1, ArrowUp: -1 }[e.key];
    if (step && hits.length > 0) {
      e.preventDefault();
      setSelected((selected + step + hits.length) % hits.length);
    } else if (e.key === "Enter") {
      e.preventDefault();
      activate(hits[selected]);
    }
  };
  return (
    <dialog
      class="palette"
      ref={dialog}
      aria-label="Search or jump to"
      onClose={() => {
        open.value = false;
        setText("");
      }}
      onClick={(e) => e.target === dialog.current && dialog.current?.close()}
    >
      <input
        type="text"
        role="combobox"
        aria-expanded="true"
        aria-controls="hits"
        aria-label="Name, host name, image or ID"
        aria-activedescendant={hits[selected] ? `hit-${selected}` : undefined}
        placeholder="Name, host name, image or ID"
        value={text}
        onInput={(e) => setText(e.currentTarget.value)}
        onKeyDown={onKeyDown}
      />
      <ul id="hits" role="listbox" aria-label="Results">
        {hits.map((h, i) => (
          <li
            key={h.url + h.name}
            id={`hit-${i}`}
            role="option"
            aria-selected={i === selected}
            onClick={() => activate(h)}
          >
            <span>{h.name}</span>
            <small>{h.detail}</small>
          </li>
        ))}
      </ul>
      {error ? (
        <p class="summary">The results may be incomplete: {error}.</p>
      ) : (
        text.length > 1 && searched === text && hits.length === 0 && <p class="empty">No results</p>
      )}
    </dialog>
  );
}
