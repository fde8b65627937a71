// Ctrl-K: goes to any page, job, allocation or node, by a part of its name or the beginning of its ID, and does a few things.
import { signal } from "@preact/signals";
import { useEffect, useRef, useState } from "preact/hooks";
import { write } from "../api";
import { switchTheme } from "../preferences";
import { go, toAlloc, toJob, toNode } from "../router";
import { routes } from "../routes";
import type { FuzzySearchAnswer, SearchAnswer } from "../types";
import { short } from "../format";
import { openKeys } from "./shortcuthelp";

interface Hit {
  name: string;
  what: string;
  to: string;
  run?: () => void; // instead of going there
}

const open = signal(false);

/** Opens it at once: what is typed right after Ctrl-K belongs to it. */
export function openPalette() {
  const dialog = document.querySelector<HTMLDialogElement>("dialog.palette");
  if (dialog && !dialog.open) dialog.showModal();
  open.value = true;
}

const actions: Hit[] = [
  { name: "Switch between light and dark", what: "action", to: "", run: switchTheme },
  { name: "List the keys", what: "action, ?", to: "", run: openKeys },
];

const pages = (text: string): Hit[] =>
  [
    ...routes.filter((r) => r.icon || r.key).map((r): Hit => ({ name: r.title, what: r.key ? `page, g ${r.key}` : "page", to: r.path || "./" })),
    ...actions,
  ].filter((h) => h.name.toLowerCase().includes(text.toLowerCase()));

/** Searches by name, and IDs by their beginning. */
async function find(text: string): Promise<Hit[]> {
  if (text.length < 2) return pages(text);
  const [named, ids] = await Promise.all([
    write<FuzzySearchAnswer>("v1/search/fuzzy?stale&namespace=*", { Text: text }),
    write<SearchAnswer>("v1/search?stale&namespace=*", { Prefix: text, Context: "allocs" }),
  ]);
  const of = (kind: string) => named.Matches?.[kind] ?? [];
  const hits: Hit[] = [
    ...of("jobs").map((m) => ({ name: m.ID, what: `job in ${m.Scope?.[0]}`, to: toJob(m.Scope?.[1] ?? m.ID, m.Scope?.[0] ?? "default") })),
    ...of("nodes").map((m) => ({ name: m.ID, what: "node", to: toNode(m.Scope?.at(-1) ?? m.ID) })),
    ...(ids.Matches?.["allocs"] ?? []).map((id) => ({ name: short(id), what: "allocation", to: toAlloc(id) })),
    ...of("allocs").map((m) => ({ name: m.ID, what: `allocation ${short(m.Scope?.at(-1) ?? "")}`, to: toAlloc(m.Scope?.at(-1) ?? "") })),
    ...of("images").map((m) => ({ name: m.ID, what: `image of ${m.Scope?.[1]}`, to: toJob(m.Scope?.[1] ?? "", m.Scope?.[0] ?? "default") })),
  ];
  return [...pages(text), ...hits].slice(0, 30);
}

export function Palette() {
  const dialog = useRef<HTMLDialogElement>(null);
  const [text, setText] = useState("");
  const [hits, setHits] = useState<Hit[]>([]);
  const [at, setAt] = useState(0);
  useEffect(() => {
    if (!open.value) return;
    let mine = true;
    const timer = setTimeout(async () => {
      const found = await find(text.trim()).catch(() => pages(text));
      if (mine) (setHits(found), setAt(0));
    }, text ? 120 : 0);
    return () => ((mine = false), clearTimeout(timer));
  }, [text, open.value]);
  const choose = (hit?: Hit) => {
    if (!hit) return;
    dialog.current?.close();
    if (hit.run) hit.run();
    else go(hit.to);
  };
  const key = (e: KeyboardEvent) => {
    const step = { ArrowDown: 1, ArrowUp: -1 }[e.key];
    if (step && hits.length > 0) {
      e.preventDefault();
      setAt((at + step + hits.length) % hits.length);
    } else if (e.key === "Enter") {
      e.preventDefault();
      choose(hits[at]);
    }
  };
  return (
    <dialog class="palette" ref={dialog} aria-label="Search or jump to" onClose={() => ((open.value = false), setText(""))}
      onClick={(e) => e.target === dialog.current && dialog.current?.close()}>
      <input type="text" role="combobox" aria-expanded="true" aria-controls="hits" aria-label="Job, allocation, node or page"
        aria-activedescendant={hits[at] ? `hit-${at}` : undefined} placeholder="Job, allocation, node or page"
        value={text} onInput={(e) => setText(e.currentTarget.value)} onKeyDown={key} />
      <ul id="hits" role="listbox" aria-label="Found">
        {hits.map((h, i) => (
          <li key={h.to + h.name} id={`hit-${i}`} role="option" aria-selected={i === at} onClick={() => choose(h)}>
            <span>{h.name}</span>
            <small>{h.what}</small>
          </li>
        ))}
      </ul>
      {text.length > 1 && hits.length === 0 && <p class="empty">Nothing is called that, and no ID begins with it.</p>}
    </dialog>
  );
}
