// The command palette (Ctrl-K). It finds pages, jobs, allocations and nodes by name or ID prefix, and offers a few
// actions.
import { signal } from "@preact/signals";
import { useEffect, useRef, useState } from "preact/hooks";
import { write } from "../api";
import { toggleTheme } from "../preferences";
import { navigate, allocURL, jobURL, nodeURL } from "../router";
import { routes } from "../routes";
import type { FuzzySearchAnswer, SearchAnswer } from "../types";
import { shortID } from "../format";
import { openShortcutHelp } from "./shortcuthelp";

interface SearchResult {
  name: string;
  detail: string;
  url: string;
  run?: () => void; // called instead of navigating
}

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

/** Searches by name and by allocation ID prefix. */
async function search(text: string): Promise<SearchResult[]> {
  if (text.length < 2) return matchingPages(text);
  const [named, ids] = await Promise.all([
    write<FuzzySearchAnswer>("v1/search/fuzzy?stale&namespace=*", { Text: text }),
    write<SearchAnswer>("v1/search?stale&namespace=*", { Prefix: text, Context: "allocs" }),
  ]);
  const matches = (kind: string) => named.Matches?.[kind] ?? [];
  const hits: SearchResult[] = [
    ...matches("jobs").map((m) => ({
      name: m.ID,
      detail: `job in ${m.Scope?.[0]}`,
      url: jobURL(m.Scope?.[1] ?? m.ID, m.Scope?.[0] ?? "default"),
    })),
    ...matches("nodes").map((m) => ({ name: m.ID, detail: "node", url: nodeURL(m.Scope?.at(-1) ?? m.ID) })),
    ...(ids.Matches?.["allocs"] ?? []).map((id) => ({ name: shortID(id), detail: "allocation", url: allocURL(id) })),
    ...matches("allocs").map((m) => ({
      name: m.ID,
      detail: `allocation ${shortID(m.Scope?.at(-1) ?? "")}`,
      url: allocURL(m.Scope?.at(-1) ?? ""),
    })),
    ...matches("images").map((m) => ({
      name: m.ID,
      detail: `image of ${m.Scope?.[1]}`,
      url: jobURL(m.Scope?.[1] ?? "", m.Scope?.[0] ?? "default"),
    })),
  ];
  return [...matchingPages(text), ...hits].slice(0, 30);
}

export function Palette() {
  const dialog = useRef<HTMLDialogElement>(null);
  const [text, setText] = useState("");
  const [hits, setHits] = useState<SearchResult[]>([]);
  const [selected, setSelected] = useState(0);
  useEffect(() => {
    if (!open.value) return;
    let active = true;
    const timer = setTimeout(
      async () => {
        const found = await search(text.trim()).catch(() => matchingPages(text));
        if (!active) return;
        setHits(found);
        setSelected(0);
      },
      text ? 120 : 0,
    );
    return () => {
      active = false;
      clearTimeout(timer);
    };
  }, [text, open.value]);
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
        aria-label="Job, allocation, node or page"
        aria-activedescendant={hits[selected] ? `hit-${selected}` : undefined}
        placeholder="Job, allocation, node or page"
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
      {text.length > 1 && hits.length === 0 && <p class="empty">No results</p>}
    </dialog>
  );
}
