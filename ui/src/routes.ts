// The pages. A new one is a file in pages and a line here: path, title, and where it has one its place in the
// navigation and the key that follows "g".
import type { ComponentType } from "preact";
import "./pages/edit.css"; // of a page that is loaded later
import { AllocPage } from "./pages/alloc";
import { EventsPage } from "./pages/events";
import { JobPage } from "./pages/job";
import { JobsPage } from "./pages/jobs";
import { NodePage } from "./pages/node";
import { NodesPage } from "./pages/nodes";
import { OverviewPage } from "./pages/overview";
import { ServersPage } from "./pages/servers";
import { later } from "./components/lazy";
import { ServicePage } from "./pages/service";
import { ServicesPage } from "./pages/services";
import { SettingsPage } from "./pages/settings";
import { VariablesPage } from "./pages/variables";
import type { IconName } from "./components/icons";

export interface Route {
  path: string; // the first part below /ui/, or all of it
  of?: true; // whether a second part says which one
  title: string;
  page: ComponentType<{ id: string }>;
  icon?: IconName;
  key?: string;
  wide?: true; // not among the tabs of phones, which have room for five
  foot?: true; // at the foot of the navigation
}

export const routes: Route[] = [
  { path: "", title: "Overview", page: OverviewPage, icon: "overview", key: "o" },
  { path: "jobs", title: "Jobs", page: JobsPage, icon: "jobs", key: "j" },
  { path: "clients", title: "Nodes", page: NodesPage, icon: "nodes", key: "n" },
  { path: "servers", title: "Servers", page: ServersPage, icon: "servers", key: "s", wide: true, foot: true },
  { path: "services", title: "Services", page: ServicesPage, icon: "services", key: "v", wide: true },
  { path: "variables", title: "Variables", page: VariablesPage, icon: "variables", key: "a", wide: true },
  { path: "events", title: "Events", page: EventsPage, icon: "events", key: "e" },
  { path: "settings", title: "Settings", page: SettingsPage, icon: "settings", key: ",", foot: true },
  { path: "services", of: true, title: "Service", page: ServicePage },
  { path: "jobs", of: true, title: "Job", page: JobPage },
  { path: "jobs/run", title: "Run a job", key: "r", page: later(() => import("./pages/edit").then((m) => m.EditPage)) },
  { path: "allocations", of: true, title: "Allocation", page: AllocPage },
  { path: "clients", of: true, title: "Node", page: NodePage },
];

/** Other addresses of the same pages, as Nomad has them. */
const aliases: Record<string, string> = { topology: "clients" };

export function routeOf(path: string[]): Route | undefined {
  const whole = path.length > 1 && routes.find((r) => r.path === path.join("/"));
  if (whole) return whole;
  const first = aliases[path[0] ?? ""] ?? path[0] ?? "";
  return routes.find((r) => r.path === first && Boolean(r.of) === path.length > 1);
}
