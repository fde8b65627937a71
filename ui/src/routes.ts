// The route table. To add a page, create a file in pages/ and list it here, optionally with a navigation icon and the
// shortcut key that follows "g".
import type { ComponentType } from "preact";
import "./pages/edit.css"; // styles of a lazily loaded page
import { AllocPage } from "./pages/alloc";
import { EventsPage } from "./pages/events";
import { JobPage } from "./pages/job";
import { JobsPage } from "./pages/jobs";
import { NodePage } from "./pages/node";
import { NodesPage } from "./pages/nodes";
import { OverviewPage } from "./pages/overview";
import { ServersPage } from "./pages/servers";
import { lazy } from "./components/lazy";
import { ServicePage } from "./pages/service";
import { ServicesPage } from "./pages/services";
import { SettingsPage } from "./pages/settings";
import { VariablesPage } from "./pages/variables";
import type { IconName } from "./components/icons";

export interface Route {
  path: string; // the first segment below /ui/, or the whole path
  hasID?: true; // the second segment is the ID of an object
  title: string;
  page: ComponentType<{ id: string }>;
  icon?: IconName;
  key?: string;
  wide?: true; // hidden in the mobile tab bar, which fits five entries
  footer?: true; // shown at the bottom of the navigation
}

export const routes: Route[] = [
  { path: "", title: "Overview", page: OverviewPage, icon: "overview", key: "o" },
  { path: "jobs", title: "Jobs", page: JobsPage, icon: "jobs", key: "j" },
  { path: "clients", title: "Nodes", page: NodesPage, icon: "nodes", key: "n" },
  { path: "servers", title: "Servers", page: ServersPage, icon: "servers", key: "s", wide: true, footer: true },
  { path: "services", title: "Services", page: ServicesPage, icon: "services", key: "v", wide: true },
  { path: "variables", title: "Variables", page: VariablesPage, icon: "variables", key: "a", wide: true },
  { path: "events", title: "Events", page: EventsPage, icon: "events", key: "e" },
  { path: "settings", title: "Settings", page: SettingsPage, icon: "settings", key: ",", footer: true },
  { path: "services", hasID: true, title: "Service", page: ServicePage },
  { path: "jobs", hasID: true, title: "Job", page: JobPage },
  { path: "jobs/run", title: "Run job", key: "r", page: lazy(() => import("./pages/edit").then((m) => m.EditPage)) },
  { path: "allocations", hasID: true, title: "Allocation", page: AllocPage },
  { path: "clients", hasID: true, title: "Node", page: NodePage },
];

/** Nomad UI paths that map to these pages. */
const aliases: Record<string, string> = { topology: "clients" };

export function matchRoute(path: string[]): Route | undefined {
  const exact = path.length > 1 && routes.find((r) => r.path === path.join("/"));
  if (exact) return exact;
  const first = aliases[path[0] ?? ""] ?? path[0] ?? "";
  return routes.find((r) => r.path === first && Boolean(r.hasID) === path.length > 1);
}
