// The images that were imported into the cluster, and the page of one image.
import { useState } from "preact/hooks";
import { filterString, query, request } from "../api";
import { useMissingPermission, useSelf } from "../auth";
import { Ago, ErrorPanel, Panel } from "../components/common";
import { Action } from "../components/dialog";
import { Status } from "../components/icons";
import { type Column, Pager, pageSize, Table } from "../components/table";
import { formatBytes, formatDate, pluralize, shellQuote } from "../format";
import { useQuery } from "../live";
import { DialogButton, DialogForm, Entry, flags, TextField } from "../manage/form";
import { useCan } from "../manage/form";
import { useTargetNamespace } from "../overview";
import { actionColumn, List, Properties, Search } from "../manage/list";
import { AddRegistryLogin, RegistryLogins } from "../manage/registries";
import { getParam, jobURL, navigate, nodeURL } from "../router";
import type { ImageHolder, ImageListItem, ImageView, JobKey } from "../types";

/** Returns a name as users write it: "app:1" for "docker.io/library/app:1". */
const familiar = (name: string) => name.replace(/^docker\.io\/(library\/(?=[^/]+$))?/, "");
const shortDigest = (digest: string) => digest.slice(0, 19);

type Named = { Names?: string[] | null; Digest: string };
const namesOf = (i: Named) => (i.Names ?? []).map(familiar);
const titleOf = (i: Named) => namesOf(i).join(", ") || shortDigest(i.Digest);

const columns: Column<ImageListItem>[] = [
  {
    title: "Image",
    cell: (i) => (
      <>
        <a class="name" href={`images/${i.Digest}`}>
          {titleOf(i)}
        </a>
        <small class="narrow">{formatBytes(i.Size)}</small>
      </>
    ),
  },
  {
    title: "Stored on",
    width: "124px",
    cell: (i) => <Status state={i.Live > 0 ? "running" : "failed"}>{pluralize(i.Live, "node")}</Status>,
  },
  { title: "Digest", class: "wide mono", width: "180px", cell: (i) => shortDigest(i.Digest) },
  { title: "Platforms", class: "wide", width: "18%", cell: (i) => i.Platforms?.join(", ") },
  { title: "Size", class: "wide num", width: "96px", cell: (i) => formatBytes(i.Size) },
  { title: "Age", class: "wide num", width: "80px", cell: (i) => <Ago at={i.CreatedAt} /> },
];

function DeployLink({ image }: { image: Named }) {
  const name = namesOf(image)[0];
  return useCan("submit-job", useTargetNamespace()) && name ? (
    <a class="btn" href={query("deploy", { image: name })}>
      Deploy
    </a>
  ) : null;
}

export function ImagesPage() {
  const { data: self } = useSelf();
  const denied = useMissingPermission("image:read");
  const search = getParam("search");
  const filter = search && `any Names as name { name contains ${filterString(search)} }`;
  return (
    <>
      <div class="title">
        <h1>Images</h1>
        <p>Imported into the cluster, so that jobs need no registry</p>
        <div class="buttons actions">
          <AddRegistryLogin />
          {useCan("image:write") && (
            <DialogButton label="Import image" primary>
              <Import />
            </DialogButton>
          )}
        </div>
      </div>
      {denied && <p class="panel empty">Listing images {denied}.</p>}
      {self && !denied && (
        <>
          <div class="toolbar">
            <Search label="Search by name" />
          </div>
          <section class="panel" aria-label="Images">
            <List<ImageListItem>
              path={query("v1/images", { stale: true, sort: "-CreatedAt", filter })}
              columns={[...columns, actionColumn("100px", (i) => <DeployLink image={i} />)]}
              id={(i) => i.Digest}
              empty={
                <>
                  <b>{search ? "No matching images" : "No imported images"}</b>
                  Nodes pull other images from their registries. Import an image that is in no registry.
                </>
              }
            />
          </section>
        </>
      )}
      <RegistryLogins />
    </>
  );
}

function Import() {
  const [file, setFile] = useState<File>();
  const [name, setName] = useState("");
  const run = async () => {
    await request(query("v1/images", { name: name.trim(), source: file!.name }), {
      method: "PUT",
      headers: { "Content-Type": "application/octet-stream" },
      body: file,
      signal: new AbortController().signal, // an upload has no time limit
    });
  };
  const command = `drover image import ${shellQuote(file?.name ?? "app.tar")}${flags({ name: name.trim() })}`;
  return (
    <DialogForm submit="Import" ready={Boolean(file)} command={command} run={run}>
      <Entry
        label="Archive"
        hint="The output of docker save or podman save, or an OCI layout. Keep this tab open during the upload."
        control={(a) => <input {...a} type="file" onChange={(e) => setFile(e.currentTarget.files?.[0])} />}
      />
      <TextField
        label="Name (optional)"
        placeholder="team/app:1"
        hint="Replaces the name in the archive. If another image has the name, this one takes it, in all namespaces."
        value={name}
        set={setName}
      />
    </DialogForm>
  );
}

const holderColumns: Column<ImageHolder>[] = [
  {
    title: "Node",
    cell: (h) => (
      <a class="name" href={nodeURL(h.NodeID)}>
        {h.Name || h.NodeID}
      </a>
    ),
  },
  {
    title: "Status",
    cell: (h) => <Status state={h.Status === "ready" ? "running" : "lost"}>{h.Status || "removed"}</Status>,
  },
];

const jobColumns: Column<JobKey>[] = [
  {
    title: "Job",
    cell: (j) => (
      <a class="name" href={jobURL(j.ID, j.Namespace)}>
        {j.ID}
      </a>
    ),
  },
  { title: "Namespace", cell: (j) => j.Namespace },
];

function Rows<T>(p: { title: string; rows: T[]; columns: Column<T>[]; id: (row: T) => string; empty: string }) {
  const [page, setPage] = useState(0);
  const rows = p.rows.slice(page * pageSize, (page + 1) * pageSize);
  return (
    <Panel title={p.title}>
      <div class="wrapped">
        {p.rows.length > 0 ? <Table columns={p.columns} rows={rows} id={p.id} /> : <p class="empty">{p.empty}</p>}
        <Pager page={page} total={p.rows.length} set={setPage} />
      </div>
    </Panel>
  );
}

/** The id is a digest or a name. */
export function ImagePage({ id }: { id: string }) {
  const { data: i, error } = useQuery<ImageView>(`v1/image/${encodeURIComponent(id)}?stale`);
  const mayRemove = useCan("image:write");
  if (!i) return error ? <ErrorPanel error={error} /> : null;
  const jobs = i.Jobs ?? [];
  return (
    <>
      <ul class="crumbs">
        <li>
          <a href="images">Images</a>
        </li>
      </ul>
      <div class="title long">
        <h1>{titleOf(i)}</h1>
        <div class="buttons actions">
          <DeployLink image={i} />
          {mayRemove && <Remove image={i} jobs={jobs} />}
        </div>
      </div>
      <div class="cols">
        <div class="stack">
          <Rows
            title="Used by"
            rows={jobs}
            columns={jobColumns}
            id={(j) => `${j.Namespace}/${j.ID}`}
            empty="No job uses this image."
          />
          <Rows
            title="Stored on"
            rows={i.HolderNodes ?? []}
            columns={holderColumns}
            id={(h) => h.NodeID}
            empty="No node has this image. Import it again."
          />
        </div>
        <Panel title="Image">
          <Properties
            rows={[
              ["Digest", <span class="mono">{i.Digest}</span>],
              ["Size", formatBytes(i.Size)],
              ["Platforms", i.Platforms?.join(", ")],
              ["Keep on", `up to ${pluralize(i.Copies, "node")}`],
              ["Source", i.Source],
              ["Imported", formatDate(i.CreatedAt)],
            ]}
          />
        </Panel>
      </div>
    </>
  );
}

const maxNamedJobs = 10;

function Remove({ image, jobs }: { image: ImageView; jobs: JobKey[] }) {
  const force = jobs.length > 0;
  const named = jobs.slice(0, maxNamedJobs).map((j) => j.ID);
  return (
    <Action
      label={force ? "Remove anyway" : "Remove"}
      danger
      title={`Remove ${titleOf(image)}?`}
      command={`drover image remove${flags({ force })} ${image.Digest}`}
      run={async () => {
        await request(query(`v1/image/${image.Digest}`, { force }), { method: "DELETE" });
        navigate("images");
      }}
    >
      <p>The image and all of its names are deleted from every node. To use it again, you need its archive.</p>
      {force && (
        <p class="failed">
          {pluralize(jobs.length, "job")} can then no longer start allocations with it: {named.join(", ")}
          {jobs.length > named.length && " and others"}.
        </p>
      )}
    </Action>
  );
}
