// The keys, listed by "?".
import { routes } from "../routes";
import "./shortcuthelp.css";

export const openKeys = () => document.querySelector<HTMLDialogElement>("dialog.keys")?.showModal();

export function KeyHelp() {
  const keys: [string, string][] = [
    ["Ctrl K", "Jump to any job, allocation, node or page"], ["/", "Search on this page"],
    ["j", "Next row"], ["k", "Row before"], ["Enter", "Open the row"], ["?", "This list"],
    ...routes.filter((r) => r.key).map((r): [string, string] => [`g ${r.key}`, r.title]),
  ];
  return (
    <dialog class="keys" aria-label="Keys" onClick={(e) => e.target === e.currentTarget && e.currentTarget.close()}>
      <form method="dialog" class="head"><h2>Keys</h2><button class="btn end">Close</button></form>
      <dl>
        {keys.map(([key, does]) => (
          <div key={key}><dt>{key.split(" ").map((k) => <kbd key={k}>{k}</kbd>)}</dt><dd>{does}</dd></div>
        ))}
      </dl>
    </dialog>
  );
}
