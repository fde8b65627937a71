// Status icons and navigation icons. Each state has a distinct shape, so states never differ by color alone.
import type { ComponentChildren } from "preact";
import type { JobCondition } from "../types";

export type State =
  | "running"
  | "pending"
  | "failed"
  | "lost"
  | "unknown"
  | "complete"
  | "stopped"
  | "blocked"
  | "sleeping";

const strokeStyle = {
  fill: "none",
  stroke: "currentColor",
  "stroke-linecap": "round",
  "stroke-linejoin": "round",
} as const;

const shapes: Record<State, ComponentChildren> = {
  running: <circle cx="8" cy="8" r="5.2" fill="currentColor" />,
  pending: (
    <>
      <circle cx="8" cy="8" r="5" {...strokeStyle} stroke-width="1.8" />
      <path d="M8 3a5 5 0 0 1 0 10z" fill="currentColor" />
    </>
  ),
  failed: <path d="M3.6 3.6l8.8 8.8M12.4 3.6l-8.8 8.8" {...strokeStyle} stroke-width="2.6" />,
  lost: <path d="M8 2l6 6-6 6-6-6z" {...strokeStyle} fill="currentColor" stroke-width="1.8" />,
  unknown: (
    <>
      <circle cx="8" cy="8" r="5.6" {...strokeStyle} stroke-width="1.6" stroke-dasharray="2.4 2" />
      <path d="M6.4 6.7a1.7 1.7 0 1 1 2.3 1.5c-.5.2-.7.5-.7 1" {...strokeStyle} stroke-width="1.4" />
      <circle cx="8" cy="10.9" r=".8" fill="currentColor" />
    </>
  ),
  complete: <path d="M3.4 8.6l3 3 6.2-7" {...strokeStyle} stroke-width="2" />,
  stopped: <rect x="3.5" y="3.5" width="9" height="9" rx="1.5" fill="currentColor" />,
  sleeping: <path d="M6.6 2.4a5.8 5.8 0 1 0 7 7 5.2 5.2 0 0 1-7-7z" fill="currentColor" />,
  blocked: (
    <>
      <path d="M8 2.4l6.2 11H1.8z" {...strokeStyle} stroke-width="1.7" />
      <path d="M8 6.4v3.2" {...strokeStyle} stroke-width="1.7" />
      <circle cx="8" cy="11.4" r=".9" fill="currentColor" />
    </>
  ),
};

/** The icon of a state. The color can be that of another state, for example for a green check mark. */
export function StatusIcon({ state, color = state }: { state: State; color?: State }) {
  return (
    <svg class={`mark ${color}`} viewBox="0 0 16 16" aria-hidden="true">
      {shapes[state]}
    </svg>
  );
}

const severityIcons: Record<string, State> = { ok: "running", info: "pending", warning: "blocked", error: "failed" };

/** The icons of the conditions whose severity does not determine them. */
const conditionIcons: Record<string, State> = {
  sleeping: "sleeping",
  scaled_to_zero: "complete",
  complete: "complete",
  stopped: "stopped",
};

export const conditionIcon = (c: JobCondition): State => conditionIcons[c.Code] ?? severityIcons[c.Severity] ?? "unknown";

/** A status icon with its label. */
export function Status({ state, children }: { state: State; children?: ComponentChildren }) {
  return (
    <span class="status">
      <StatusIcon state={state} />
      <span>{children ?? state}</span>
    </span>
  );
}

const icons = {
  overview: "M3 8.5L10 3l7 5.5V17h-5v-5H8v5H3z",
  jobs: "M4 3.5h12a1 1 0 0 1 1 1v3a1 1 0 0 1-1 1H4a1 1 0 0 1-1-1v-3a1 1 0 0 1 1-1zM4 11.5h12a1 1 0 0 1 1 1v3a1 1 0 0 1-1 1H4a1 1 0 0 1-1-1v-3a1 1 0 0 1 1-1z",
  nodes: "M3 3h6v6H3zM11 3h6v3h-6zM11 8h6v9h-6zM3 11h6v6H3z",
  servers:
    "M10 7.8a2.2 2.2 0 1 0 0 4.4a2.2 2.2 0 0 0 0-4.4M10 1.9a1.5 1.5 0 1 0 0 3a1.5 1.5 0 0 0 0-3M4 13.5a1.5 1.5 0 1 0 0 3a1.5 1.5 0 0 0 0-3M16 13.5a1.5 1.5 0 1 0 0 3a1.5 1.5 0 0 0 0-3M10 5v2.8M8.3 11.4L5.2 14M11.7 11.4l3.1 2.6",
  services:
    "M5 7.5a2.5 2.5 0 1 0 0 5a2.5 2.5 0 0 0 0-5M15 2.5a2.5 2.5 0 1 0 0 5a2.5 2.5 0 0 0 0-5M15 12.5a2.5 2.5 0 1 0 0 5a2.5 2.5 0 0 0 0-5M7.3 9l5.5-2.8M7.3 11l5.5 2.8",
  volumes: "M4 5a6 2 0 1 0 12 0a6 2 0 1 0-12 0v10a6 2 0 0 0 12 0V5M4 10a6 2 0 0 0 12 0",
  variables: "M6.5 7a3 3 0 1 0 0 6a3 3 0 0 0 0-6M9.5 10H17v3M14 10v2",
  events: "M2 10h4l2.5-6 3.5 12 2.5-6H18",
  settings: "M3 6h7M14 6h3M3 14h3M10 14h7M12 4a2 2 0 1 0 0 4a2 2 0 0 0 0-4M8 12a2 2 0 1 0 0 4a2 2 0 0 0 0-4",
  logs: "M4 5h12M4 8.5h8M4 12h12M4 15.5h6",
  ingress: "M10 2.5a7.5 7.5 0 1 0 0 15a7.5 7.5 0 0 0 0-15M2.5 10h15M10 2.5c-4 4-4 11 0 15c4-4 4-11 0-15",
  images: "M10 2.5l6.5 3.5v8L10 17.5L3.5 14V6zM3.5 6L10 9.5L16.5 6M10 9.5v8",
  namespaces: "M3 5.5a1 1 0 0 1 1-1h4l2 2h6a1 1 0 0 1 1 1v7a1 1 0 0 1-1 1H4a1 1 0 0 1-1-1z",
  tokens: "M10 3a3.2 3.2 0 1 0 0 6.4A3.2 3.2 0 0 0 10 3M4 17c.5-6 11.5-6 12 0",
  backups: "M3 4h14v4H3zM4.5 8v8h11V8M8 11h4",
  alerts: "M3.5 14.5L5 12V8a5 5 0 0 1 10 0v4l1.5 2.5zM8.5 17.5h3",
  audit: "M10 2.5l6 2V10c0 3.5-2.5 6-6 7.5C6.5 16 4 13.5 4 10V4.5zM7.5 10l2 2l3.2-4",
  more: "M3 5.5h14M3 10h14M3 14.5h14",
  find: "M9 4a5 5 0 1 0 0 10A5 5 0 0 0 9 4M13 13l4 4",
  theme:
    "M10 6.6a3.4 3.4 0 1 0 0 6.8a3.4 3.4 0 0 0 0-6.8M10 2v2M10 16v2M2 10h2M16 10h2M4.3 4.3l1.4 1.4M14.3 14.3l1.4 1.4M4.3 15.7l1.4-1.4M14.3 5.7l1.4-1.4",
};

export type IconName = keyof typeof icons;

export function Icon({ name }: { name: IconName }) {
  return (
    <svg viewBox="0 0 20 20" {...strokeStyle} stroke-width="1.6" aria-hidden="true">
      <path d={icons[name]} />
    </svg>
  );
}
