// A field for job files: a textarea, over the same text in colours with its line numbers.
import { Component } from "preact";
import { useMemo, useRef } from "preact/hooks";
import type { TextNote } from "../types";
import { colours, type Piece } from "./hcl";

/** One line. It is drawn again only when it has changed: files have thousands. */
class Line extends Component<{ pieces: Piece[]; wrong: boolean }> {
  override shouldComponentUpdate(next: { pieces: Piece[]; wrong: boolean }) {
    const text = (p: Piece[]) => p.map(([kind, part]) => kind + "\0" + part).join("\0");
    return next.wrong !== this.props.wrong || text(next.pieces) !== text(this.props.pieces);
  }
  override render() {
    const { pieces, wrong } = this.props;
    return (
      <div class={wrong ? "wrong" : undefined}>
        {pieces.map(([kind, part]) => (kind ? <span class={`t-${kind}`}>{part}</span> : part))}
      </div>
    );
  }
}

export function Editor(p: { label: string; value: string; notes: TextNote[]; onInput: (text: string) => void }) {
  const lines = useMemo(() => colours(p.value), [p.value]);
  const field = useRef<HTMLTextAreaElement>(null);
  const wrong = new Set(p.notes.map((n) => n.Line));
  const key = (e: KeyboardEvent) => {
    const el = field.current!;
    if (e.key !== "Enter" || e.ctrlKey || e.metaKey || e.isComposing) return;
    // The next line begins where this one does, or deeper after a bracket.
    const before = el.value.slice(0, el.selectionStart).split("\n").at(-1)!;
    const indent = /^\s*/.exec(before)![0] + (/[{[(]\s*$/.test(before) ? "  " : "");
    if (!indent) return;
    e.preventDefault();
    document.execCommand("insertText", false, "\n" + indent); // unlike a new value, it can be undone
  };
  const show = (n: TextNote) => {
    const el = field.current!;
    const from = el.value.split("\n").slice(0, n.Line - 1).reduce((sum, l) => sum + l.length + 1, 0) + n.Column - 1;
    el.focus();
    el.setSelectionRange(from, from + n.Width);
  };
  return (
    <>
      <div class="editor">
        <div class="code">
          <div aria-hidden="true">{lines.map((pieces, i) => <Line key={i} pieces={pieces} wrong={wrong.has(i + 1)} />)}</div>
          <textarea ref={field} aria-label={p.label} value={p.value} spellcheck={false} autocapitalize="off" autocomplete="off"
            aria-invalid={wrong.size > 0} wrap="off" onInput={(e) => p.onInput(e.currentTarget.value)} onKeyDown={key} />
        </div>
      </div>
      {p.notes.length > 0 && (
        <ul class="notes" role="alert">
          {p.notes.map((n) => (
            <li key={`${n.Line}:${n.Column}:${n.Message}`}>
              <button onClick={() => show(n)}>Line {n.Line}</button> {n.Message}
              {n.Detail && <small> {n.Detail}</small>}
            </li>
          ))}
        </ul>
      )}
    </>
  );
}
