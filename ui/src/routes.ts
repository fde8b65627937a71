// The route table. To add a page, create a file in pages/ and list it here, optionally with a navigation icon and group
// and the shortcut key that follows "g". Every page but the overview is loaded when it is first shown.
import type { ComponentType } from "preact";
import type { IconName } from "./components/icons";
import { lazy } from "./components/lazy";
import { OverviewPage } from "./pages/overview";

type Page = ComponentType<{ id: string }>;

/** The headings of the navigation, in order. */
export const groups = ["Network", "Data", "Cluster", "Access"] as const;

export interface Route {
  path: string; // the first segment below /ui/, or the whole path
  hasID?: true; // the second segment is the ID of an object
  title: string;
  page: Page;
  icon?: IconName; // lists the page in the navigation
  group?: (typeof groups)[number];
  key?: string;
  tab?: true; // also shown in the tab bar of phones, which fits four pages
  footer?: true; // shown at the bottom of the navigation
  capability?: string; // the navigation hides the page from users who lack it
}

const page = (load: () => Promise<Page>) => lazy(load);

const JobsPage = page(async () => (await import("./pages/jobs")).JobsPage);
const ServicesPage = page(async () => (await import("./pages/services")).ServicesPage);
const VariablesPage = page(async () => (await import("./pages/variables")).VariablesPage);
const VolumesPage = page(async () => (await import("./pages/volumes")).VolumesPage);
const NodesPage = page(async () => (await import("./pages/nodes")).NodesPage);
const ServersPage = page(async () => (await import("./pages/servers")).ServersPage);
const EventsPage = page(async () => (await import("./pages/events")).EventsPage);
const SettingsPage = page(async () => (await import("./pages/settings")).SettingsPage);
const ServicePage = page(async () => (await import("./pages/service")).ServicePage);
const VolumePage = page(async () => (await import("./pages/volume")).VolumePage);
const ApplicationPage = page(async () => (await import("./pages/application")).ApplicationPage);
const JobPage = page(async () => (await import("./pages/job")).JobPage);
const LogsPage = page(async () => (await import("./pages/logs")).LogsPage);
const VariablePage = page(async () => (await import("./pages/variable")).VariablePage);
const JobFilePage = page(async () => (await import("./pages/deploy")).JobFilePage);
const AllocPage = page(async () => (await import("./pages/alloc")).AllocPage);
const DeployPage = page(async () => (await import("./pages/deploy")).DeployPage);
const ChangePage = page(async () => (await import("./pages/change")).ChangePage);
const IngressPage = page(async () => (await import("./pages/ingress")).IngressPage);
const ImagesPage = page(async () => (await import("./pages/images")).ImagesPage);
const ImagePage = page(async () => (await import("./pages/images")).ImagePage);
const NamespacesPage = page(async () => (await import("./pages/namespaces")).NamespacesPage);
const NamespacePage = page(async () => (await import("./pages/namespaces")).NamespacePage);
const TokensPage = page(async () => (await import("./pages/tokens")).TokensPage);
const AlertsPage = page(async () => (await import("./pages/alerts")).AlertsPage);
const BackupsPage = page(async () => (await import("./pages/backups")).BackupsPage);
const AuditPage = page(async () => (await import("./pages/audit")).AuditPage);
const NodePage = page(async () => (await import("./pages/node")).NodePage);

export const routes: Route[] = [
  { path: "", title: "Applications", page: OverviewPage, icon: "overview", key: "o", tab: true },
  { path: "ingress", title: "Ingress", page: IngressPage, icon: "ingress", group: "Network", key: "i" },
  { path: "services", title: "Services", page: ServicesPage, icon: "services", group: "Network", key: "v" },
  { path: "variables", title: "Variables", page: VariablesPage, icon: "variables", group: "Data", key: "a" },
  { path: "volumes", title: "Volumes", page: VolumesPage, icon: "volumes", group: "Data", key: "d" },
  { path: "images", title: "Images", page: ImagesPage, icon: "images", group: "Data", capability: "image:read" },
  { path: "backups", title: "Backups", page: BackupsPage, icon: "backups", group: "Data" },
  { path: "jobs", title: "Jobs", page: JobsPage, icon: "jobs", group: "Cluster", key: "j", tab: true },
  { path: "clients", title: "Nodes", page: NodesPage, icon: "nodes", group: "Cluster", key: "n", tab: true },
  { path: "servers", title: "Servers", page: ServersPage, icon: "servers", group: "Cluster", key: "s" },
  { path: "events", title: "Events", page: EventsPage, icon: "events", group: "Cluster", key: "e", tab: true },
  { path: "alerts", title: "Alerts", page: AlertsPage, icon: "alerts", group: "Cluster" },
  { path: "namespaces", title: "Namespaces", page: NamespacesPage, icon: "namespaces", group: "Access" },
  { path: "tokens", title: "Tokens", page: TokensPage, icon: "tokens", group: "Access", capability: "operator:read" },
  { path: "audit", title: "Audit log", page: AuditPage, icon: "audit", group: "Access", capability: "operator:read" },
  { path: "settings", title: "Preferences", page: SettingsPage, icon: "settings", key: ",", footer: true },
  { path: "services", hasID: true, title: "Service", page: ServicePage },
  { path: "volumes", hasID: true, title: "Volume", page: VolumePage },
  { path: "applications", title: "Applications", page: OverviewPage },
  { path: "applications", hasID: true, title: "Application", page: ApplicationPage },
  { path: "jobs", hasID: true, title: "Job", page: JobPage },
  { path: "logs", hasID: true, title: "Logs", page: LogsPage },
  { path: "variables", hasID: true, title: "Variable", page: VariablePage },
  { path: "deploy", title: "Deploy", key: "p", page: DeployPage },
  { path: "jobs/run", title: "Deploy a job file", key: "r", page: JobFilePage },
  { path: "deploy", hasID: true, title: "Edit job", page: ChangePage },
  { path: "images", hasID: true, title: "Image", page: ImagePage },
  { path: "namespaces", hasID: true, title: "Namespace", page: NamespacePage },
  { path: "allocations", hasID: true, title: "Allocation", page: AllocPage },
  { path: "clients", hasID: true, title: "Node", page: NodePage },
];

/** Nomad UI paths that map to these pages. */
const aliases: Record<string, string> = { topology: "clients", storage: "volumes" };

export function matchRoute(path: string[]): Route | undefined {
  const exact = path.length > 1 && routes.find((r) => r.path === path.join("/"));
  if (exact) return exact;
  const first = aliases[path[0] ?? ""] ?? path[0] ?? "";
  return routes.find((r) => r.path === first && Boolean(r.hasID) === path.length > 1);
}
